"""Rank the members by how up to date their WAL is, and prepare a temporary etcd to open a member's data."""

import hashlib
from base64 import b64encode
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import decompress_output
from orchestrator.core.model.call import Script
from orchestrator.core.text import format_utc
from orchestrator.errors import RefusedError
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.wal import WalEnd, WalError, commit_frame, read_wal_end, restart_frames

_MAX_NAME_BYTES = 255
MAX_WAL_FILE_BYTES = 72 << 20
"""The largest expected WAL file: etcd starts a new file after 64 MB, and an entry has a few MB at most."""


@dataclass(frozen=True, slots=True)
class SalvageCandidate:
    """A master with member data from which a snapshot could be salvaged.

    Attributes:
        wal_file: The name of the last file of the member's WAL.
        end: The position of the last entry in that file.
        written_s: When the data was last written, in seconds since 1970, or 0 if that is unknown.
        sha256: The sha256 of the WAL file as it was read.
        starts_empty: Whether etcd is to replay the whole WAL onto an empty database, instead of the member's own.
    """

    host: str
    wal_file: str
    end: WalEnd
    written_s: int = 0
    sha256: str = ""
    starts_empty: bool = False

    @property
    def description(self) -> str:
        written = f", written {format_utc(self.written_s)}" if self.written_s else ""
        return f"term {self.end.term}, index {self.end.index}{written}"


def wal_end_query(etcd: EtcdConfig) -> Script:
    """Return the query that reads the last file of a member's WAL."""
    values = {"wal": etcd.wal_dir or f"{etcd.member_path}/wal"}
    return Script(file="observe/log_end.sh", values=values, timeout_s=timeouts.KEY_PAGE_S)


def read_candidate(facts: HostFacts, stdout: bytes) -> SalvageCandidate:
    """Parse the output of `observe/log_end.sh`. Raises WalError."""
    name = stdout[:_MAX_NAME_BYTES].partition(b"\n")[0]
    wal_file = name.decode("ascii", "replace")
    digest = hashlib.sha256()

    def hashed_chunks() -> Iterator[bytes]:
        for chunk in decompress_output(memoryview(stdout)[len(name) + 1 :], 2 * MAX_WAL_FILE_BYTES):
            digest.update(chunk)
            yield chunk

    try:
        end = read_wal_end(wal_file, hashed_chunks())
    except ResponseError as error:
        raise WalError(f"its WAL was not received completely: {error}") from error
    if end.is_damaged:
        raise WalError(
            f"{wal_file} is damaged at byte {end.offset}, after index {end.index}; it may have had newer writes"
        )
    return SalvageCandidate(facts.host, wal_file, end, facts.volume.data_written_s, digest.hexdigest())


def require_one_cluster(cluster_by_host: Mapping[str, str]) -> None:
    """Raise RefusedError if the masters' WALs have different cluster ids."""
    hosts_by_cluster: dict[str, list[str]] = {}
    for host, cluster_id in sorted(cluster_by_host.items()):
        hosts_by_cluster.setdefault(cluster_id, []).append(host)
    if len(hosts_by_cluster) > 1:
        clusters = "; ".join(
            f"{', '.join(hosts)}: cluster {cluster_id}" for cluster_id, hosts in hosts_by_cluster.items()
        )
        raise RefusedError(f"the masters hold data of different clusters ({clusters}): choose a master with --from")


def rank_candidates(candidates: Sequence[SalvageCandidate]) -> tuple[SalvageCandidate, ...]:
    """Sort the candidates as Raft would elect them: by the term of the last entry, then by its index, highest first.

    The first candidate's WAL has every write that reached a quorum ("In Search of an Understandable Consensus
    Algorithm", 5.4.1). This holds only within one cluster. Raises RefusedError if the masters have data of different
    clusters.
    """
    require_one_cluster({candidate.host: candidate.end.cluster_id for candidate in candidates})
    return tuple(sorted(candidates, key=lambda candidate: (candidate.end.term, candidate.end.index), reverse=True))


def salvage_values(candidate: SalvageCandidate, etcd: EtcdConfig, binary: str) -> Mapping[str, str]:
    """Return the named values for the script `backup/salvage.sh`. ``binary`` is the etcd executable that it runs."""
    frames = restart_frames(candidate.end) if candidate.starts_empty else commit_frame(candidate.end)
    return {
        "program": binary,
        "name": etcd.member,
        "member": etcd.member_path,
        "wal": etcd.wal_dir,
        "owner": candidate.end.member_id,
        "empty": "yes" * candidate.starts_empty,
        "log": candidate.wal_file,
        "sha256": candidate.sha256,
        "quota": str(etcd.quota_bytes),
        "offset": str(candidate.end.offset),
        "record": b64encode(frames).decode(),
        "seconds": str(timeouts.COPY_S),
    }
