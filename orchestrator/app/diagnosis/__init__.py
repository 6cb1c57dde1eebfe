"""Gather the clues for a diagnosis, for every command that needs one."""
