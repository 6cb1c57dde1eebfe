"""Gather the observations for a diagnosis, for every command that needs one."""
