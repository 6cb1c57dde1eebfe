"""Plans how a file gets from the laptop or one master to all masters."""
