"""`check`, and the diagnosis that other commands share with it."""
