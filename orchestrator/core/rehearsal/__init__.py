"""Evaluate the results of a rehearsal."""
