"""Whether the applications run after a restore or a rollback."""
