"""A snapshot that is readable on the laptop.

This module imports none of the libraries for remote snapshots, so that commands on a local file start fast.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from orchestrator.adapters.stores.file_type import is_readable_in_place
from orchestrator.core.backups.locations import HostLocation, LocalLocation, Location
from orchestrator.errors import OrchestratorError
from orchestrator.ports import Reporter

if TYPE_CHECKING:
    from orchestrator.core.model.replay import ReplayFacts

LAPTOP = "laptop"
"""The name under which progress on this machine is shown, in place of a host's name."""


@dataclass(frozen=True, slots=True)
class ReadableSnapshot:
    """A snapshot that is readable on the laptop, possibly as a temporary copy.

    Attributes:
        path: The file to read.
        address: The snapshot's original location, in a form that also identifies it on another laptop.
        origin: The snapshot's location on a master, if it came from one.
        metadata: The content of the backup's `.json` file, or empty if there is none.
        replay: How the file was made from the snapshot at ``address`` and the WAL, if it was.
        point_options: The command-line options that select the same moment again, if the file is of a chosen moment.
    """

    path: Path
    address: str
    origin: HostLocation | None = None
    metadata: bytes = b""
    replay: ReplayFacts | None = None
    point_options: tuple[str, ...] = ()


def resolve_database_file(location: LocalLocation) -> LocalLocation:
    """Return the database file if the location is an etcd data directory, or else the location itself."""
    databases = (Path(location.path, relative_path) for relative_path in ("member/snap/db", "snap/db"))
    return next((LocalLocation(str(path)) for path in databases if os.path.isfile(path)), location)  # noqa: PTH113 - never raises


@contextmanager
def errors_with_original_name(snapshot: ReadableSnapshot) -> Iterator[None]:
    """Make errors name the snapshot's original location instead of its temporary copy."""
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


def readable_in_place(location: Location) -> ReadableSnapshot | None:
    """Return the snapshot, without its metadata, if it is a plain local file. Return None if it must be copied first.

    Raises UsageError if the file is not a snapshot.
    """
    if not isinstance(location, LocalLocation) or not is_readable_in_place(location.path):
        return None
    path = Path(location.path)
    return ReadableSnapshot(path, str(path.absolute()))


@contextmanager
def reading_progress(path: Path, reporter: Reporter, passes: int = 1) -> Iterator[Callable[[int], None]]:
    """Show the progress of reading a local file ``passes`` times.

    Yield a callback that takes the number of bytes read so far, summed over all passes.
    """
    total = passes * path.stat().st_size if path.exists() else 0
    yield lambda done: reporter.transfer_progress(LAPTOP, done, total)
    reporter.transfer_progress(LAPTOP, total, total)
