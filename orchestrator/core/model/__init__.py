"""The data types that the other packages share: plans, steps, outcomes and findings."""
