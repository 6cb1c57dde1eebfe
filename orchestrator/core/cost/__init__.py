"""The cost of a restore: which changes since the snapshot the restore would undo."""
