"""Make a snapshot from the data that is left on the masters."""
