"""The commands that start from a stored plan: `apply`, `resume`, `restart-workers` and the undos."""
