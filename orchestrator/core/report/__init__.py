"""Text, JSON documents and pages that present plans, runs and backups to the operator."""
