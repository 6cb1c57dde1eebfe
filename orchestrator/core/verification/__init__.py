"""Verify from the hosts' output that an executed plan achieved its goal."""
