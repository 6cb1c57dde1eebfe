"""Get the snapshot of a restore: the one that the operator specifies, or one that is salvaged from the masters."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.user_file import require_utf8_name
from orchestrator.app.replay.request import Confirmation
from orchestrator.app.salvage.request import SalvageRequest, new_salvage_path
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.backups.locations import LocalLocation
from orchestrator.core.model.check_name import Check
from orchestrator.errors import UsageError
lazy from orchestrator.app.salvage.command import salvage


def parse_source(
    typed: str,
    identity: Path | None,
    at: str,
    wal: Sequence[str] | None,
    overrides: frozenset[str],
    etcd: Path | None,
    *,
    salvages: bool,
) -> SnapshotRequest | SalvageRequest:
    """Parse the options that choose the data. For a salvage, a ``typed`` snapshot is one more candidate."""
    if not salvages:
        return SnapshotRequest.parse(
            typed, identity, at, wal, overrides=overrides, confirmation=Confirmation.REQUIRED, etcd=etcd
        )
    if at or wal:
        raise UsageError("--salvage takes the newest state on the masters, so it does not work with --at or --wal")
    backup = SnapshotRequest.parse(typed, identity) if typed else None
    return SalvageRequest(
        new_salvage_path(), backup, etcd=etcd, identity=identity, allow_unhashed=Check.UNHASHED in overrides
    )


async def load_source(request: SnapshotRequest | SalvageRequest, session: Session) -> ReadableSnapshot:
    require_utf8_name(str(session.inventory_path))
    if isinstance(request, SnapshotRequest):
        snapshot = await load_snapshot(request, session)
        require_utf8_name(snapshot.address)
        return snapshot

    cluster = await session.cluster()
    # The plan needs every host, so an unreachable one is reported before the long search.
    await cluster.observe([host.name for host in cluster.inventory.hosts_to_stop])
    result = await salvage(request, session)
    session.reporter.note(f"salvaged {result.base} into {result.path}, which stays until `finish`")
    snapshot = await load_snapshot(SnapshotRequest(LocalLocation(result.path)), session)
    if request.directory:
        snapshot = replace(snapshot, salvaged_from=f"{request.only_host}:{request.directory}")
    elif not request.only_host:
        snapshot = replace(snapshot, has_last_writes=result.loss.entries == 0)
    return replace(snapshot, salvage_losses=result.losses([host.name for host in cluster.inventory.left_out]))
