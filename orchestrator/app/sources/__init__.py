"""Locate, fetch and verify the snapshot that the operator names."""
