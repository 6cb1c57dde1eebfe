"""The SSH adapter: connects to hosts, runs commands on them and copies files to them."""
