"""The state of a run, derived from the plan and the files that its steps leave on hosts."""
