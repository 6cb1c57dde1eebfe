"""Planners for the commands that undo or clean up another run: abort, rollback, finish and unlock."""
