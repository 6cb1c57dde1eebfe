"""The result of a rehearsal: a snapshot that an etcd has really restored and served. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass

from orchestrator.core.rehearsal.api import ApiRehearsal
from orchestrator.core.timeouts import RESTART_S
from orchestrator.etcd.members import AnswerError, HashKv, parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts

LOG_BYTES = 256 << 20
"""etcd reserves space for its log: 64 MB for each of the first files."""
_WITHIN_S, _BYTES_PER_S = 60.0, 10 << 20


def within_s(size_bytes: int) -> float:
    """How long etcd may take to restore a snapshot of that size, and again to serve it."""
    return _WITHIN_S + size_bytes / _BYTES_PER_S


@dataclass(frozen=True, slots=True)
class Rehearsal:
    """What the snapshot promises, and what etcd answered. ``restore_s`` and ``start_s`` are seconds. ``api`` is None if
    no API server was asked; ``host`` is empty if it was on this laptop."""

    snapshot: SnapshotFacts
    answer: HashKv
    etcd_version: str
    restore_s: float
    start_s: float
    api: ApiRehearsal | None = None
    host: str = ""

    @property
    def is_served(self) -> bool:
        """Whether etcd serves exactly what the file has."""
        return (self.answer.revision, self.answer.hash_kv) == (self.snapshot.revision, self.snapshot.hash_kv)

    @property
    def manual_outage_s(self) -> float:
        """An estimate for masters as fast as this machine: the data is restored before the outage, and the members
        start one after the other."""
        return RESTART_S + max(1, len(self.snapshot.members)) * self.start_s

    @property
    def aided_outage_s(self) -> float:
        """The same if an agent restores, on all masters at once. During the outage the old data is copied, the file is
        scheduled, and it is restored: each takes about as long."""
        return RESTART_S + 3 * self.restore_s + self.start_s

    @property
    def is_good(self) -> bool:
        """Whether etcd serves it, and the API server, if one was asked, reads all of it."""
        return self.is_served and not (self.api and self.api.faults)


_FIGURES = re.compile(r"([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+) ([0-9][0-9A-Za-z.+-]{0,40})")


def read_rehearsal(snapshot: SnapshotFacts, host: str, said: str) -> Rehearsal:
    """Read what ``rehearse/serve.sh`` has printed on a host. Raises AnswerError."""
    *_warnings, figures, answer = "", *said.strip().split("\n")
    found = _FIGURES.fullmatch(figures)
    if not found:
        raise AnswerError(f"the host's answer ends with {answer[:80]!r}")
    began_s, restored_s, served_s = (float(text) for text in found.groups()[:3])
    return Rehearsal(snapshot, parse_hash_kv(answer), found[4], restored_s - began_s, served_s - restored_s, host=host)
