"""The snapshot and the WAL of a large cluster, as copies of one team's recorded objects and writes."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from harness import wal as wal_support
from harness.wal import BASE_INDEX, CLUSTER, TERM, kubernetes_write, stored_lease
from orchestrator.adapters.replay.files import write_snapshot
from orchestrator.etcd import wal, wire
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry

TEAM = "t00000"
"""The recorded namespace. The copies' names have the same length, so that the protobuf stays valid."""
_SEGMENT_BYTES = 64_000_000
_PAGE_BYTES = 4096
_NODES = 20
_PAUSE_S = 60
_UID = re.compile(rb"[0-9a-f]{8}(?=(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})")

Write = tuple[bytes, bytes | None]
"""A key and its new value, or None for a deletion."""


@dataclass(frozen=True, slots=True)
class Recording:
    """The objects outside the team's namespace, the team's objects, and the writes of its working day."""

    shared: dict[bytes, bytes]
    objects: dict[bytes, bytes]
    day: Sequence[Write]
    time_s: float

    def objects_of(self, team: int) -> dict[bytes, bytes]:
        return {_renamed(key, team): _renamed(value, team) for key, value in self.objects.items()}

    def day_of(self, team: int) -> Iterator[Write]:
        for key, value in self.day:
            yield _renamed(key, team), value and _renamed(value, team)


def team_name(team: int) -> str:
    return f"t{team:05}"


def _renamed(data: bytes, team: int) -> bytes:
    data = data.replace(TEAM.encode(), team_name(team).encode())
    return _UID.sub(b"%08x" % team, data)


@dataclass(frozen=True, slots=True)
class Files:
    """The generated files.

    Attributes:
        revision: Is reached only if every write in ``wal`` succeeds.
        deletion_revision: The last deletion of a ConfigMap.
    """

    snapshot: Path
    wal: Path
    keys: int
    requests: Sequence[bytes]
    revision: int
    deletion_revision: int


def generate(directory: Path, recording: Recording, teams: int) -> Files:
    """Write a snapshot of this many teams, and a WAL in which every second team has its working day."""
    objects = dict(recording.shared)
    for team in range(teams):
        objects |= recording.objects_of(team)
    directory.mkdir()
    snapshot = directory / "base.db"
    buckets = wal_support.base_buckets(objects.items(), cluster=[(b"clusterVersion", b"3.5.0")])
    write_snapshot(snapshot, buckets, _PAGE_BYTES, transaction=5)

    mod_revisions = {key: revision for revision, key in enumerate(objects, 2)}
    revision = len(objects) + 1
    deletion_revision = 0
    requests = []
    for key, value in _later_writes(recording, teams):
        revision += 1
        header = wire.encode((100, wire.encode((1, 1 << 62 | revision))))  # with the request's id
        requests.append(kubernetes_write(key, value, mod_revisions.pop(key, 0)) + header)
        if value is not None:
            mod_revisions[key] = revision
        elif key.startswith(b"/registry/configmaps/"):
            deletion_revision = revision
    _write_wal(directory / "wal", requests)
    return Files(snapshot, directory / "wal", len(objects), requests, revision, deletion_revision)


def _later_writes(recording: Recording, teams: int) -> Iterator[Write]:
    """Yield one team's day after another. The renewals around them give each write its time and its revision."""
    yield from _renewals(recording.time_s - (teams + 1) * _PAUSE_S)
    for team in range(0, teams, 2):
        time_s = recording.time_s - (teams - team) * _PAUSE_S
        yield from _renewals(time_s)
        yield from recording.day_of(team)
        yield from _renewals(time_s + 1)
    yield from _renewals(recording.time_s)


def _renewals(time_s: float) -> Iterator[Write]:
    yield b"/registry/leases/kube-system/kube-scheduler", stored_lease(b"kube-scheduler", time_s)
    for node in range(_NODES):
        name = b"worker-%03d" % node
        yield b"/registry/leases/kube-node-lease/" + name, stored_lease(name, time_s)


def _write_wal(directory: Path, requests: Sequence[bytes]) -> None:
    directory.mkdir()
    entries = [RaftEntry(index, TERM, NORMAL, request) for index, request in enumerate(requests, BASE_INDEX + 1)]
    crc = 0
    for sequence, segment in enumerate(_segments(entries)):
        records = [(wal.CRC, b""), (wal.METADATA, wire.encode((1, 1), (2, CLUSTER)))]
        for entry in segment:
            records += wal_support.committed([entry])
        with (directory / wal_support.segment_name(sequence, segment[0].raft_index)).open("wb") as file:
            for kind, data in records:
                frame, crc = wal.encode_frame(kind, data, crc)
                file.write(frame)


def _segments(entries: Iterable[RaftEntry]) -> Iterator[list[RaftEntry]]:
    segment: list[RaftEntry] = []
    size_bytes = 0
    for entry in entries:
        if size_bytes >= _SEGMENT_BYTES:
            yield segment
            segment = []
            size_bytes = 0
        segment.append(entry)
        size_bytes += len(entry.data)
    yield segment
