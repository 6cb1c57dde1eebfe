"""`join`, which replaces one master while the others keep running."""
