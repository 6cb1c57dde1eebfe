"""Planners, which turn the inventory and the hosts' facts into phases of steps."""
