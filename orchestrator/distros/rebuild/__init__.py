"""Read a host's archived files, and adapt them to another machine."""
