"""Apply the entries of a WAL to a snapshot, and check that they belong to it.

A replay runs past the point (see `core.replay.stopping`), or to the first entry that it cannot apply exactly. The
state at the point is then read from the replay's history. This way, later entries help to verify it.
"""

from collections.abc import Callable, Iterable, Iterator, Set
from dataclasses import dataclass, field

from orchestrator.core.replay.overlap import RecentEntries, decode_or_none, may_have_written, possible_writes
from orchestrator.core.replay.reading import ForeignWalError, UnreplayableEntryError, require_no_gap
from orchestrator.core.replay.timeline import CLOCK_KEYS, RevisionClock
from orchestrator.etcd import keyspace, wire
from orchestrator.etcd.history import NO_POSITION, KeyVersion, ScratchFile, decode_version, split_entry
from orchestrator.etcd.ids import hex_id
from orchestrator.etcd.requests import (
    CompareOperator,
    CompareTarget,
    DeleteRange,
    LeaseGrant,
    LeaseRevoke,
    Maintenance,
    Put,
    Request,
    Txn,
    UnsupportedError,
    decode_request,
    decode_sender,
    decode_usual_write,
)
from orchestrator.etcd.snapshot import ParsedSnapshot, read_learners
from orchestrator.etcd.state_machine import StateMachine
from orchestrator.etcd.wal_reader import CONF_CHANGE, NORMAL, RaftEntry, WalOwner
from orchestrator.kubernetes.fields import CBOR_PREFIX, ENCRYPTED_PREFIX, PROTOBUF_PREFIX

_KUBERNETES_VALUES = (PROTOBUF_PREFIX, ENCRYPTED_PREFIX, CBOR_PREFIX, b'{"apiVersion"', b'{"kind"')
_EXPECTS_REVISION = (b"", CompareTarget.MOD, CompareOperator.EQUAL)
_ADD_VOTER, _REMOVE_MEMBER, _ADD_LEARNER = 0, 1, 3  # raftpb.ConfChangeType
_MAX_FAILED_PUTS = 20
"""At most this many consecutive conditional puts are assumed to fail. See ``Replay._check_overlap``."""
_MAX_SEARCHED_ENTRIES = 1000
"""How many entries before the snapshot are searched for an update that expects a revision after it."""
_MAX_STALE_REVISIONS = 100
"""How many older revisions of a key are searched for the one that a failed update expected."""


@dataclass(slots=True)
class _OverlapEvidence:
    """Evidence of whether a WAL has the same history as the state, from the entries that the state already contains.

    Attributes:
        has_last_put: Whether an entry contains the snapshot's newest write.
        puts: The number of puts that were seen. A put that cannot fail counts as more than ``_MAX_FAILED_PUTS``.
        has_later_update: Whether an entry expects a revision that is newer than the snapshot.
        is_checked: Whether the WAL has passed ``Replay._check_overlap``.
    """

    has_last_put: bool = False
    puts: int = 0
    has_later_update: bool = False
    entries: int = 0
    is_checked: bool = False
    recent: RecentEntries = field(default_factory=RecentEntries)


@dataclass(slots=True)
class Replay:
    """A snapshot, and the entries that have been applied to it so far.

    Attributes:
        on_request: Receives each applied entry that contains a request.
        last_entry: The last entry that was applied; None before the first.
        cluster_id: The cluster whose WAL was applied; empty before the first entry.
        side_effects: The accepted requests other than writes of keys, each with its Raft index.
        updates_checked: The number of Kubernetes updates that expected exactly the revision that the replay computed.
        terms: The (first Raft index, term) of each term.
        confirmed_revision: The highest revision that such an update has expected, or else that of the snapshot.
        is_contradicted: Whether an update has expected a revision that its key never had in the replay.
    """

    base: ParsedSnapshot
    scratch: ScratchFile
    on_request: Callable[[RaftEntry], object] | None = None
    machine: StateMachine = field(init=False)
    clock: RevisionClock = field(default_factory=RevisionClock)
    last_entry: RaftEntry | None = None
    cluster_id: str = ""
    voters: set[str] = field(init=False)
    side_effects: list[tuple[int, Request]] = field(default_factory=list)
    updates_checked: int = 0
    terms: list[tuple[int, int]] = field(default_factory=list)
    confirmed_revision: int = field(init=False)
    is_contradicted: bool = False
    _members: set[str] = field(init=False)
    _newest_in_base: KeyVersion | None = field(init=False)
    _root_users: set[bytes] = field(init=False)
    _auth_revision: int = field(init=False)
    _overlap: _OverlapEvidence = field(default_factory=_OverlapEvidence)

    def __post_init__(self) -> None:
        self.machine = StateMachine(self.base, self.scratch)
        self.confirmed_revision = self.base.facts.revision
        database, keys, history = self.base.database, self.base.keys, self.machine.history
        current_members = {member.id for member in self.base.facts.members}
        self.voters = current_members - read_learners(database)
        self._members = current_members | {
            bytes(key).decode("ascii", "replace") for key, _ in database.entries(b"members_removed")
        }
        self._newest_in_base = history.version_at(keys.entries - 1) if keys.entries else None
        # An authpb.User has its roles in field 3.
        self._root_users = {
            bytes(name)
            for name, user in database.entries(b"authUsers")
            if (3, memoryview(b"root")) in wire.fields(user)
        }
        auth = {bytes(key): bytes(value) for key, value in database.entries(b"auth")}
        self._auth_revision = int.from_bytes(auth.get(b"authRevision", b""), "big")
        for entry in history.entries_at(keys.live_ordinals()):
            if CLOCK_KEYS in keyspace.user_key(split_entry(entry)[1]):
                lease = decode_version(entry)
                self.clock.add(lease.key, lease.value, lease.mod_revision)

    @property
    def base_index(self) -> int:
        """The index of the last entry that the snapshot contains."""
        return self.base.facts.consistent_index or 0

    @property
    def index(self) -> int:
        """The index of the last entry that the state contains."""
        return self.last_entry.raft_index if self.last_entry else self.base_index

    @property
    def last_exact_revision(self) -> int:
        """The last revision that can be trusted. After a contradiction, the error may lie before its discovery."""
        return self.confirmed_revision if self.is_contradicted else self.machine.revision

    @property
    def has_advanced(self) -> bool:
        """Whether the state differs from the base, which may lack even the entry at its own index."""
        has_new_revision = self.machine.revision > self.base.facts.revision
        return self.index > self.base_index or has_new_revision or bool(self.side_effects)

    def accepts(self, owner: WalOwner, first_entries: Iterable[RaftEntry] = ()) -> bool:
        """Return whether a WAL's owner is or was a member of this cluster.

        A member that joined after the snapshot counts too, if the WAL's own ``first_entries`` add it.
        """
        added = (
            _changed_member(entry)[1]
            for entry in first_entries
            if entry.kind == CONF_CHANGE and entry.raft_index > self.base_index
        )
        return self.cluster_id in ("", owner.cluster_id) and (
            owner.member_id in self._members or owner.member_id in added
        )

    def is_quorum(self, members: Set[str]) -> bool:
        """Return whether these members include a majority of the voters. Learners and removed members do not count."""
        return len(self.voters & members) > len(self.voters) // 2

    def start_wal(self) -> None:
        """Prepare for the entries of another WAL, which may overlap with those that were applied."""
        self._overlap = _OverlapEvidence()

    def feed(self, entry: RaftEntry, owner: WalOwner) -> None:
        """Apply the next entry of a WAL, or compare the entry with the state if it has been applied already.

        Raises ``ForeignWalError`` or ``UnreplayableEntryError``, and then leaves the state as it was after the previous
        entry.
        """
        index = self.index
        if entry.raft_index <= index:
            self._observe_overlap(entry)
            if entry.raft_index < index:
                return
        require_no_gap(index, entry)
        is_applied = entry.raft_index == index and (self.last_entry is not None or self._may_be_applied_in_base(entry))
        if not self._overlap.is_checked:
            self._check_overlap(entry)
            self.cluster_id = owner.cluster_id
        try:
            if not is_applied:
                self._apply(entry)
        except (UnsupportedError, wire.WireError) as error:
            raise UnreplayableEntryError(
                f"entry {entry.raft_index} cannot be replayed exactly: it is {error}"
            ) from error
        if not self.terms or self.terms[-1][1] != entry.term:
            self.terms.append((entry.raft_index, entry.term))
        self.last_entry = entry

    def _change_membership(self, entry: RaftEntry) -> None:
        kind, member = _changed_member(entry)
        self._members.add(member)
        if kind == _ADD_VOTER:
            self.voters.add(member)
        elif kind in (_REMOVE_MEMBER, _ADD_LEARNER):
            self.voters.discard(member)

    def _observe_overlap(self, entry: RaftEntry) -> None:
        last, overlap = self._newest_in_base, self._overlap
        overlap.entries += 1
        if not self.last_entry:
            overlap.recent.add(entry)
        if not self.last_entry and overlap.entries <= _MAX_SEARCHED_ENTRIES:
            overlap.has_later_update |= self._expects_revision_after_base(decode_or_none(entry))
        if self.last_entry or overlap.has_last_put or not last or not last.version or entry.kind != NORMAL:
            return
        overlap.has_last_put = last.key in entry.data and last.value in entry.data
        if overlap.puts <= _MAX_FAILED_PUTS and entry.raft_index < self.index:
            request = decode_or_none(entry)
            if isinstance(request, Txn):
                overlap.puts += any(isinstance(operation, Put) for operation in request.success)
            elif isinstance(request, Put):
                overlap.puts += (
                    1 if request.lease or request.ignore_value or request.ignore_lease else _MAX_FAILED_PUTS + 1
                )

    def _expects_revision_after_base(self, request: Request | None) -> bool:
        """Return whether this is a Kubernetes update that expects a revision newer than the snapshot.

        Such an update cannot be among the entries that led to the snapshot.
        """
        return isinstance(request, Txn) and _expected_revision(request)[1] > self.base.facts.revision

    def _check_overlap(self, entry: RaftEntry) -> None:
        """Check that a WAL is from the same history as the state. Raises ``ForeignWalError``.

        A restore with the old cluster token repeats the old ids and counts its entries from 1 again. So the WAL must
        also agree with the state at the last entry that both have, and must contain the snapshot's newest writes.
        """
        facts, overlap, last = self.base.facts, self._overlap, self._newest_in_base
        term = self.last_entry.term if self.last_entry else facts.term
        if entry.raft_index == self.index:
            is_different = entry != self.last_entry if self.last_entry else bool(term) and entry.term != term
        else:
            is_different = entry.term < (term or 0)
        expects_last_put = last and last.version and last.mod_revision == facts.revision and not facts.alarms
        lacks_last_put = expects_last_put and overlap.puts > _MAX_FAILED_PUTS and not overlap.has_last_put
        has_other_writes = not overlap.recent.can_lead_to(self.base, self.machine)
        if is_different or lacks_last_put or overlap.has_later_update or has_other_writes:
            raise ForeignWalError("it is from before or after a restore: its entries do not lead to the snapshot")
        overlap.is_checked = True

    def _may_be_applied_in_base(self, entry: RaftEntry) -> bool:
        """Return whether the snapshot's newest revision may come from the entry at the snapshot's own index.

        etcd 3.5.0 to 3.5.2 can save the consistent index just before applying the entry at that index. If the entry
        cannot have written the newest revision, applying it is safe: either the snapshot lacks the entry, or the entry
        had no effect and will have none again.
        """
        request, last = decode_or_none(entry), self._newest_in_base
        if not last or not isinstance(request, Txn | Put | DeleteRange):
            return not isinstance(request, Txn | Put | DeleteRange | LeaseGrant | LeaseRevoke)
        return any(may_have_written(write, last) for write in possible_writes(request))

    def _apply(self, entry: RaftEntry) -> None:
        if entry.kind == CONF_CHANGE:
            self._change_membership(entry)
            return
        if self._apply_usual_write(entry):
            return
        request = decode_request(entry.data)
        if request is None:
            return
        if self.base.facts.auth_enabled and isinstance(request, Txn | Put | DeleteRange | LeaseRevoke):
            user, auth_revision = decode_sender(entry.data)
            if user not in self._root_users or auth_revision < self._auth_revision:
                raise UnsupportedError("a request with an outdated auth token, or by a user without the role root")
        if isinstance(request, Txn):
            self._check_expected_revision(request, entry.raft_index)
        changes = self.machine.apply(request, entry.raft_index)
        if self.on_request:
            self.on_request(entry)
        if changes is not None and isinstance(request, Maintenance):
            self.side_effects.append((entry.raft_index, request))
        for change in changes or ():
            self.clock.add(change.key, change.value, change.mod_revision)

    def _apply_usual_write(self, entry: RaftEntry) -> bool:
        """Apply a successful write by Kubernetes, faster than ``_apply`` can. Return False for any other entry."""
        if self.base.facts.auth_enabled or not (usual := decode_usual_write(entry.data)):
            return False
        write, expected = usual
        if not self.machine.apply_if_current(write, expected, entry.raft_index):
            return False
        if self.on_request:
            self.on_request(entry)
        if isinstance(write, Put):
            if expected and write.value.startswith(_KUBERNETES_VALUES):
                self._confirm(expected)
            self.clock.add(write.key, write.value, self.machine.revision)
        return True

    def _confirm(self, revision: int) -> None:
        self.updates_checked += 1
        self.confirmed_revision = max(self.confirmed_revision, revision)

    def _check_expected_revision(self, txn: Txn, index: int) -> None:
        """Raise ``UnreplayableEntryError`` if a Kubernetes update expects a revision that its key never had.

        The API server read the expected revision from the real cluster. If the replay has one write too few or too
        many, nearly all later updates fail this check.
        """
        key, expected = _expected_revision(txn)
        if not expected:
            return
        state = self.machine.get(key)
        if expected == state.mod_revision:
            self._confirm(expected)
        elif expected > self.machine.revision or (
            state.version and self._key_never_had_revision(state.position, expected)
        ):
            self.is_contradicted = True
            raise UnreplayableEntryError(
                f"entry {index} updates {key.decode('utf-8', 'replace')} from revision {expected}, which that key "
                "never had in the replay: the snapshot is from another history, or from a member that had diverged"
            )

    def _key_never_had_revision(self, position: int, revision: int) -> bool:
        """Return whether the known revisions of a key, from ``position`` backwards, skip this revision."""
        history = self.machine.history
        for _ in range(_MAX_STALE_REVISIONS):
            if (had := history.version_at(position).mod_revision) <= revision:
                return had < revision
            if (position := history.previous(position)) == NO_POSITION:
                break
        return False

    def versions(self, is_wanted: Callable[[bytes], bool]) -> Iterator[KeyVersion]:
        """Yield every known revision of the wanted keys, oldest first."""
        for entry in self.machine.history.entries_between(0, self.machine.revision):
            if is_wanted(keyspace.user_key(split_entry(entry)[1])):
                yield decode_version(entry)


def _expected_revision(txn: Txn) -> tuple[bytes, int]:
    """Return the key that a Kubernetes update writes, and the revision that it expects; 0 for any other request."""
    if len(txn.conditions) == len(txn.success) == 1:
        (key, range_end, target, operator, expected), put = txn.conditions[0], txn.success[0]
        is_update = (range_end, target, operator) == _EXPECTS_REVISION
        if is_update and isinstance(put, Put) and put.value.startswith(_KUBERNETES_VALUES):
            return key, int(expected)
    return b"", 0


def _changed_member(entry: RaftEntry) -> tuple[int, str]:
    """Return the type of a change of membership, and the member's id. Raises ``WireError``."""
    change = memoryview(entry.data)
    return wire.integer(change, 2), hex_id(wire.integer(change, 3) % (1 << 64))
