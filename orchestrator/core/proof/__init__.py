"""Decide from the hosts' output whether a run achieved its goal. A check that establishes this is called a proof."""
