"""Backup names, metadata, locations and schedules."""
