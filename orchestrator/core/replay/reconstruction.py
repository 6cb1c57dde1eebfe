"""Reconstruct the objects of an earlier moment without a backup, from a fresh snapshot and the WAL.

A snapshot has every revision since the compacted revision, which is 5 to 10 minutes old. For an earlier moment, it has
only the objects that did not change between that moment and the compaction. The WAL supplies the other objects, if they
were written after the WAL begins. If an object's value at that moment is older than the WAL, only its name is known.
"""

from __future__ import annotations

import heapq
from collections.abc import Iterable, Iterator, Sequence
from itertools import chain

from orchestrator.core.replay.inference import InferredLog
from orchestrator.core.replay.point import AtEnd, AtRevision, AtTime, BeforeDeletion, Point
from orchestrator.core.replay.timeline import CLOCK_KEYS, Deletions, RevisionClock, outside_window_error
from orchestrator.errors import RefusedError, suggest_command
from orchestrator.etcd import keyspace
from orchestrator.etcd.bbolt_writer import Pair
from orchestrator.etcd.history import KeyVersion, decode_version, revision_key, split_entry
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.kubernetes.fields import is_being_deleted, without_deletion_mark
from orchestrator.kubernetes.registry import parse_key

LOST_VALUE = b""
"""Placeholder for a value that cannot be recovered. It is unambiguous, because Kubernetes stores no empty values."""


def find_revision(snapshot: ParsedSnapshot, log: InferredLog | None, points: Sequence[Point], prefix: bytes) -> int:
    """Return the revision of the earliest of the points.

    Raises RefusedError if neither the snapshot nor the WAL covers a point, and UsageError if one is ambiguous.
    """
    compacted, last = max(snapshot.facts.compacted_revision, 1), snapshot.facts.revision
    first = min(compacted, log.first_revision - 1) if log and log.first_revision else compacted
    revisions = []
    for point in points:
        match point:
            case AtEnd():
                revision = last
            case AtRevision(revision):
                pass
            case AtTime(moment):
                clock = log.clock if log and log.first_revision else _clock(snapshot, compacted)
                revision = clock.revision_at(moment.timestamp(), first, last)
            case BeforeDeletion():
                revision = _deletion_start(snapshot, log, point, prefix) - 1
        if not first <= revision <= last:
            limit = (
                "ends with the present" if revision > last else "begins with the WAL; a backup may reach further back"
            )
            raise outside_window_error(f"revision {revision}", limit, min(max(revision, first), last))
        if log and log.last_revision < revision < compacted:
            limit = f"lacks the revisions from the end of this WAL to {compacted}"
            raise outside_window_error(f"revision {revision}", limit, log.last_revision)
        revisions.append(revision)
    return min(revisions)


def _entries(snapshot: ParsedSnapshot) -> Iterator[tuple[bytes, memoryview]]:
    keys = snapshot.keys
    for start, end in zip(keys.starts, keys.ends, strict=True):
        yield keyspace.user_key(split_entry(keys.buffer[start:end])[1]), keys.buffer[start:end]


def _clock(snapshot: ParsedSnapshot, compacted: int) -> RevisionClock:
    clock = RevisionClock()
    for lease in (decode_version(entry) for key, entry in _entries(snapshot) if CLOCK_KEYS in key):
        if lease.mod_revision >= compacted:
            clock.add(lease.key, lease.value, lease.mod_revision)
    return clock


def _deletion_start(snapshot: ParsedSnapshot, log: InferredLog | None, point: BeforeDeletion, prefix: bytes) -> int:
    suffix, namespaces = f"/{point.name}".encode(), prefix + b"namespaces/"
    compacted = snapshot.facts.compacted_revision

    def is_relevant(key: bytes) -> bool:
        return key.endswith(suffix) or key.startswith(namespaces)

    versions = (decode_version(entry) for key, entry in _entries(snapshot) if is_relevant(key))
    recent = ((version.mod_revision, version.key, version.value if version.version else None) for version in versions)
    logged = (
        (write.revision, write.key, write.value)
        for write in (log.writes() if log else ())
        if write.revision <= compacted and is_relevant(write.key)
    )
    deletions = Deletions()
    for revision, key, value in heapq.merge(logged, recent, key=lambda write: write[0]):
        deletions.add(parse_key(prefix, key), value, revision)
    if (start := deletions.find(point)) is None:
        raise RefusedError(
            f"no deletion matches {point} in the members' history; name another point with --at, or a backup with "
            "--snapshot",
            suggest_command("changes", "--deleted"),
        )
    return start


def state_entries(snapshot: ParsedSnapshot, log: InferredLog | None, revision: int) -> Iterable[Pair]:
    """Return the bucket ``key`` of a database that holds the objects as they were at a revision.

    ``log`` is needed if the revision precedes the snapshot's compaction.
    """
    keys = keyspace.scan_keyspace(snapshot.database, max(revision, snapshot.facts.compacted_revision))
    entries = (split_entry(keys.buffer[start:end]) for start, end in keys.live_offsets())
    unchanged = [entry for entry in entries if keyspace.main_revision(entry[0]) <= revision]
    if not log or revision >= snapshot.facts.compacted_revision:
        return unchanged
    values = _logged_values(log, revision)
    for _, pair in unchanged:
        values.pop(keyspace.user_key(pair), None)
    logged = (
        (revision_key(revision + 1, number), KeyVersion(key, revision, revision, 1, value).encode())
        for number, (key, value) in enumerate(values.items())
    )
    return chain(unchanged, logged)


def _logged_values(log: InferredLog, revision: int) -> dict[bytes, bytes]:
    """Return the values that the keys in the WAL had at a revision. Keys that did not exist then are left out."""
    values: dict[bytes, bytes | None] = {}
    for write in log.writes():
        if write.is_doubtful:
            continue
        if write.revision <= revision:
            values[write.key] = write.value
        elif write.key not in values:
            has_deletion_mark = write.value is not None and is_being_deleted(write.value)
            # The write that sets the deletion timestamp contains the whole object, so the earlier value can be derived.
            earlier_value = without_deletion_mark(write.value) if write.value and has_deletion_mark else LOST_VALUE
            values[write.key] = None if write.is_creation else earlier_value
    return {key: value for key, value in values.items() if value is not None}
