"""Facts about hosts: their data model, the queries that gather them, and the parsers for the queries' output."""
