"""Read the operator's inventories (the hosts of one cluster) and fleet files (lists of inventories)."""
