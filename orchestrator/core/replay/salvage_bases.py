"""What is left on the masters' disks: databases, which can be the base of a replay, and WALs."""

import json
import posixpath
from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass
from itertools import takewhile
from typing import override

from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.replay.reading import ForeignWalError, GapError, UnreplayableEntryError
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalSource
from orchestrator.core.text import to_int
from orchestrator.etcd import wal, wire
from orchestrator.etcd.bbolt_writer import Pair
from orchestrator.etcd.ids import hex_id
from orchestrator.etcd.versions import minor_version
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import CONF_CHANGE, RaftEntry, WalOwner, WalReader

_MAX_DATABASES = 100
_EMPTY_BUCKETS = (b"alarm", b"auth", b"authRoles", b"authUsers", b"key", b"lease", b"members_removed")


@dataclass(frozen=True, slots=True)
class StoredDatabase:
    """A database file on a master. ``written_s`` is in seconds since 1970."""

    host: str
    path: str
    written_s: int
    size_bytes: int

    @override
    def __str__(self) -> str:
        return f"{self.host}:{self.path}"

    @property
    def member_path(self) -> str:
        return posixpath.dirname(posixpath.dirname(self.path))

    @property
    def is_kept_by_run(self) -> bool:
        return ".kr-" in self.path

    def own_wal(self, sources: Iterable[WalSource]) -> WalSource | None:
        return next((source for source in sources if str(source) == f"{self.host}:{self.member_path}/wal"), None)


def parse_databases(host: str, text: str) -> list[StoredDatabase]:
    """Parse the databases in the output of `observe/remains.sh`."""
    facts = parse_facts(text)
    lines = dict.fromkeys(facts.get("databases", "").splitlines())
    databases = []
    for line in lines:
        written_s, _, rest = line.partition(" ")
        size_bytes, _, path = rest.partition(" ")
        if is_host_path(path):
            databases.append(StoredDatabase(host, path, to_int(written_s), to_int(size_bytes)))
    return databases[:_MAX_DATABASES]


def founding_entries(first_segment: memoryview) -> Sequence[RaftEntry]:
    """Return the entries that add the first members, if the WAL begins with an empty cluster. Raises WalError.

    A restore writes the same entries, but their database is not empty. It follows them with the record of a Raft
    snapshot in term 1, a term that a running cluster leaves at its first election (etcdutl/snapshot/v3_snapshot.go).
    """
    entries = WalReader().read(first_segment, is_last=True)
    founding = list(takewhile(lambda entry: entry.kind == CONF_CHANGE and entry.term == 1, entries))
    try:
        is_restored = any(
            kind == wal.SNAPSHOT and wire.integer(data, 2) == 1
            for kind, _, data, _ in wal.read_records(first_segment, 0)
        )
    except wire.WireError as error:
        raise WalError(f"a record is malformed: {error}") from error
    return founding if founding and founding[0].raft_index == 1 and not is_restored else ()


def empty_database(founding: Sequence[RaftEntry], etcd_version: str) -> dict[bytes, Iterable[Pair]]:
    """Return the buckets of a database that has applied only the founding entries. Raises WalError."""
    try:
        contexts = [dict(wire.fields(memoryview(entry.data))).get(4) for entry in founding]  # raftpb.ConfChange.Context
        texts = [context.tobytes() for context in contexts if isinstance(context, memoryview)]
        members = {hex_id(json.loads(text)["id"]).encode(): text for text in texts}
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise WalError("its first entries do not list any members") from error
    minor = minor_version(etcd_version)
    return {
        **dict.fromkeys(_EMPTY_BUCKETS, ()),
        b"cluster": [(b"clusterVersion", b"%d.%d.0" % minor)] if minor else (),
        b"members": sorted(members.items()),
        b"meta": [(b"consistent_index", len(founding).to_bytes(8, "big")), (b"term", (1).to_bytes(8, "big"))],
    }


class SalvageReplay(Replay):
    """A replay that also applies the last entries of the most advanced WAL, as the only survivor's etcd would.

    Those entries may have been acknowledged, although no surviving WAL marks them as committed.

    Attributes:
        mismatches: The reasons for which WALs were found to be from another history than the base.
        has_unknown_entry: Whether the replay has stopped at an entry that only a real etcd can apply.
    """

    mismatches: frozenset[str] = frozenset()
    has_unknown_entry = False

    @override
    def is_quorum(self, members: Set[str]) -> bool:
        return bool(members)

    @override
    def feed(self, entry: RaftEntry, owner: WalOwner) -> None:
        try:
            super().feed(entry, owner)
        except UnreplayableEntryError:
            self.has_unknown_entry = not self.is_contradicted
            raise
        except ForeignWalError as error:
            if not isinstance(error, GapError):
                self.mismatches |= {str(error)}
            raise
