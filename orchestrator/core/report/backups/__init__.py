"""The results of the commands that take, schedule and test backups."""
