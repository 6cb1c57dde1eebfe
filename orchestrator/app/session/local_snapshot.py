"""A snapshot that is readable on the laptop."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.file_status import exists
from orchestrator.adapters.stores.spool import Spool
from orchestrator.core.backups.locations import HostLocation
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.ports import Reporter

LAPTOP = "laptop"
"""The name under which progress on this machine is shown, in place of a host's name."""


@dataclass(frozen=True, slots=True)
class ReadableSnapshot:
    """A snapshot that is readable on the laptop, possibly as a temporary copy.

    Attributes:
        address: The snapshot's original location, in a form that also identifies it on another laptop.
        origin: The snapshot's location on a master, if it came from one.
        metadata: The content of the backup's `.json` file, or empty if there is none.
        replay: How the file was made from the snapshot at ``address`` and the WAL, if it was.
        has_wal_majority: Whether a majority of the members' WALs shows where that WAL ends.
        point: The value of `--at` that selects the same moment again, if the file is of a chosen moment.
        spool: The spool that has the file, if it is a copy.
        facts: What was read back from a replayed file.
        salvage_losses: What the file lacks, if this command has salvaged it.
        has_last_writes: Whether that salvage has reached the end of the masters' WAL.
    """

    path: Path
    address: str
    origin: HostLocation | None = None
    metadata: bytes = b""
    replay: ReplayFacts | None = None
    has_wal_majority: bool = False
    point: str = ""
    spool: Spool | None = None
    facts: SnapshotFacts | None = None
    salvage_losses: tuple[str, ...] = ()
    has_last_writes: bool = False
    salvaged_from: str = ""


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
                    step, arguments=tuple(word.replace(copy, snapshot.address) for word in step.arguments)
                )
        raise


@contextmanager
def reading_progress(path: Path, reporter: Reporter, passes: int = 1) -> Iterator[Callable[[int], None]]:
    """Show the progress of reading a local file ``passes`` times.

    Yield a callback that takes the number of bytes read so far, summed over all passes.
    """
    total = passes * path.stat().st_size if exists(path) else 0
    yield lambda done: reporter.transfer_progress(LAPTOP, done, total)
    reporter.transfer_progress(LAPTOP, total, total)
