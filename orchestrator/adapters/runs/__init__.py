"""A run's journal, hooks and notifications on the laptop."""
