"""The result of a rehearsal, in which a temporary etcd restores a snapshot and serves it."""

import re
from dataclasses import dataclass

from orchestrator.core.checks import blockers
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import StrategyName
from orchestrator.core.plans.outage_time import estimate_outage_s
from orchestrator.core.rehearsal.api import ApiRehearsal
from orchestrator.core.rehearsal.rebuild import RebuildTrial
from orchestrator.etcd.members import HashKv, ResponseError, parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts

WAL_RESERVE_BYTES = 256 << 20
"""The disk space to allow for the WAL: etcd reserves 64 MB for each of its first files."""
_BASE_TIMEOUT_S, _BYTES_PER_S = 60.0, 10 << 20


def restore_timeout_s(size_bytes: int) -> float:
    """Return how long etcd may take to restore a snapshot of this size. The same timeout applies to its start."""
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
        findings: What a restore's checks say about the backup.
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
    may_be_kublr: bool = True
    findings: tuple[Finding, ...] = ()

    @property
    def is_served(self) -> bool:
        """Whether etcd serves exactly the content of the snapshot file."""
        return (self.served_hash.revision, self.served_hash.hash_kv) == (self.snapshot.revision, self.snapshot.hash_kv)

    def outage_s(self, strategy: StrategyName) -> int:
        """Estimate the outage of a real restore, on masters as fast as this machine.

        Copying the old data and copying the snapshot each take about as long as the rehearsed restore. With either
        strategy, the members may have to start one by one.
        """
        members = max(1, len(self.snapshot.members))
        return estimate_outage_s(strategy, restore_s=3 * self.restore_s, start_s=members * self.start_s)

    @property
    def is_good(self) -> bool:
        if self.api and self.api.faults:
            return False
        return self.is_served and not blockers(self.findings)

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
