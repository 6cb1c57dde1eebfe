"""A snapshot that can be read on this laptop. Loads nothing that only a snapshot elsewhere needs."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores.first_bytes import is_plain
from orchestrator.core.backups.locations import Local, Location, OnHost
from orchestrator.errors import OrchestratorError
from orchestrator.ports import Reporter

LAPTOP = "laptop"


@dataclass(frozen=True, slots=True)
class Located:
    """A snapshot that can be read at ``path`` on this laptop for now. ``address`` is its own location, which means the
    same on another laptop; ``origin`` is the master that has it already; ``facts`` is the text of the `.json` beside
    it, empty if there is none."""

    path: Path
    address: str
    origin: OnHost | None = None
    facts: bytes = b""


def database_of(location: Local) -> Local:
    """Return the database in a data directory of etcd; any other location stays as it is."""
    databases = (Path(location.path, below) for below in ("member/snap/db", "snap/db"))
    return next((Local(str(path)) for path in databases if os.path.isfile(path)), location)  # noqa: PTH113 - never raises


@contextmanager
def under_its_name(snapshot: Located) -> Iterator[None]:
    """Make errors name the file as the operator does, not the temporary copy that is read."""
    try:
        yield
    except OrchestratorError as error:
        copy, step = str(snapshot.path), error.next_step
        if str(snapshot.path.absolute()) != snapshot.address:
            error.message = error.message.replace(copy, snapshot.address)
            if step:
                error.next_step = replace(
                    step, words=tuple(word.replace(copy, snapshot.address) for word in step.words)
                )
        raise


def in_place(location: Location) -> Located | None:
    """The snapshot, without its facts, if it can be read where it is. Raises UsageError for a file that is no
    snapshot."""
    if not isinstance(location, Local) or not is_plain(location.path):
        return None
    path = Path(location.path)
    return Located(path, str(path.absolute()))


@contextmanager
def reading(path: Path, reporter: Reporter, passes: int = 1) -> Iterator[Callable[[int], None]]:
    """Show progress through a file on this laptop. Yields the function that takes the bytes read in all passes."""
    total = passes * path.stat().st_size if path.exists() else 0
    yield lambda done: reporter.transfer_progress(LAPTOP, done, total)
    reporter.transfer_progress(LAPTOP, total, total)
