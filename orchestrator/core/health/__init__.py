"""Whether the applications are ready after a restore or a rollback."""
