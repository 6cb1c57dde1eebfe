"""Plan restores, joins and their undo."""
