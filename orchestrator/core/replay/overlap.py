"""Compare a database's newest writes with the entries of a WAL that should have made them.

Ids, terms and indexes can all repeat after a restore, so only the writes tell two histories apart.
"""

from collections import deque
from collections.abc import Iterable, Iterator
from itertools import chain, islice

from orchestrator.etcd.history import KeyVersion, decode_version
from orchestrator.etcd.requests import (
    AlarmChange,
    DeleteRange,
    LeaseRevoke,
    Operation,
    Put,
    Request,
    Txn,
    UnsupportedError,
    decode_request,
    decode_usual_write,
)
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.etcd.state_machine import StateMachine
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry, WalReader

_MAX_ENTRIES = 200
_MAX_BYTES = 4 << 20
_MAX_WRITES = 256
"""The most writes of one request that are compared. By default, etcd allows 128 in each branch of a transaction."""
_LAST_PUTS = 5
"""How many of a WAL's last puts are looked for in a database. Any one may have failed."""


class RecentEntries:
    """The last consecutive entries that were read from a WAL."""

    def __init__(self) -> None:
        self.entries: deque[RaftEntry] = deque()
        self._size_bytes = 0

    def add(self, entry: RaftEntry) -> None:
        if self.entries and entry.raft_index != self.entries[-1].raft_index + 1:
            self.entries.clear()
            self._size_bytes = 0
        self.entries.append(entry)
        self._size_bytes += len(entry.data)
        while len(self.entries) > _MAX_ENTRIES or self._size_bytes > _MAX_BYTES:
            self._size_bytes -= len(self.entries.popleft().data)

    def can_lead_to(self, base: ParsedSnapshot, machine: StateMachine) -> bool:
        """Return False if these entries cannot be the last ones of the base, whose state ``machine`` has.

        Going backwards, each entry has either made the newest revision that is still unexplained, or had no effect.
        The WAL does not say which, so both are followed. The comparison ends where any write may have been refused.
        """
        facts = base.facts
        if not self.entries or self.entries[-1].raft_index != facts.consistent_index:
            return True
        if facts.alarms or facts.auth_enabled:
            return True
        versions = _version_by_revision(base)
        revisions = {facts.revision}
        for entry in reversed(self.entries):
            try:
                request = decode_request(entry.data) if entry.kind == NORMAL else None
            except UnsupportedError:
                return True
            writes = _writes(request)
            if isinstance(request, AlarmChange) or len(writes) > _MAX_WRITES or not revisions <= versions.keys():
                return True
            made = {
                revision
                for revision in revisions
                if any(may_have_written(write, versions[revision]) for write in writes)
            }
            if entry.raft_index < facts.consistent_index:  # etcd 3.5.0 to 3.5.2 can save the index before the write
                revisions -= _where_it_must_write(entry, request, revisions, machine)
            revisions |= {revision - 1 for revision in made}
        return bool(revisions)


def _where_it_must_write(
    entry: RaftEntry, request: Request | None, revisions: set[int], machine: StateMachine
) -> set[int]:
    """Return those of the base's revisions at which the entry would certainly have changed a key."""
    if isinstance(request, Put):
        return set() if request.lease or request.ignore_value or request.ignore_lease else set(revisions)
    if not isinstance(request, Txn) or not (usual := decode_usual_write(entry.data)):
        return set()
    write, expected = usual
    if machine.get(write.key).mod_revision != expected or (isinstance(write, Put) and write.lease):
        return set()
    if expected:
        return {revision for revision in revisions if revision >= expected}
    # A key that the base lacks may have existed at any earlier revision.
    return {machine.revision} if isinstance(write, Put) else set()


def _version_by_revision(base: ParsedSnapshot) -> dict[int, KeyVersion]:
    """Return one write of each of the newest revisions that no compaction has touched."""
    versions: dict[int, KeyVersion] = {}
    size_bytes = 0
    for version in _newest_versions(base):
        if version.mod_revision <= base.facts.compacted_revision or not version.key:  # a revision bump has no key
            break
        versions[version.mod_revision] = version
        size_bytes += len(version.key) + len(version.value)
        if len(versions) > _MAX_ENTRIES or size_bytes > _MAX_BYTES:
            break
    return versions


def has_last_puts(database: ParsedSnapshot, last_segment: memoryview) -> bool:
    """Return whether a database has any of the last puts of a WAL. Raises WalError."""
    recent = RecentEntries()
    reader = WalReader()
    for entry in chain(reader.read(last_segment, is_last=True), reader.pending):
        if entry.raft_index <= (database.facts.consistent_index or 0):  # a running member keeps writing
            recent.add(entry)
    writes = (write for entry in recent.entries for write in _writes(decode_or_none(entry)))
    puts = [write for write in writes if isinstance(write, Put)][-_LAST_PUTS:]
    return any(may_have_written(put, version) for version in _newest_versions(database) for put in puts)


def _newest_versions(database: ParsedSnapshot) -> Iterator[KeyVersion]:
    keys = database.keys
    for position in reversed(range(keys.entries)):
        yield decode_version(keys.buffer[keys.starts[position] : keys.ends[position]])


def _writes(request: Request | None) -> list[Put | DeleteRange]:
    if isinstance(request, LeaseRevoke):
        return [DeleteRange(b"", b"\0")]  # a lease can have any key
    if isinstance(request, Txn | Put | DeleteRange):
        return list(islice(possible_writes(request), _MAX_WRITES + 1))
    return []


def decode_or_none(entry: RaftEntry) -> Request | None:
    try:
        return decode_request(entry.data) if entry.kind == NORMAL else None
    except UnsupportedError:
        return None


def possible_writes(operation: Operation) -> Iterable[Put | DeleteRange]:
    if isinstance(operation, Txn):
        return chain.from_iterable(map(possible_writes, (*operation.success, *operation.failure)))
    return (operation,) if isinstance(operation, Put | DeleteRange) else ()


def may_have_written(write: Put | DeleteRange, version: KeyVersion) -> bool:
    if isinstance(write, Put):
        return (
            bool(version.version) and write.key == version.key and (write.ignore_value or write.value == version.value)
        )
    is_in_range = write.key <= version.key and (write.range_end == b"\0" or version.key < write.range_end)
    return not version.version and (write.key == version.key or is_in_range)
