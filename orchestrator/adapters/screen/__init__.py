"""Console output: the progress of a run, and the tables of plans, findings and results."""
