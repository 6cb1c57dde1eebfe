"""Compute the cost of a restore: the changes since the snapshot, which the restore would undo."""
