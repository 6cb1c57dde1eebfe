"""The plans of `join`."""
