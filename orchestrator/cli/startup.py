"""Helpers that reduce the startup time."""

import gc
import os

_NEW_OBJECTS_PER_COLLECTION = 20_000
"""Python's default is 2,000. Frequent collections can take as long as the decoding of a large custom resource."""


def is_completing() -> bool:
    """Return whether a shell has started this process to complete a word."""
    return "_ORCHESTRATOR_COMPLETE" in os.environ


def pause_garbage_collection() -> None:
    """Stop collecting while modules load. Scanning all their new classes would take a fifth of the time."""
    gc.disable()


def resume_garbage_collection() -> None:
    """Resume collecting, but never scan the objects that already exist."""
    gc.freeze()
    gc.set_threshold(_NEW_OBJECTS_PER_COLLECTION)
    gc.enable()
