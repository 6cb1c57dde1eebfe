"""Read snapshots that other tools have stored. Only their content reliably gives their date and their cluster."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.root_ca import RootCaReader
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.app.sources.fetch import load_stored
from orchestrator.core.backups.foreign import ForeignSnapshot, Skipped, SnapshotLikelihood
from orchestrator.core.backups.locations import Location
from orchestrator.core.timeouts import COMPARE_FILES_S
from orchestrator.errors import RefusedError
from orchestrator.etcd.snapshot import SnapshotError
from orchestrator.kubernetes.contents import ContentsReader


async def read_in_order(
    names: Sequence[str],
    read: Callable[[str], Awaitable[ForeignSnapshot | Skipped]],
    limit_s: float = COMPARE_FILES_S,
    is_usable: Callable[[ForeignSnapshot], bool] = lambda _: True,
) -> tuple[dict[str, ForeignSnapshot], list[Skipped]]:
    """Read one file at a time: for ``limit_s`` until one is usable, and otherwise only for COMPARE_FILES_S."""
    found = {}
    skipped = []
    started_s = time.monotonic()
    for name in names:
        left_s = started_s + limit_s - time.monotonic()
        result = await optional(read(name), left_s) if left_s > 0 else Unavailable("the time limit was reached")
        if isinstance(result, Unavailable):
            skipped.append(Skipped(name, f"not read: {result.reason}", SnapshotLikelihood.UNDECIDED))
        elif isinstance(result, Skipped):
            skipped.append(result)
        else:
            found[name] = result
            if is_usable(result):
                limit_s = min(limit_s, COMPARE_FILES_S)
    return found, skipped


async def read_foreign(name: str, location: Location, session: Session) -> ForeignSnapshot | Skipped:
    """Verify and describe a snapshot, and delete its temporary copy at once. Raises OrchestratorError."""
    quiet = Session(connected=session.connected)
    if session.connected:
        quiet.declared = session.connected.inventory
    try:
        async with quiet.cleanup:
            stored = await load_stored(location, None, quiet)
            return await asyncio.to_thread(_describe, stored.path)
    except SnapshotError as error:
        return Skipped(name, error.reason, SnapshotLikelihood.UNREADABLE)
    except RefusedError as error:
        return Skipped(name, error.message.replace(str(location), "it"), SnapshotLikelihood.UNREADABLE)


def _describe(path: Path) -> ForeignSnapshot:
    contents = ContentsReader()
    root_ca = RootCaReader()
    settings = SettingsReader()
    facts = open_snapshot(path, contents, root_ca, settings, allow_unhashed=True).facts
    facts = contents.result().with_cluster_facts(facts)
    return ForeignSnapshot(facts, root_ca.sha256, settings.result().kubernetes_versions)
