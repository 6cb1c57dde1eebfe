"""The checks of `join`."""
