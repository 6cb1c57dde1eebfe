"""The `snapshot verify` and `snapshot inspect` commands, which work on one file that is readable on the laptop."""

from __future__ import annotations

from orchestrator.adapters.stores.snapshot_file import open_snapshot, verify_snapshot
from orchestrator.app.session.local_snapshot import ReadableSnapshot, reading_progress
from orchestrator.core.backups.inspection import Inspection, SnapshotDetails, ids_after_restore
from orchestrator.errors import UsageError, suggest_external
from orchestrator.etcd.details import predict_bump, read_stats
from orchestrator.etcd.ids import parse_initial_cluster
from orchestrator.etcd.verify import Verification
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.ports import Reporter


def verify_file(source: ReadableSnapshot, reporter: Reporter) -> Verification:
    """Verify a snapshot in two passes, showing progress. Raises UsageError if the file does not exist."""
    reporter.note(f"verifying {source.address}")
    with reading_progress(source.path, reporter, passes=2) as progress:
        return verify_snapshot(source.path, progress)


def inspect_file(
    source: ReadableSnapshot, reporter: Reporter, *, initial_cluster: str | None, token: str, bump: int | None
) -> Inspection:
    """Describe a snapshot and its contents.

    With ``initial_cluster`` and ``token``, also predict the cluster id and the member ids after a restore. With
    ``bump``, also predict the HashKV after a restore that raises the revision by that amount.

    Raises UsageError for invalid arguments, and SnapshotError (exit code 3) if the file is not intact.
    """
    ids = None
    if initial_cluster:
        try:
            ids = ids_after_restore(parse_initial_cluster(initial_cluster), token)
        except ValueError as error:
            raise UsageError(str(error), suggest_external("orchestrator", "snapshot", "inspect", "--help")) from error
    reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    with reading_progress(source.path, reporter) as progress:
        snapshot = open_snapshot(source.path, reader, allow_unhashed=True, progress=progress)
    return Inspection(
        path=source.address,
        snapshot=snapshot.facts,
        details=SnapshotDetails(
            **read_stats(snapshot.database, snapshot.keys).model_dump(),
            storage_version=snapshot.facts.storage_version,
            downgrade_to=snapshot.facts.downgrade_to,
        ),
        contents=reader.result(),
        ids=ids,
        bump=None if bump is None else predict_bump(snapshot.keys, bump),
    )
