"""Decide which salvaged snapshots a finished restore has made redundant."""

import re
from collections.abc import Sequence

from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.runs.past import PastRun
from orchestrator.etcd.snapshot import SnapshotFacts

_GENERATED_NAME = re.compile(r"salvaged-[0-9]{8}t[0-9]{6}z-[0-9a-f]{4}")
"""The operator has chosen any other name, with `salvage --to`."""


def restored_files(files: Sequence[StoredBackup], run: str, runs: Sequence[PastRun]) -> list[StoredBackup]:
    """Return the files whose data this run has restored, if the cluster still continues from that data.

    Each `plan --salvage` and each declined restore leaves a file too, so the content decides, and not the path. A file
    with other data, such as the other side of a split brain, may be the only copy.
    """
    past = next((past for past in runs if past.plan.run == run), None)
    if past is None or past.plan.kind is not PlanKind.RESTORE:
        return []
    restored = past.plan.original_snapshot
    if restored is None or past.stopped_in or past.undone_by or past.superseded_by:
        return []
    return [file for file in files if _GENERATED_NAME.fullmatch(file.name) and _has_data_of(file, restored)]


def _has_data_of(file: StoredBackup, restored: SnapshotFacts) -> bool:
    if not (file.good and isinstance(file.metadata, BackupMetadata)):
        return False
    salvaged = file.metadata.snapshot
    return salvaged.revision == restored.revision and salvaged.hash_kv == restored.hash_kv
