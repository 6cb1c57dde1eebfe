"""Keep the start of a command short."""

from __future__ import annotations

import gc
import os


def is_completing() -> bool:
    """Return whether a shell has started this process to complete a word."""
    return "_ORCHESTRATOR_COMPLETE" in os.environ


def pause_garbage_collection() -> None:
    """Stop collecting while modules load. Searching all their new classes would take a fifth of the time."""
    gc.disable()


def resume_garbage_collection() -> None:
    """Collect again, but never search the objects that exist by now."""
    gc.freeze()
    gc.enable()
