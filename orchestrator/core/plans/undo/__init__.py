"""Planners for abort, rollback, finish and unlock, which undo or clean up after an earlier run."""
