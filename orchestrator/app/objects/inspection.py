"""The `snapshot verify` and `snapshot inspect` commands, which work on one file that is readable on the laptop."""

from __future__ import annotations

from orchestrator.adapters.stores.snapshot_file import open_snapshot, verify_snapshot
from orchestrator.app.session.local_snapshot import Located, reading
from orchestrator.core.backups.inspection import Inspection, SnapshotDetails, ids_of
from orchestrator.errors import UsageError, suggest_external
from orchestrator.etcd.details import bumped, read_details
from orchestrator.etcd.ids import parse_initial_cluster
from orchestrator.etcd.verify import Verification
from orchestrator.kubernetes.contents import ContentsReader
from orchestrator.ports import Reporter


def verify_file(source: Located, reporter: Reporter) -> Verification:
    """Verify a snapshot in two passes over the file, showing progress. Raises UsageError if it does not exist."""
    reporter.note(f"verifying {source.address}")
    with reading(source.path, reporter, passes=2) as progress:
        return verify_snapshot(source.path, progress)


def inspect_file(
    source: Located, reporter: Reporter, *, initial_cluster: str | None, token: str, bump: int | None
) -> Inspection:
    """Describe a snapshot and its contents.

    Raises UsageError for invalid arguments, and SnapshotError (exit code 3) if the file is not intact.
    """
    ids = None
    if initial_cluster:
        try:
            ids = ids_of(parse_initial_cluster(initial_cluster), token)
        except ValueError as error:
            raise UsageError(str(error), suggest_external("orchestrator", "snapshot", "inspect", "--help")) from error
    reporter.note(f"reading {source.address}")
    reader = ContentsReader()
    with reading(source.path, reporter) as progress:
        snapshot = open_snapshot(source.path, reader, allow_unhashed=True, progress=progress)
    return Inspection(
        path=source.address,
        snapshot=snapshot.facts,
        details=SnapshotDetails(
            **read_details(snapshot.database, snapshot.keys).model_dump(),
            storage_version=snapshot.facts.storage_version,
            downgrade_to=snapshot.facts.downgrade_to,
        ),
        contents=reader.result(),
        ids=ids,
        bump=None if bump is None else bumped(snapshot.keys, bump),
    )
