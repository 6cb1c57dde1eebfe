"""The `snapshot` commands that treat the file as a whole: `verify`, `inspect` and `replay`."""

from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.file_status import exists, is_directory
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.verification import verify_snapshot
from orchestrator.app.session.local_snapshot import ReadableSnapshot, reading_progress
from orchestrator.app.session.session import Session
from orchestrator.app.session.terminal import interruptible
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot, save_snapshot
from orchestrator.core.backups.catalog import recorded_kubernetes_versions
from orchestrator.core.backups.inspection import Inspection, SnapshotDetails, ids_after_restore
from orchestrator.core.report.backups.verification import VerifiedFile
from orchestrator.core.report.replay import SavedReplay
from orchestrator.errors import UsageError, suggest_external
from orchestrator.etcd.details import predict_bump, read_stats
from orchestrator.etcd.ids import parse_initial_cluster
from orchestrator.etcd.verify import Verification
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.ports import Reporter
lazy from orchestrator.app.session.snapshot_settings import SettingsReader


async def verify(request: SnapshotRequest, session: Session) -> VerifiedFile:
    source = await load_snapshot(request, session)
    with interruptible():
        return VerifiedFile(request.typed, verify_file(source, session.reporter))


def verify_file(source: ReadableSnapshot, reporter: Reporter) -> Verification:
    """Verify a snapshot in two passes, showing progress. Raises UsageError if the file does not exist."""
    reporter.note(f"verifying {source.address}")
    with reading_progress(source.path, reporter, passes=2) as progress:
        return verify_snapshot(source.path, progress)


@dataclass(frozen=True, slots=True)
class InspectRequest:
    """A snapshot to describe.

    Attributes:
        initial_cluster: With ``token``, predicts the cluster id and the member ids after a restore.
        bump: Predicts the HashKV after a restore that raises the revision by this amount.
    """

    snapshot: SnapshotRequest
    initial_cluster: str | None
    token: str
    bump: int | None


async def inspect(request: InspectRequest, session: Session) -> Inspection:
    """Describe the snapshot and its contents. Raises SnapshotError if the file is not intact."""
    ids = None
    if request.initial_cluster:
        try:
            ids = ids_after_restore(parse_initial_cluster(request.initial_cluster), request.token)
        except ValueError as error:
            raise UsageError(str(error), suggest_external("orchestrator", "snapshot", "inspect", "--help")) from error
    source = await load_snapshot(request.snapshot, session)
    session.reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    settings_reader = SettingsReader()
    with interruptible(), reading_progress(source.path, session.reporter) as progress:
        snapshot = open_snapshot(source.path, reader, settings_reader, allow_unhashed=True, progress=progress)
    versions = settings_reader.result().kubernetes_versions
    return Inspection(
        path=source.address,
        snapshot=snapshot.facts,
        details=SnapshotDetails(
            **read_stats(snapshot.database, snapshot.keys).model_dump(),
            storage_version=snapshot.facts.storage_version,
            downgrade_to=snapshot.facts.downgrade_to,
        ),
        contents=reader.result(),
        kubernetes_versions=versions or recorded_kubernetes_versions(source.metadata, snapshot.facts),
        ids=ids,
        bump=None if request.bump is None else predict_bump(snapshot.keys, request.bump),
    )


@dataclass(frozen=True, slots=True)
class SaveRequest:
    snapshot: SnapshotRequest
    to: Path

    def __post_init__(self) -> None:
        if self.snapshot.replay is None:
            raise UsageError("--at is empty: specify a revision, a time, end or before:KIND/NAME")
        if exists(self.to):
            raise UsageError(f"{self.to} already exists: choose another name")
        if not is_directory(self.to.parent):
            raise UsageError(f"cannot write {self.to}: there is no directory {self.to.parent}")


async def save_replay(request: SaveRequest, session: Session) -> SavedReplay:
    snapshot = await load_snapshot(request.snapshot, session)
    assert snapshot.replay is not None and snapshot.facts is not None
    with interruptible():
        save_snapshot(snapshot, request.to)
    if not snapshot.replay.is_confirmed:
        advice = "delete it, and replay again with -i or --etcd FILE"
        session.warn(f"{request.to} was not verified with a real etcd, so `restore` will refuse it; {advice}")
    return SavedReplay(str(request.to), snapshot.facts, snapshot.replay)
