"""The decision logic of the tool. Nothing in this package uses I/O, a clock or randomness."""
