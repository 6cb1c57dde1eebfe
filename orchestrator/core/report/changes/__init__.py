"""The result of `changes`."""
