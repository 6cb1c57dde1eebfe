"""Text, JSON documents and pages that present plans, runs (executions of plans) and backups to the operator."""
