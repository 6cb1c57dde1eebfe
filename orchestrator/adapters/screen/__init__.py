"""Console output: the progress of a running plan, and the tables of plans, check findings and results."""
