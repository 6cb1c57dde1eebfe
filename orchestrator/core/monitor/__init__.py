"""`backup status`: whether `restore --snapshot latest` would work, and whether the schedule keeps it so."""
