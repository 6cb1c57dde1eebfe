"""Plan restores, joins and put-backs, and the runs that undo them."""
