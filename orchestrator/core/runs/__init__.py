"""The state of a run, derived from its plan and from the marker files that its steps leave on the hosts."""
