"""A run's result, status and report, and the history of runs."""
