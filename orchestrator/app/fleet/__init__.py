"""Run one action on many clusters."""
