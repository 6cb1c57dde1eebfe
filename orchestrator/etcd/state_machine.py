"""A model of etcd's state machine: it applies requests from the WAL to the state in a snapshot.

The model stores the same entries, byte for byte, as etcd 3.4 to 3.7. Where the effect of a request depends on etcd's
version or on permissions, it raises ``UnsupportedError`` and changes nothing.

Source: etcd v3.6.16 server/etcdserver/{txn/txn,apply/apply,apply/apply_auth}.go, server/storage/mvcc/kvstore_txn.go,
server/lease/lessor.go.
"""

import operator
from bisect import bisect_left, insort
from collections.abc import Sequence
from typing import Any, NamedTuple

from orchestrator.etcd import keyspace, live, wire
from orchestrator.etcd.history import NO_POSITION, History, KeyVersion, ScratchFile, revision_key
from orchestrator.etcd.requests import (
    AlarmChange,
    Compaction,
    Compare,
    CompareTarget,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Maintenance,
    Operation,
    Put,
    Read,
    Request,
    Txn,
    UnsupportedError,
)
from orchestrator.etcd.snapshot import ParsedSnapshot

NOSPACE = 1
_MAX_LEASE_TTL_S = 9_000_000_000
_OPERATORS = (operator.eq, operator.gt, operator.lt, operator.ne)


class KeyState(NamedTuple):
    """The newest revision of a live key, without its value. ``position`` locates it in the history."""

    position: int = NO_POSITION
    create_revision: int = 0
    mod_revision: int = 0
    version: int = 0
    lease: int = 0


_ABSENT = KeyState()


class StateMachine:
    """The keys, leases and alarms of an etcd member.

    Attributes:
        compacted: The revision of the last compaction.
        lease_keys: The keys that are attached to each lease that exists.
        alarms: The active alarms, as (member id, type).
    """

    def __init__(self, base: ParsedSnapshot, scratch: ScratchFile) -> None:
        """Load the state of a snapshot. Raises ``CorruptError`` or ``WireError``."""
        self.history = History(base, scratch)
        self.revision, self.compacted = base.facts.revision, base.facts.compacted_revision
        self.lease_keys: dict[int, set[bytes]] = {
            wire.integer(lease, 1): set() for _, lease in base.database.entries(b"lease")
        }
        self.alarms = {(wire.integer(key, 1), wire.integer(key, 2)) for key, _ in base.database.entries(b"alarm")}
        # A key that is unchanged since the snapshot has only its position here, which saves most of the memory.
        self._keys: dict[bytes, int | KeyState] = {}
        self._sorted_keys: list[bytes] | None = None
        self._changes: list[KeyVersion] = []
        self._raft_index = 0
        for ordinal, (start, end) in zip(base.keys.live_ordinals(), base.keys.live_offsets(), strict=True):
            pair = base.keys.buffer[start + keyspace.REVISION_BYTES : end]
            key = keyspace.user_key(pair)
            self._keys[key] = ordinal
            if live.may_have_lease(pair) and (lease := self.get(key).lease) in self.lease_keys:
                self.lease_keys[lease].add(key)

    def get(self, key: bytes) -> KeyState:
        """Return the state of a key. All its numbers are 0 if the key does not exist."""
        state = self._keys.get(key, _ABSENT)
        if isinstance(state, int):
            stored = self.history.version_at(state)
            state = KeyState(state, stored.create_revision, stored.mod_revision, stored.version, stored.lease)
            self._keys[key] = state
        return state

    def live_positions(self, revision: int) -> list[int]:
        """Return one position (see `history.py`) for each key that exists at a revision, in ascending order."""
        final = (state if isinstance(state, int) else state.position for state in self._keys.values())
        return self.history.live_positions(revision, final)

    def apply(self, request: Request, raft_index: int) -> Sequence[KeyVersion] | None:
        """Apply a request, and return the key versions that it wrote; None if etcd rejects the request.

        Raises ``UnsupportedError``.
        """
        if self.alarms and any(alarm != NOSPACE for _, alarm in self.alarms):
            raise UnsupportedError("a request during a CORRUPT alarm")
        self._changes, self._raft_index = [], raft_index
        is_accepted = self._apply_maintenance(request) if isinstance(request, Maintenance) else self._transact(request)
        self.revision += bool(self._changes)
        return self._changes if is_accepted else None

    def apply_if_current(self, write: Put | DeleteRange, expected: int, raft_index: int) -> bool:
        """Write one key that has the expected revision, as most entries do. If this returns False, call ``apply``."""
        if self.alarms or (old := self.get(write.key)).mod_revision != expected:
            return False
        self._changes, self._raft_index = [], raft_index
        if isinstance(write, Put) and self._is_valid(write):
            self._put(write, old)
        elif isinstance(write, DeleteRange) and expected:
            self._delete(write.key)
        else:
            return False
        self.revision += 1
        return True

    def _apply_maintenance(self, request: Maintenance) -> bool:
        match request:
            case Compaction(revision) if self.compacted < revision <= self.revision:
                self.compacted = revision
            case LeaseGrant(lease, ttl_s) if lease and lease not in self.lease_keys and ttl_s <= _MAX_LEASE_TTL_S:
                if self.alarms:
                    return False
                self.lease_keys[lease] = set()
            case LeaseRevoke(lease) if lease in self.lease_keys:
                for key in sorted(self.lease_keys.pop(lease)):
                    self._delete(key)
            case AlarmChange(True, member, alarm):
                self.alarms.add((member, alarm))
            case AlarmChange(False, member, alarm):
                self.alarms.discard((member, alarm))
            case _:
                return False
        return True

    def _transact(self, request: Txn | Put | DeleteRange) -> bool:
        """Run a request that may change keys. Like etcd, evaluate all conditions and checks before the first change."""
        if self.alarms and _needs_space(request):
            return False
        operations = self._chosen_operations(request)
        writes = [operation for operation in operations if not isinstance(operation, Read)]
        if not writes:
            return True
        if len(writes) > 1 and _repeats_a_put(writes):
            # Refusing this also bounds memory: with `ignore_value`, a tiny request could copy a value many times.
            raise UnsupportedError("a transaction that writes a key twice, which etcd does not let into its WAL")
        for operation in operations:
            if isinstance(operation, Put) and not self._is_valid(operation):
                return False
            if isinstance(operation, Read) and operation.revision and not self._is_readable(operation.revision):
                # Before etcd 3.7, this fails on the member that received the request, and succeeds on the others.
                raise UnsupportedError("a writing transaction that also reads a compacted or future revision")
        for write in writes:
            if isinstance(write, Put):
                self._put(write, self.get(write.key))
            else:
                for key in self._keys_in(write.key, write.range_end):
                    self._delete(key)
        return True

    def _chosen_operations(self, operation: Operation) -> list[Put | DeleteRange | Read]:
        if not isinstance(operation, Txn):
            return [operation]
        chosen = []
        for nested in operation.success if all(map(self._condition_holds, operation.conditions)) else operation.failure:
            chosen += self._chosen_operations(nested)
        return chosen

    def _condition_holds(self, condition: Compare) -> bool:
        compare = _OPERATORS[condition.operator]
        states = [self.get(key) for key in self._keys_in(condition.key, condition.range_end)]
        if not states and condition.target is CompareTarget.VALUE:
            return False
        return all(
            compare(self._compared_field(state, condition.target), condition.operand) for state in states or [_ABSENT]
        )

    def _compared_field(self, state: KeyState, target: CompareTarget) -> Any:
        if target is CompareTarget.VALUE:
            return self.history.version_at(state.position).value
        return (state.version, state.create_revision, state.mod_revision, None, state.lease)[target]

    def _is_valid(self, put: Put) -> bool:
        has_key = put.key in self._keys or not (put.ignore_value or put.ignore_lease)
        return has_key and (not put.lease or put.lease in self.lease_keys)

    def _is_readable(self, revision: int) -> bool:
        return self.compacted <= revision <= self.revision

    def _keys_in(self, key: bytes, range_end: bytes) -> list[bytes]:
        if not range_end:
            return [key] if key in self._keys else []
        if self._sorted_keys is None:  # Kubernetes writes no ranges, so most replays never need to sort
            self._sorted_keys = sorted(self._keys)
        end = None if range_end == b"\0" else bisect_left(self._sorted_keys, range_end)
        return self._sorted_keys[bisect_left(self._sorted_keys, key) : end]

    def _put(self, put: Put, old: KeyState) -> None:
        key, revision = put.key, self.revision + 1
        value = self.history.version_at(old.position).value if put.ignore_value and old.version else put.value
        lease = old.lease if put.ignore_lease else put.lease
        new = KeyVersion(key, old.create_revision or revision, revision, old.version + 1, value, lease)
        entry = revision_key(revision, len(self._changes)) + new.encode()
        position = self.history.append(entry, self._raft_index, old.position)
        self._keys[key] = KeyState(position, new.create_revision, revision, new.version, lease)
        self._changes.append(new)
        if old.lease or lease:
            self._move_lease(key, old.lease, lease)
        if self._sorted_keys is not None and old is _ABSENT:
            insort(self._sorted_keys, key)

    def _delete(self, key: bytes) -> None:
        old, revision = self.get(key), self.revision + 1
        entry = revision_key(revision, len(self._changes), is_deletion=True) + KeyVersion(key).encode()
        self.history.append(entry, self._raft_index, old.position)
        del self._keys[key]
        self._changes.append(KeyVersion(key, mod_revision=revision))
        self._move_lease(key, old.lease, 0)
        if self._sorted_keys is not None:
            del self._sorted_keys[bisect_left(self._sorted_keys, key)]

    def _move_lease(self, key: bytes, old_lease: int, new_lease: int) -> None:
        if old_lease in self.lease_keys:
            self.lease_keys[old_lease].discard(key)
        if new_lease in self.lease_keys:
            self.lease_keys[new_lease].add(key)


def _repeats_a_put(writes: Sequence[Put | DeleteRange]) -> bool:
    keys = [write.key for write in writes if isinstance(write, Put)]
    return len(set(keys)) < len(keys)


def _needs_space(request: Txn | Put | DeleteRange) -> bool:
    """Return whether a NOSPACE alarm rejects the request: it has a put, even in the branch that would not run."""
    if not isinstance(request, Txn):
        return isinstance(request, Put)
    operations = (*request.success, *request.failure)
    if any(isinstance(operation, Put) for operation in operations):
        return True
    if any(isinstance(operation, Txn) for operation in operations):
        raise UnsupportedError("a nested transaction during a NOSPACE alarm, which etcd's versions treat differently")
    return False
