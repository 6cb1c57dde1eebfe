"""The values in the copy of a snapshot. Within a release, the same writes and objects give the same bytes."""

import json
from collections import ChainMap
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import islice

from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.frozen import canonical_text
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, ObjectError
from orchestrator.kubernetes.outline_store import EncryptionKeyError, OutlineStore
from orchestrator.kubernetes.outlines import VIEWS, Outline, Patch, as_document, as_mapping, patch_object, read_outline
from orchestrator.kubernetes.parked_pods import parked_pod

WRITTEN_KINDS = {
    WriteKind.RETAIN_VOLUME: "PersistentVolume",
    WriteKind.RESERVE_VOLUME: "PersistentVolume",
    WriteKind.SKIP_RUNS: "CronJob",
    WriteKind.RECORD_RUN: "CronJob",
    WriteKind.SUSPEND_JOB: "Job",
    WriteKind.RESTART_DEADLINE: "Job",
    WriteKind.REMOVE_POD: "Pod",
    WriteKind.KEEP_NODE: "Node",
    WriteKind.PARK_POD: "Pod",
    WriteKind.FINISH_JOB: "Job",
    WriteKind.KEEP_INDEXES: "Job",
    WriteKind.REMOVE_JOB: "Job",
    WriteKind.FORGET_RUN: "CronJob",
    WriteKind.SUSPEND_CRON_JOB: "CronJob",
    WriteKind.KEEP_ATTACHMENT: "VolumeAttachment",
    WriteKind.REMOVE_ATTACHMENT: "VolumeAttachment",
    WriteKind.RENEW_ATTACHMENT: "VolumeAttachment",
    WriteKind.MARK_ATTACHED: "Node",
    WriteKind.MARK_DETACHED: "Node",
    WriteKind.CARRY_NODE: "Node",
    WriteKind.CARRY_CSI_NODE: "CSINode",
    WriteKind.CARRY_POD: "Pod",
    WriteKind.YIELD_POD: "Pod",
}
REMOVALS = (WriteKind.REMOVE_POD, WriteKind.YIELD_POD, WriteKind.REMOVE_JOB, WriteKind.REMOVE_ATTACHMENT)
_CARRIED_OVER = {
    "metadata": dict.fromkeys(("managedFields", "ownerReferences", "deletionTimestamp", "deletionGracePeriodSeconds")),
    "status": None,
}
"""The fields dropped from a live object: they keep changing, or could get it garbage-collected after the restore."""


def patch_write(kind: WriteKind, outline: str, name: str, patch: Patch) -> ProtectiveWrite:
    return ProtectiveWrite(kind=kind, name=name, outline=outline, argument=canonical_text(patch))


def written_kind(write: ProtectiveWrite) -> str:
    if write.outline:
        return VIEWS.get(write.outline, write.outline)
    return WRITTEN_KINDS[write.kind]


def can_write(writes: Sequence[ProtectiveWrite], snapshot: OutlineStore, live: OutlineStore | None) -> bool:
    """Return False if a key is missing, or if a live object that the writes carry over is damaged."""
    if lacks_key(writes, snapshot, live):
        return False
    carried = [write for write in writes if write.is_from_live]
    return live is None or all(live.is_intact(written_kind(write), write.name) for write in carried)


def lacks_key(writes: Iterable[ProtectiveWrite], snapshot: OutlineStore, live: OutlineStore | None) -> bool:
    try:
        for write in writes:
            if write.kind not in REMOVALS:
                _old_plaintext(write, snapshot, live)
                as_stored(b"", written_kind(write), write.name, snapshot, live if write.is_from_live else None)
    except EncryptionKeyError:
        return True
    return False


def new_values(
    writes: Iterable[ProtectiveWrite],
    snapshot: OutlineStore,
    live: OutlineStore | None,
    earlier: dict[bytes, bytes | None] | None = None,
) -> dict[bytes, bytes | None]:
    """Return the values to store by etcd's key, with None for a deletion. Raises ObjectError if an object is gone.

    Several writes to one object are applied in order, after the writes that have made the ``earlier`` values.
    """
    values: dict[bytes, bytes | None] = {}
    edited = ChainMap(values, earlier or {})
    for write in writes:
        kind = written_kind(write)
        key = snapshot.etcd_key(kind, write.name)
        is_edited = key in edited and not write.is_from_live
        if write.kind in REMOVALS or (is_edited and edited[key] is None):
            values[key] = None
        elif is_edited:
            values[key] = _edit_again(write, key, edited[key] or b"", snapshot)
        else:
            plaintext = _edit(write, _old_plaintext(write, snapshot, live), snapshot)
            values[key] = as_stored(plaintext, kind, write.name, snapshot, live if write.is_from_live else None)
    return values


def as_stored(plaintext: bytes, kind: str, name: str, snapshot: OutlineStore, source: OutlineStore | None) -> bytes:
    """Encrypt an edited object that is encrypted in the snapshot or in its live ``source``. Raises EncryptionKeyError.

    Every edit passes through here, so no plaintext of an encrypted object reaches a host.
    """
    key = snapshot.etcd_key(kind, name)
    versions = [store.value(kind, name) for store in (source, snapshot) if store]
    if not any(versions):  # a new object is stored like the others of its kind
        versions = [snapshot.value(kind, other) for other in islice(snapshot.names(kind), 1)]
    for version in versions:
        if version.startswith(ENCRYPTED_PREFIX):
            return snapshot.encrypt(plaintext, key, version)
    if not versions:  # an API server that encrypts this kind may be unable to read it in plaintext
        with suppress(EncryptionKeyError):
            return snapshot.encrypt(plaintext, key, b"")
    return plaintext


def _old_plaintext(write: ProtectiveWrite, snapshot: OutlineStore, live: OutlineStore | None) -> bytes:
    source = live if write.is_from_live else snapshot
    assert source is not None
    plaintext = source.plain_value(written_kind(write), write.name)
    merges_locked_node = write.kind is WriteKind.CARRY_NODE and snapshot.is_locked("Node", write.name)
    if plaintext.startswith(ENCRYPTED_PREFIX) or merges_locked_node:
        raise EncryptionKeyError("no available key decrypts the object")
    return plaintext


def _edit_again(write: ProtectiveWrite, key: bytes, value: bytes, snapshot: OutlineStore) -> bytes:
    if not value.startswith(ENCRYPTED_PREFIX):
        return _edit(write, value, snapshot)
    return snapshot.encrypt(_edit(write, snapshot.decrypt(value, key), snapshot), key, value)


def _carried_node(write: ProtectiveWrite, live: bytes, stored: bytes) -> bytes:
    """Keep the status, so that the Node's pods stay in their Services. Its disks must be those of the snapshot."""
    recorded = read_outline("Node", stored or b"{}").status
    attached = list(map(as_document, recorded.volumesAttached))
    disks = {"volumesInUse": list(recorded.volumesInUse), "volumesAttached": attached}
    node = patch_object("Node", live, {"metadata": _CARRIED_OVER["metadata"], "status": disks})
    if write.argument:
        node = patch_object("Node", node, {"spec": {"podCIDR": None, "podCIDRs": None}})
    if not stored:
        return node
    # It has registered again, perhaps without anything that people had declared.
    old = read_outline("NodeMarks", stored)
    new = read_outline("NodeMarks", node).metadata
    labels = {**dict.fromkeys(as_mapping(new.labels)), **as_mapping(old.metadata.labels)}
    annotations = as_mapping(old.metadata.annotations) | as_mapping(new.annotations)
    spec = {"taints": list(map(as_document, old.spec.taints)), "unschedulable": old.spec.unschedulable}
    return patch_object("NodeMarks", node, {"metadata": {"labels": labels, "annotations": annotations}, "spec": spec})


def _edit(write: ProtectiveWrite, value: bytes, snapshot: OutlineStore) -> bytes:
    if write.kind is WriteKind.CARRY_NODE:
        return _carried_node(write, value, snapshot.plain_value("Node", write.name))
    if write.kind in (WriteKind.CARRY_POD, WriteKind.CARRY_CSI_NODE):
        if not value:
            raise ObjectError("the object is gone")
        return value
    if write.outline:
        return patch_object(write.outline, value, json.loads(write.argument))
    kind = WRITTEN_KINDS[write.kind]
    if write.kind is WriteKind.RENEW_ATTACHMENT:  # the API server reads JSON, whichever encoding it writes
        return write.argument.encode()
    if write.kind is WriteKind.PARK_POD:
        return parked_pod(value, write.argument)
    if write.kind is WriteKind.FINISH_JOB:  # a finished Job has no active pods, and none that wait to be counted
        value = patch_object(kind, value, {"status": None})
    patch = _patch(write, read_outline(kind, value))
    if write.is_from_live:
        patch = {**_CARRIED_OVER, **patch}
    return patch_object(kind, value, patch)


def _patch(write: ProtectiveWrite, old: Outline) -> Patch:
    retain = {"persistentVolumeReclaimPolicy": "Retain"}
    patch: Patch = {}
    match write.kind:
        case WriteKind.RETAIN_VOLUME:
            patch = {"spec": retain}
        case WriteKind.RESERVE_VOLUME:
            patch = {"spec": {**retain, "claimRef": {"uid": None, "resourceVersion": None}}}
        case WriteKind.SKIP_RUNS | WriteKind.RECORD_RUN:
            patch = {"status": {"lastScheduleTime": write.argument}}
        case WriteKind.SUSPEND_JOB if write.run:  # before Kubernetes 1.36, the controller lets its deadline run on
            patch = {"spec": {"suspend": True}, "status": {"startTime": None}}
        case WriteKind.RESTART_DEADLINE:
            patch = {"status": {"startTime": None}}
        case WriteKind.SUSPEND_JOB | WriteKind.SUSPEND_CRON_JOB:  # a plan before format 19 must get the same copy
            patch = {"spec": {"suspend": True}}
        case WriteKind.FINISH_JOB if write.run and write.run.loses_ttl:
            patch = {"spec": {"ttlSecondsAfterFinished": None}, "status": json.loads(write.argument)}
        case WriteKind.FINISH_JOB | WriteKind.KEEP_INDEXES:
            patch = {"status": json.loads(write.argument)}
        case WriteKind.FORGET_RUN:
            patch = {"status": {"active": [as_document(run) for run in old.status.active if run.uid != write.argument]}}
        case WriteKind.KEEP_NODE if write.argument:
            patch = {"spec": {"podCIDR": None, "podCIDRs": None}}
        case WriteKind.MARK_ATTACHED | WriteKind.MARK_DETACHED:
            patch = {"status": _disks(write, old)}
    return patch


def _disks(write: ProtectiveWrite, node: Outline) -> Patch:
    disk = write.argument
    in_use = [name for name in node.status.volumesInUse if name != disk]
    attached = [as_document(other) for other in node.status.volumesAttached if other.name != disk]
    if write.kind is WriteKind.MARK_ATTACHED:
        in_use.append(disk)
        attached.append({"name": disk, "devicePath": ""})
    return {"volumesInUse": in_use, "volumesAttached": attached}
