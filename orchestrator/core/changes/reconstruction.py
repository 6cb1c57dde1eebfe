"""Reconstruct the objects of an earlier moment without a backup, from a fresh snapshot and the WAL.

A snapshot has every revision since the compacted revision, which is 5 to 10 minutes old. For an earlier moment, it has
only the objects that did not change between that moment and the compaction. The WAL supplies the other objects, if they
were written after the WAL begins. If an object's value at that moment is older than the WAL, only its name is known.
"""

import heapq
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from orchestrator.core.changes.inference import InferredLog
from orchestrator.core.replay.point import AtEnd, AtRevision, AtTime, BeforeDeletion, Point
from orchestrator.core.replay.state import refuse_unlikely_revision
from orchestrator.core.replay.timeline import CLOCK_KEYS, DeletionIndex, RevisionClock, outside_window_error
from orchestrator.errors import RefusedError, suggest_command
from orchestrator.etcd import keyspace, wire
from orchestrator.etcd.bbolt_writer import Pair
from orchestrator.etcd.history import KeyVersion, decode_version, revision_key, split_entry
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.deletion import is_being_deleted, without_deletion_mark
from orchestrator.kubernetes.fields import Decrypt, without_keys
from orchestrator.kubernetes.registry import ObjectKey, parse_key

Value = bytes | memoryview

LOST_VALUE = b""
"""Placeholder for a value that cannot be recovered. It is unambiguous, because Kubernetes stores no empty values."""


class Moment(NamedTuple):
    """The revision of a point. ``subject`` is the deleted object, if the point names one."""

    revision: int
    subject: ObjectKey | None = None

    def concerns(self, key: ObjectKey) -> bool:
        return self.subject in (key, ObjectKey("namespaces", "", key.namespace))


@dataclass(frozen=True, slots=True)
class Past:
    """What is known about earlier moments. ``log`` is needed for those before the snapshot's compaction."""

    snapshot: ParsedSnapshot
    log: InferredLog | None
    prefix: bytes
    decrypt: Decrypt = without_keys


def find_moment(past: Past, point: Point) -> Moment:
    """Raise RefusedError if neither the snapshot nor the WAL covers the point, and UsageError if it is ambiguous."""
    snapshot = past.snapshot
    log = past.log
    subject = None
    compacted = max(snapshot.facts.compacted_revision, 1)
    last = snapshot.facts.revision
    first = min(compacted, log.first_revision - 1) if log and log.first_revision else compacted
    match point:
        case AtEnd():
            revision = last
        case AtRevision(revision):
            refuse_unlikely_revision(revision, last)
        case AtTime(moment):
            clock = log.clock if log and log.first_revision else _clock(snapshot, compacted)
            revision = clock.revision_at(moment.timestamp(), first, last)
        case BeforeDeletion():
            revision, subject = _before_deletion(past, point)
    if not first <= revision <= last:
        limit = "ends at the present" if revision > last else "begins with the WAL; a backup may reach further back"
        raise outside_window_error(f"revision {revision}", limit, min(max(revision, first), last))
    if log and log.last_revision < revision < compacted:
        limit = f"lacks the revisions from the end of this WAL to {compacted}"
        raise outside_window_error(f"revision {revision}", limit, log.last_revision)
    return Moment(revision, subject)


def history_entries(snapshot: ParsedSnapshot) -> Iterator[tuple[bytes, memoryview]]:
    keys = snapshot.keys
    for start, end in zip(keys.starts, keys.ends, strict=True):
        yield keyspace.user_key(split_entry(keys.buffer[start:end])[1]), keys.buffer[start:end]


def snapshot_time_s(snapshot: ParsedSnapshot) -> float | None:
    """Return when a snapshot was taken, according to its Leases."""
    return _clock(snapshot, 0).last_claimed_time_s


def _clock(snapshot: ParsedSnapshot, compacted: int) -> RevisionClock:
    clock = RevisionClock()
    for lease in (decode_version(entry) for key, entry in history_entries(snapshot) if CLOCK_KEYS in key):
        if lease.mod_revision >= compacted:
            clock.add(lease.key, lease.value, lease.mod_revision)
    return clock


def _before_deletion(past: Past, point: BeforeDeletion) -> Moment:
    snapshot = past.snapshot
    log = past.log
    prefix = past.prefix
    suffix = f"/{point.name}".encode()
    namespaces = prefix + b"namespaces/"
    compacted = snapshot.facts.compacted_revision

    def is_relevant(key: bytes) -> bool:
        return key.endswith(suffix) or key.startswith(namespaces)

    versions = (decode_version(entry) for key, entry in history_entries(snapshot) if is_relevant(key))
    recent = ((version.mod_revision, version.key, version.value if version.version else None) for version in versions)
    writes = log.writes() if log else iter(())
    older = (write for write in writes if write.revision <= compacted)
    logged = ((write.revision, write.key, write.value) for write in older if is_relevant(write.key))
    deletions = DeletionIndex()
    for revision, key, value in heapq.merge(logged, recent, key=lambda write: write[0]):
        deletions.add(parse_key(prefix, key), value and past.decrypt(value, key), revision)
    if (subject := deletions.find_key(point)) is None:
        raise RefusedError(
            f"no deletion matches {point} in the members' history; specify another point with --at, or a backup with "
            "--snapshot",
            suggest_command("changes", deleted=True),
        )
    return Moment(deletions.began[subject] - 1, subject)


def recreated_since(past: Past, moments: Sequence[Moment]) -> set[ObjectKey]:
    """Return the objects that were created again after their moment. One that is missing was deleted twice."""
    earliest = min(moment.revision for moment in moments)
    entries = (entry for _, entry in history_entries(past.snapshot) if keyspace.main_revision(entry[:8]) > earliest)
    created = [(version.key, version.mod_revision) for version in map(decode_version, entries) if version.version == 1]
    writes = past.log.writes() if past.log else iter(())
    created += ((write.key, write.revision) for write in writes if write.is_creation and write.revision > earliest)
    recreated = set()
    for etcd_key, revision in created:
        key = parse_key(past.prefix, etcd_key)
        if revision > max((moment.revision for moment in moments if moment.concerns(key)), default=earliest):
            recreated.add(key)
    return recreated


def values_at_moments(past: Past, moments: Sequence[Moment]) -> dict[bytes, Value]:
    """Return each moment's subject as it was then, and every other object from the earliest moment that has it."""
    states = {moment: values_at(past, moment.revision) for moment in moments}
    values: dict[bytes, Value] = {}
    for moment in sorted(states, key=lambda moment: moment.revision, reverse=True):
        values |= states[moment]
    if len(states) == 1:
        return values
    # An object's own deletion is more specific than that of its namespace.
    for moment in sorted(states, key=lambda moment: bool(moment.subject and moment.subject.namespace)):
        for key in [key for key in values if moment.concerns(parse_key(past.prefix, key))]:
            del values[key]
            if key in states[moment]:
                values[key] = states[moment][key]
    return values


def values_at(past: Past, revision: int) -> dict[bytes, Value]:
    """Return the objects as they were at a revision. If the snapshot is older, the WAL's writes are applied to it."""
    snapshot = past.snapshot
    compacted = past.snapshot.facts.compacted_revision
    keys = keyspace.scan_keyspace(snapshot.database, min(max(revision, compacted), snapshot.facts.revision))
    entries = (split_entry(keys.buffer[start:end]) for start, end in keys.live_offsets())
    unchanged = {
        keyspace.user_key(pair): _value_view(pair) for key, pair in entries if keyspace.main_revision(key) <= revision
    }
    if not past.log or compacted <= revision <= snapshot.facts.revision:
        return {**unchanged}
    logged = logged_values(past.log, revision, past.decrypt)
    if revision < compacted:
        return {**{key: value for key, value in logged.items() if value is not None}, **unchanged}
    merged = {**unchanged, **{key: value for key, value in logged.items() if value != LOST_VALUE}}
    return {key: value for key, value in merged.items() if value is not None}


def logged_values(log: InferredLog, revision: int, decrypt: Decrypt) -> dict[bytes, bytes | None]:
    """Return the values that the keys in the WAL had at a revision; None for those that did not exist then."""
    values: dict[bytes, bytes | None] = {}
    for write in log.writes():
        if write.is_doubtful:
            continue
        if write.revision <= revision:
            values[write.key] = write.value
        elif write.key not in values:
            plain = decrypt(write.value, write.key) if write.value else b""
            # The write that sets the deletion timestamp contains the whole object, so the earlier value can be derived.
            earlier_value = without_deletion_mark(plain) if is_being_deleted(plain) else LOST_VALUE
            values[write.key] = None if write.is_creation else earlier_value
    return values


def as_bucket(values: Mapping[bytes, Value], revision: int) -> Iterator[Pair]:
    """Return the bucket ``key`` of a database that has these values, all written at one revision."""
    for number, (key, value) in enumerate(values.items()):
        yield revision_key(revision, number), KeyVersion(key, revision, revision, 1, bytes(value)).encode()


def _value_view(pair: memoryview) -> Value:
    """Return the value in an mvccpb.KeyValue, without copying it."""
    return wire.nested(pair, 5)
