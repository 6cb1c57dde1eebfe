"""Decide from the hosts' output whether an executed plan achieved its goal. Such a check is called a proof."""
