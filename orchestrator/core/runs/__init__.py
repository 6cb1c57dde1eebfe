"""The state of a run (one execution of a plan), derived from the plan and the files that its steps leave on hosts."""
