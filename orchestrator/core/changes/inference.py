"""Work out which writes of a WAL succeeded, and their revisions, without a snapshot to apply them to.

The WAL has requests, not results. But Kubernetes makes every write conditional on the revision that it last read for
the key. So the next request for a key reveals the revision of the previous write. Leases are renewed every two seconds,
so known revisions are frequent, and those in between can be counted. The first write of each key is assumed to have
succeeded, unless the known revisions contradict that.

A *step* is a request that may have created a revision. Steps are numbered from 0 in the order of the WAL.

This relies on clients that retry a failed update with the key's current revision, as the API server does. If a key's
first requests in the WAL expect several outdated revisions in ascending order, they look like successful writes.
"""

import struct
from array import array
from collections.abc import Callable, Iterable, Iterator, Set
from dataclasses import dataclass, field
from itertools import chain, compress, count, pairwise
from typing import NamedTuple

from orchestrator.core.replay.reading import require_no_gap
from orchestrator.core.replay.timeline import CLOCK_KEYS, RevisionClock
from orchestrator.etcd.history import ScratchFile
from orchestrator.etcd.requests import (
    AlarmChange,
    CompareOperator,
    CompareTarget,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Put,
    Read,
    Txn,
    UnsupportedError,
    decode_request,
    decode_usual_write,
)
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry, WalOwner
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX

_MAX_REVISION = 1 << 62
"""No real cluster reaches this revision. Counting upwards from a lower one cannot overflow 64 bits."""
_FAILED, _ASSUMED, _SUCCEEDED = range(3)
"""The outcomes of a step: whether it created a revision. An assumed outcome is an unconfirmed success."""
_WANTED_WRITE = struct.Struct("<Q?qIi")
"""Precedes a key and its value in the scratch file: step, is_creation, expected, and their lengths (-1: deleted)."""


class LoggedWrite(NamedTuple):
    """One write of one key.

    Attributes:
        revision: The revision of the write; 0 if the WAL reveals none.
        is_exact: False if the revision may be off by a few, because this write or a nearby one may have failed.
        value: The new value; None for a deletion.
        is_creation: Whether the key did not exist before.
        is_doubtful: Whether this is a creation that probably failed, because a later request expects an older object.
        until_s: The write happened between ``time_s`` and this time. None if no later time is known.
        expected: The revision of the key's previous write, if the request names it; otherwise 0.
    """

    key: bytes
    revision: int
    is_exact: bool
    value: bytes | None
    is_creation: bool
    time_s: float | None
    is_doubtful: bool = False
    until_s: float | None = None
    expected: int = 0


@dataclass(slots=True)  # faster to create and to read than a tuple with names
class _LastWrite:
    """The last write of a key, against which the conditions of later requests are evaluated.

    Attributes:
        expected: The revision or version that the write's condition expected.
        highest_expected: The highest revision that any condition had expected so far. The write's revision is higher.
    """

    step: int
    exists: bool
    expected: int
    highest_expected: int
    lease: int


@dataclass(slots=True)
class WriteInference:
    """Infers the writes of a WAL. Call ``feed`` for each committed entry, and then ``finish``.

    Attributes:
        is_wanted: Selects the keys whose writes are reported. They are kept in ``scratch``.
        index: The Raft index of the last entry that was fed. Start with the index just before the first entry to read.
        voter_count: The number of the cluster's members, if it is known.
        allows_gaps: Whether to continue after a gap, instead of raising ``ForeignWalError``.
        keeps_keys: Whether the gaps are entries that were left out because they do not write a wanted key.
    """

    scratch: ScratchFile
    is_wanted: Callable[[bytes], bool]
    index: int
    voter_count: int
    allows_gaps: bool = False
    keeps_keys: bool = False
    _cluster_id: str = ""
    _outcomes: bytearray = field(default_factory=bytearray)
    _revisions: array[int] = field(default_factory=lambda: array("q"))  # each step's revision; 0 if unknown
    _last_writes: dict[bytes, _LastWrite] = field(default_factory=dict)
    _lease_keys: dict[int, set[bytes]] = field(default_factory=dict)
    _granted_leases: set[int] = field(default_factory=set)
    _alarms: set[tuple[int, int]] = field(default_factory=set)
    _clock: RevisionClock = field(default_factory=RevisionClock)  # holds step numbers in place of revisions
    _gaps: list[int] = field(default_factory=list)  # the first step after each gap
    _doubtful_steps: set[int] = field(default_factory=set)
    _highest_expected: int = 0
    _has_encrypted: bool = False

    @property
    def has_gap(self) -> bool:
        """Whether entries are missing between the first one that was read and the last."""
        return bool(self._gaps)

    def accepts(self, owner: WalOwner, first_entries: Iterable[RaftEntry] = ()) -> bool:
        """Return whether a WAL is from the same cluster as the entries so far."""
        return self._cluster_id in ("", owner.cluster_id)

    def is_quorum(self, members: Set[str]) -> bool:
        """Return whether these members are a majority. Without a snapshot, it is unknown which ones have a vote."""
        return len(members) > self.voter_count // 2

    def start_wal(self) -> None:
        """Do nothing: ``feed`` skips the entries that it has seen."""

    def feed(self, entry: RaftEntry, owner: WalOwner) -> None:
        """Process the next entry. A request that cannot be decoded is assumed to have created a revision."""
        if entry.raft_index <= self.index:
            return
        if not self.allows_gaps:
            require_no_gap(self.index, entry)
        elif self._cluster_id and entry.raft_index > self.index + 1 and not self.keeps_keys:
            # What is known about the keys may be outdated.
            self._last_writes = {}
            self._lease_keys = {}
            self._granted_leases = set()
            self._alarms = set()
            self._gaps.append(len(self._outcomes))
        self.index = entry.raft_index
        self._cluster_id = owner.cluster_id
        if entry.kind != NORMAL:
            return
        usual = decode_usual_write(entry.data)
        if not usual or self._alarms:
            self._infer_request(entry.data)
            return
        write, expected = usual  # a shortcut for most entries
        outcome = self._infer_from_revision(write.key, expected)
        if outcome != _FAILED and (isinstance(write, Put) or self._single_key_writes(write)):
            self._record(self._new_step(outcome), write, expected, is_creation=not expected)

    def _infer_request(self, data: bytes) -> None:
        try:
            request = decode_request(data)
        except UnsupportedError:
            self._new_step(_ASSUMED)
            return
        match request:
            case Txn():
                self._transact(request)
            case Put() | DeleteRange():
                self._transact(Txn([], [request], []))
            case LeaseGrant(lease):
                self._granted_leases.add(lease)
            case LeaseRevoke(lease):
                keys = sorted(self._lease_keys.pop(lease, ()))
                if keys or lease not in self._granted_leases:
                    has_key = any(self._is_certain(self._last_writes[key]) for key in keys)
                    step = self._new_step(_SUCCEEDED if has_key else _ASSUMED)
                    for key in keys:
                        self._record(step, DeleteRange(key), 0, is_creation=False)
                self._granted_leases.discard(lease)
            case AlarmChange(is_raised, member, alarm):
                (self._alarms.add if is_raised else self._alarms.discard)((member, alarm))

    def _transact(self, txn: Txn) -> None:
        writes = [operation for operation in txn.success if isinstance(operation, Put | DeleteRange)]
        if self._alarms and any(isinstance(write, Put) for write in writes):
            return
        if not writes:
            if any(not isinstance(operation, Read) for operation in (*txn.success, *txn.failure)):
                self._new_step(_ASSUMED)  # not from Kubernetes, but it may have made a revision
            return
        expected = 0
        is_creation = False
        match txn.conditions:
            case [
                (key, b"", CompareTarget.MOD | CompareTarget.CREATE as target, CompareOperator.EQUAL, int(expected))
            ] if target is CompareTarget.MOD or not expected:
                outcome = self._infer_from_revision(key, expected)
                is_creation = not expected
            case [(key, b"", CompareTarget.VERSION, CompareOperator.EQUAL, int(expected))]:
                outcome = self._infer_from_version(key, expected)
            case [] if any(isinstance(write, Put) for write in writes):
                outcome = _SUCCEEDED
            case _:
                outcome = _ASSUMED
        writes = [*self._single_key_writes(write) for write in writes]
        if outcome != _FAILED and writes:
            step = self._new_step(outcome)
            for write in writes:
                self._record(step, write, expected, is_creation=is_creation)

    def _is_certain(self, write: _LastWrite) -> bool:
        return self._outcomes[write.step] == _SUCCEEDED

    def _infer_from_version(self, key: bytes, expected: int) -> int:
        """Infer whether a key had the expected version. The API servers use such a condition to elect a compactor."""
        if not (last := self._last_writes.get(key)):
            return _ASSUMED
        if expected <= last.expected:
            return _FAILED
        return _SUCCEEDED if self._is_certain(last) else _ASSUMED

    def _infer_from_revision(self, key: bytes, expected: int) -> int:
        """Infer whether a key had the expected revision (0: absent), and learn the revision of its last write."""
        if not 0 <= expected < _MAX_REVISION:
            return _FAILED
        self._highest_expected = max(self._highest_expected, expected)
        if not (last := self._last_writes.get(key)):
            return _ASSUMED
        is_certain = self._is_certain(last)
        if not expected:
            if last.exists and (is_certain or not last.expected):  # after a creation, the key exists either way
                return _FAILED
            return _SUCCEEDED if is_certain else _ASSUMED
        if last.exists and expected > last.highest_expected:
            if is_certain:
                self._revisions[last.step] = expected
            return _SUCCEEDED
        if expected <= last.expected or (is_certain and not last.expected):
            return _FAILED
        if last.expected:
            self._outcomes[last.step] = _FAILED  # the key still has a revision from before that write
        else:  # the creation found an older object, unless this is a stale request for an earlier object of that name
            self._doubtful_steps.add(last.step)
        return _ASSUMED

    def _single_key_writes(self, write: Put | DeleteRange) -> list[Put | DeleteRange]:
        """Expand a deletion into one for each known key in its range, or for the named key if that may exist."""
        if isinstance(write, Put):
            return [write]
        if not write.range_end:
            last = self._last_writes.get(write.key)
            may_exist = not last or last.exists or self._outcomes[last.step] == _FAILED
            return [write] if may_exist else []
        existing = (key for key, last in self._last_writes.items() if last.exists)
        keys = [key for key in existing if key >= write.key]
        if write.range_end != b"\0":  # this value means an unbounded range
            keys = [key for key in keys if key < write.range_end]
        return [DeleteRange(key) for key in sorted(keys)] or [DeleteRange(write.key)]

    def _new_step(self, outcome: int) -> int:
        self._outcomes.append(outcome)
        self._revisions.append(0)
        return len(self._outcomes) - 1

    def _record(self, step: int, write: Put | DeleteRange, expected: int, *, is_creation: bool) -> None:
        key = write.key
        last = self._last_writes.get(write.key)
        value, lease = (write.value, write.lease) if isinstance(write, Put) else (None, 0)
        if last and last.lease in self._lease_keys:
            self._lease_keys[last.lease].discard(key)
        if lease:
            self._lease_keys.setdefault(lease, set()).add(key)
        self._last_writes[key] = _LastWrite(step, value is not None, expected, self._highest_expected, lease)
        if value and CLOCK_KEYS in key:
            self._clock.add(key, value, step)
        if self.is_wanted(key):
            was_deleted = last is not None and not last.exists
            is_creation = value is not None and (is_creation or was_deleted)
            header = _WANTED_WRITE.pack(step, is_creation, expected, len(key), -1 if value is None else len(value))
            self.scratch.write(header + key + (value or b""))
            if value and value.startswith(ENCRYPTED_PREFIX):
                self._has_encrypted = True

    def finish(self) -> InferredLog:
        """Assign the revisions, and return the writes."""
        is_exact = bytearray()
        for start, end in pairwise((0, *self._gaps, len(self._outcomes))):  # counting cannot cross a gap
            outcomes = self._outcomes[start:end]
            revisions = self._revisions[start:end]
            is_exact += _fill_in_revisions(outcomes, revisions)
            self._outcomes[start:end] = outcomes
            self._revisions[start:end] = revisions
        stored = self.scratch.view()

        def writes() -> Iterator[LoggedWrite]:
            end = 0
            while end < len(stored):
                step, is_creation, expected, key_bytes, value_bytes = _WANTED_WRITE.unpack_from(stored, end)
                start = end + _WANTED_WRITE.size + key_bytes
                end = start + value_bytes if value_bytes > 0 else start
                if self._outcomes[step] != _FAILED:
                    time_s, until_s = self._clock.times_around(step)
                    yield LoggedWrite(
                        stored[start - key_bytes : start].tobytes(),
                        self._revisions[step],
                        bool(is_exact[step]),
                        None if value_bytes < 0 else stored[start:end].tobytes(),
                        is_creation,
                        time_s or until_s,
                        step in self._doubtful_steps,
                        until_s,
                        expected,
                    )

        first = next(filter(None, self._revisions), 0)
        last = max(self._revisions, default=0)
        return InferredLog(writes, first, last, self._clock.by_revision(self._revisions), self._has_encrypted)


@dataclass(frozen=True, slots=True)
class InferredLog:
    """The wanted writes of a WAL, and the revisions and times that it covers. ``writes`` yields them oldest first."""

    writes: Callable[[], Iterator[LoggedWrite]]
    first_revision: int
    last_revision: int
    clock: RevisionClock
    has_encrypted_values: bool = False

    def followed_by(self, later: InferredLog) -> InferredLog:
        return InferredLog(
            lambda: chain(self.writes(), later.writes()),
            self.first_revision,
            later.last_revision,
            self.clock.followed_by(later.clock),
            self.has_encrypted_values or later.has_encrypted_values,
        )


def _fill_in_revisions(outcomes: bytearray, revisions: array[int]) -> bytearray:
    """Fill in the unknown revisions by counting from the known ones, and return which of them are exact.

    If the certain writes account for all revisions between two known ones, the assumed writes there are marked failed.
    """
    known = array("Q", compress(count(), revisions))
    is_exact = bytearray(len(outcomes))
    if not known:
        return is_exact
    for start, end in pairwise(known):
        is_exact[start] = True
        if end == start + 1:
            continue
        between = outcomes[start + 1 : end]
        unexplained = revisions[end] - revisions[start] - 1 - between.count(_SUCCEEDED)
        if unexplained == 0:
            outcomes[start + 1 : end] = between.replace(bytes((_ASSUMED,)), bytes((_FAILED,)))
        count_matches = unexplained in (0, between.count(_ASSUMED))
        for step in range(start + 1, end):
            revisions[step] = min(revisions[step - 1] + (outcomes[step] != _FAILED), revisions[end])
            is_exact[step] = count_matches
    is_exact[known[-1]] = True
    for step in range(known[-1] + 1, len(outcomes)):
        revisions[step] = revisions[step - 1] + (outcomes[step] != _FAILED)
        is_exact[step] = is_exact[step - 1] and outcomes[step] != _ASSUMED
    for step in reversed(range(known[0])):
        revisions[step] = max(1, revisions[step + 1] - (outcomes[step + 1] != _FAILED))
        is_exact[step] = is_exact[step + 1] and outcomes[step] != _ASSUMED
    return is_exact
