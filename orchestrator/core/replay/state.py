"""The state at one point of a finished replay: its revision, its HashKV, and the buckets of its snapshot."""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from itertools import takewhile

from crc32c import crc32c

from orchestrator.core.replay.point import AtEnd, AtRevision, AtTime, BeforeDeletion, Point
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.timeline import DeletionIndex, OutOfReachError, outside_window_error
from orchestrator.core.text import format_utc
from orchestrator.errors import RefusedError, suggest_command, suggest_point, suggest_retry
from orchestrator.etcd import keyspace, wire
from orchestrator.etcd.bbolt_writer import Pair
from orchestrator.etcd.history import revision_key, split_entry
from orchestrator.etcd.requests import AlarmChange, Compaction, LeaseGrant, LeaseRevoke
from orchestrator.kubernetes.fields import Decrypt, without_keys
from orchestrator.kubernetes.registry import parse_key


@dataclass(frozen=True, slots=True)
class ReplayPosition:
    """A point in a replay: the index of the last Raft entry to include, and the revision after that entry."""

    raft_index: int
    revision: int


def locate(
    replay: Replay, point: Point, prefix: bytes, stop_reason: str, decrypt: Decrypt = without_keys
) -> ReplayPosition:
    """Return the position of a point. ``prefix`` is Kubernetes' key prefix, such as `/registry/`.

    ``stop_reason`` says why the replay stopped before the end of the WAL, if it did. Raises RefusedError if the point
    is outside what was replayed, and UsageError if it is ambiguous.
    """
    first, last = replay.base.facts.revision, replay.last_exact_revision
    if isinstance(point, AtRevision):
        refuse_unlikely_revision(point.revision, last, stop_reason)
    if stop_reason and not _is_within_replayed_part(replay, point):
        start = find_replayed_deletion(replay, point, prefix, decrypt) if isinstance(point, BeforeDeletion) else None
        nearest = start - 1 if start and first < start <= last else last
        raise RefusedError(
            f"the replay ends early: {stop_reason}; the nearest point is revision {nearest}", suggest_point(nearest)
        )
    match point:
        case AtEnd():
            return ReplayPosition(replay.index, last)
        case AtRevision(revision):
            pass
        case AtTime(moment):
            revision = replay.clock.revision_at(moment.timestamp(), first, last)
        case BeforeDeletion():
            revision = _deletion_start(replay, point, prefix, decrypt) - 1
    if revision < first:
        raise too_new_base_error(revision, first)
    if revision > last:
        raise outside_window_error(f"revision {revision}", "ends with the WAL", last, OutOfReachError)
    return ReplayPosition(
        replay.machine.history.raft_index(revision) if revision > first else replay.base_index, revision
    )


def refuse_unlikely_revision(revision: int, last_revision: int, stop_reason: str = "") -> None:
    """Raise RefusedError for a number so far beyond the WAL that its end is unlikely to be what the operator meant."""
    if revision <= last_revision + min(max(last_revision, 100), 1_000_000):
        return
    message, digits = f"revision {revision} is far beyond the WAL's last revision, {last_revision}", str(revision)
    if stop_reason:
        message += f" (the replay ends early: {stop_reason})"
    if len(digits) in (10, 13) and digits.startswith("1"):  # seconds or milliseconds
        hint = f"for the Unix time {format_utc(int(digits[:10]))}, write @{digits[:10]}"
        raise OutOfReachError(f"{message}; {hint}", suggest_retry(at=f"@{digits[:10]}"))
    clock = re.fullmatch(r"([01]?[0-9]|2[0-3])([0-5][0-9])([0-5][0-9])?", digits)
    example = ":".join(filter(None, clock.groups())) if clock else "'2030-01-31 14:02'"
    raise OutOfReachError(f"{message}; if you meant a time, write it like {example}", suggest_command("changes"))


def too_new_base_error(revision: int, base_revision: int) -> RefusedError:
    limit = "begins with the snapshot; an older backup reaches further back"
    return outside_window_error(f"revision {revision}", limit, base_revision, OutOfReachError)


def _is_within_replayed_part(replay: Replay, point: Point) -> bool:
    """Return whether the point certainly lies before the entries that were not replayed.

    That is never certain for a deletion, because those entries may delete the same object again.
    """
    if isinstance(point, AtRevision):
        return point.revision <= replay.last_exact_revision
    last_time_s = replay.clock.time_at(replay.last_exact_revision) or 0
    return isinstance(point, AtTime) and point.moment.timestamp() <= last_time_s


def concerns_deletion(point: BeforeDeletion, key: bytes) -> bool:
    """Return whether ``find_deletion`` may need the writes of a key."""
    return key.endswith(f"/{point.name}".encode()) or b"/namespaces/" in key


def find_deletion(
    writes: Iterable[tuple[bytes, bytes | None, int]], point: BeforeDeletion, prefix: bytes, decrypt: Decrypt
) -> int | None:
    """Return the revision at which the latest deletion began, among writes of (key, value, revision); None if none."""
    deletions = DeletionIndex()
    for key, value, revision in writes:
        deletions.add(parse_key(prefix, key), value and decrypt(value, key), revision)
    return deletions.find(point)


def find_replayed_deletion(replay: Replay, point: BeforeDeletion, prefix: bytes, decrypt: Decrypt) -> int | None:
    versions = replay.versions(lambda key: concerns_deletion(point, key))
    writes = ((version.key, version.value if version.version else None, version.mod_revision) for version in versions)
    return find_deletion(writes, point, prefix, decrypt)


def _deletion_start(replay: Replay, point: BeforeDeletion, prefix: bytes, decrypt: Decrypt) -> int:
    revision, first = find_replayed_deletion(replay, point, prefix, decrypt), replay.base.facts.revision
    if revision is None:
        raise OutOfReachError(
            f"no deletion matches {point} from revision {first} to {replay.machine.revision}; "
            "`changes --deleted` lists the deletions, and an older backup reaches further back"
        )
    if revision <= first:  # no revision is suggested, because every one that is in reach is too late
        raise OutOfReachError(
            f"the deletion began at revision {revision}, before the snapshot was taken: use an older backup"
        )
    return revision


def compactions(replay: Replay, raft_index: int) -> list[int]:
    """Return the snapshot's compacted revision, followed by the revision of each compaction up to a Raft index."""
    later = (
        request.revision
        for index, request in replay.side_effects
        if index <= raft_index and isinstance(request, Compaction)
    )
    return [replay.base.facts.compacted_revision, *later]


def hash_kv(replay: Replay, revision: int, compacted: int) -> int | None:
    """Return the HashKV that a member reports for a revision, if its last compaction was at ``compacted``.

    Return None if no key exists then, because etcd's hash then depends on how far the compaction has got.
    """
    live_positions = replay.machine.live_positions(revision)
    digest = crc32c(keyspace.BUCKET)
    for entry in _entries(replay, live_positions, compacted, revision):
        digest = crc32c(entry, digest)
    return digest if live_positions else None


def _entries(replay: Replay, kept_positions: Iterable[int], compacted: int, revision: int) -> Iterator[memoryview]:
    """Yield the entries that survive the compaction, and then all later entries up to ``revision``."""
    history = replay.machine.history
    end = history.position_after(compacted)
    yield from history.entries_at(takewhile(lambda position: position < end, kept_positions))
    yield from history.entries_between(compacted, revision)


def snapshot_buckets(replay: Replay, position: ReplayPosition) -> dict[bytes, Iterable[Pair]]:
    """Return the buckets that a member's database has at a position. The member list is the base snapshot's."""
    database = replay.base.database
    buckets = {
        name: {bytes(key): bytes(value) for key, value in database.entries(name)}
        for name in (*database.buckets, b"lease", b"alarm")
        if name != keyspace.BUCKET
    }
    for _, request in takewhile(lambda effect: effect[0] <= position.raft_index, replay.side_effects):
        match request:
            case LeaseGrant(lease, ttl_s):
                buckets[b"lease"][_int64(lease)] = wire.encode((1, lease), (2, ttl_s))
            case LeaseRevoke(lease):
                buckets[b"lease"].pop(_int64(lease), None)
            case AlarmChange(True, member, alarm):
                buckets[b"alarm"][_alarm_key(member, alarm)] = b""
            case AlarmChange(False, member, alarm):
                buckets[b"alarm"].pop(_alarm_key(member, alarm), None)
    meta, compacted = buckets[b"meta"], compactions(replay, position.raft_index)[-1]
    meta[b"consistent_index"] = _int64(position.raft_index)
    if b"term" in meta and (terms := [term for index, term in replay.terms if index <= position.raft_index]):
        meta[b"term"] = _int64(terms[-1])
    if compacted != keyspace.NEVER_COMPACTED:
        meta[b"scheduledCompactRev"] = meta[b"finishedCompactRev"] = revision_key(compacted)
    kept_positions = replay.machine.live_positions(compacted) if compacted > 0 else ()
    entries = _entries(replay, kept_positions, compacted, position.revision)
    return {keyspace.BUCKET: map(split_entry, entries)} | {
        name: sorted(bucket.items()) for name, bucket in buckets.items()
    }


def _alarm_key(member: int, alarm: int) -> bytes:
    """Return etcd's AlarmMember, which omits a member id of 0."""
    return wire.encode((1, member), (2, alarm)) if member else wire.encode((2, alarm))


def _int64(number: int) -> bytes:
    return number.to_bytes(8, "big", signed=True)
