"""The result of a rehearsal, in which a temporary etcd restores a snapshot and serves it."""

from __future__ import annotations

import re
from dataclasses import dataclass

from orchestrator.core.rehearsal.api import ApiRehearsal
from orchestrator.core.rehearsal.rebuild import RebuildTrial
from orchestrator.core.timeouts import RESTART_S
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts

WAL_RESERVE_BYTES = 256 << 20
"""The disk space to allow for the WAL: etcd reserves 64 MB for each of its first files."""
_BASE_TIMEOUT_S, _BYTES_PER_S = 60.0, 10 << 20


def restore_timeout_s(size_bytes: int) -> float:
    """Return how long etcd may take to restore a snapshot of this size. The same limit applies to etcd's start."""
    return _BASE_TIMEOUT_S + size_bytes / _BYTES_PER_S


@dataclass(frozen=True, slots=True)
class Rehearsal:
    """The outcome and the timings of a rehearsal.

    Attributes:
        snapshot: The values that were computed from the snapshot file.
        served_hash: The HashKV that the restored etcd reported.
        start_s: How long etcd then took to respond.
        api: The result of the API server check, or None if no API server was started.
        host: The host on which the rehearsal ran. It is empty for this laptop.
        rebuild: The checks of the backup's secrets archive, or None if it has none.
    """

    snapshot: SnapshotFacts
    served_hash: HashKv
    etcd_version: str
    restore_s: float
    start_s: float
    api: ApiRehearsal | None = None
    host: str = ""
    rebuild: RebuildTrial | None = None

    @property
    def is_served(self) -> bool:
        """Whether etcd serves exactly the content of the snapshot file."""
        return (self.served_hash.revision, self.served_hash.hash_kv) == (self.snapshot.revision, self.snapshot.hash_kv)

    @property
    def manual_outage_s(self) -> float:
        """The estimated outage of a real restore with etcd's own tool, on masters as fast as this machine.

        With this strategy, called manual, the data is restored before the outage. The members then start one by one.
        """
        return RESTART_S + max(1, len(self.snapshot.members)) * self.start_s

    @property
    def aided_outage_s(self) -> float:
        """The estimated outage of a real restore in which the distribution's agent restores all masters at once.

        With this strategy, called aided, three things happen during the outage: the old data is copied, the snapshot is
        handed to the agent, and the agent restores it. Each of these takes about as long as the rehearsed restore.
        """
        return RESTART_S + 3 * self.restore_s + self.start_s

    @property
    def is_good(self) -> bool:
        return self.is_served and not (self.api and self.api.faults)

    @property
    def fails_rebuild(self) -> bool:
        return self.rebuild is not None and self.rebuild.is_possible is False


_TIMINGS_LINE = re.compile(
    r"([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+) ([0-9]{1,12}\.[0-9]+) ([0-9][0-9A-Za-z.+-]{0,40})"
)


def read_rehearsal(snapshot: SnapshotFacts, host: str, output: str) -> Rehearsal:
    """Parse the output of ``rehearse/serve.sh`` on a host. Raises ResponseError."""
    # Only the last two lines count; earlier lines are warnings. The empty string ensures that there are two.
    lines = ["", *output.strip().split("\n")]
    timings_line, response = lines[-2:]
    match = _TIMINGS_LINE.fullmatch(timings_line)
    if not match:
        raise ResponseError(f"the host's output ends with {response[:80]!r}")
    began_s, restored_s, served_s = (float(text) for text in match.groups()[:3])
    return Rehearsal(
        snapshot, parse_hash_kv(response), match[4], restored_s - began_s, served_s - restored_s, host=host
    )
