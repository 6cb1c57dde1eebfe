"""Shared setup for commands that connect to hosts: connections, preflight checks and prompts."""
