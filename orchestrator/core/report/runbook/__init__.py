"""A plan as commands for a person to type."""
