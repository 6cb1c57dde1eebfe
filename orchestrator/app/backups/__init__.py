"""Take, salvage and schedule backups."""
