"""The queries that only a diagnosis sends, and the parsers of their responses."""
