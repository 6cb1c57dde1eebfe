"""Read the operator's inventory and fleet files."""
