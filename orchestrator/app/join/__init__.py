"""`join`, which replaces one master while the others serve."""
