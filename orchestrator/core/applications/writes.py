"""The values that `--protect` writes. The same writes and objects give the same bytes on every laptop."""

from __future__ import annotations

from collections.abc import Iterable

from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Patch, patch_object
from orchestrator.kubernetes.parked_pods import parked_pod

WRITTEN_KINDS = {
    WriteKind.RETAIN_VOLUME: "PersistentVolume",
    WriteKind.RESERVE_VOLUME: "PersistentVolume",
    WriteKind.SKIP_RUNS: "CronJob",
    WriteKind.SUSPEND_JOB: "Job",
    WriteKind.REMOVE_POD: "Pod",
    WriteKind.KEEP_NODE: "Node",
    WriteKind.PARK_POD: "Pod",
}
_CARRIED_OVER = {
    "metadata": dict.fromkeys(("managedFields", "ownerReferences", "deletionTimestamp", "deletionGracePeriodSeconds")),
    "status": None,
}
"""A live object loses what keeps changing, and what could get it deleted in a cluster that lacks its owner."""


def old_value(write: ProtectiveWrite, snapshot: OutlineStore, live: OutlineStore | None) -> bytes:
    source = live if write.is_from_live else snapshot
    assert source is not None
    return source.value(WRITTEN_KINDS[write.kind], write.name)


def new_values(
    writes: Iterable[ProtectiveWrite], snapshot: OutlineStore, live: OutlineStore | None
) -> dict[bytes, bytes | None]:
    """Return the values by etcd's key, with None for a deletion. Raises ObjectError if an object is gone."""
    values: dict[bytes, bytes | None] = {}
    for write in writes:
        kind = WRITTEN_KINDS[write.kind]
        key = snapshot.etcd_key(kind, write.name)
        if write.kind is WriteKind.PARK_POD:
            values[key] = parked_pod(old_value(write, snapshot, live), write.argument)
            continue
        patch = _patch(write)
        if patch is None:
            values[key] = None
            continue
        if write.is_from_live:
            patch = {**_CARRIED_OVER, **patch}
        values[key] = patch_object(kind, old_value(write, snapshot, live), patch, as_of_0_6=True)
    return values


def _patch(write: ProtectiveWrite) -> Patch | None:
    retain = {"persistentVolumeReclaimPolicy": "Retain"}
    match write.kind:
        case WriteKind.RETAIN_VOLUME:
            return {"spec": retain}
        case WriteKind.RESERVE_VOLUME:
            return {"spec": {**retain, "claimRef": {"uid": None, "resourceVersion": None}}}
        case WriteKind.SKIP_RUNS:
            return {"status": {"lastScheduleTime": write.argument}}
        case WriteKind.SUSPEND_JOB:
            return {"spec": {"suspend": True}}
        case WriteKind.KEEP_NODE:
            return {"spec": {"podCIDR": None, "podCIDRs": None}} if write.argument else {}
        case WriteKind.REMOVE_POD | WriteKind.PARK_POD:
            return None
