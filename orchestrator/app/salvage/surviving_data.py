"""List the databases and WALs that are left on the masters."""

import asyncio
import posixpath
from collections.abc import Mapping
from dataclasses import dataclass, field, replace

from orchestrator.app.replay.locations import wal_locations
from orchestrator.app.replay.wal import warn_of_untrusted
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.app.sources.remote_snapshot import SnapshotJobError
from orchestrator.core.backups.locations import HostLocation, NewestInDirectory
from orchestrator.core.backups.salvage import (
    MAX_WAL_FILE_BYTES,
    SalvageCandidate,
    rank_candidates,
    read_candidate,
    require_one_cluster,
    wal_end_query,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.model.call import Script
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.replay.salvage_bases import StoredDatabase, parse_databases
from orchestrator.core.replay.sources import MAX_LISTING_BYTES, WalPlace, WalSource, is_within, parse_wal_listing
from orchestrator.core.text import to_int
from orchestrator.errors import UsageError
from orchestrator.etcd.wal import WalError

_MAX_WAL_READS = 3


@dataclass(slots=True)
class SurvivingData:
    """The databases and WALs found on the masters.

    Attributes:
        masters: The masters whose data counts.
        candidates: The members whose own WAL has an intact end, starting with the most advanced.
        databases: In the order of those members, and then starting with the newest.
        failed: For each master, why its own data cannot be salvaged.
        in_doubt: When each database or WAL that another user could have written was last written, by its address.
    """

    masters: dict[str, HostFacts] = field(default_factory=dict)
    candidates: tuple[SalvageCandidate, ...] = ()
    databases: list[StoredDatabase] = field(default_factory=list)
    wals: list[WalSource] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)
    in_doubt: dict[str, float] = field(default_factory=dict)

    def is_own(self, database: StoredDatabase) -> bool:
        etcd = self.masters[database.host].member.config
        return etcd is not None and database.path == f"{etcd.member_path}/snap/db"

    def candidate_on(self, host: str) -> SalvageCandidate | None:
        return next((candidate for candidate in self.candidates if candidate.host == host), None)


async def find_surviving_data(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], request: SalvageRequest
) -> SurvivingData:
    """List the masters' data. Raises RefusedError if the members' own WALs are of different clusters."""
    surviving_data = SurvivingData()
    for host, facts in facts_by_host.items():
        if request.only_host in ("", host) and facts.member.config:
            surviving_data.masters[host] = facts
        elif request.only_host in ("", host):
            surviving_data.failed[host] = "its etcd configuration cannot be read"
    cluster.reporter.note(f"looking for etcd's data on {', '.join(surviving_data.masters) or 'no master'}")
    membership = Membership(cluster.inventory, facts_by_host)
    await asyncio.gather(
        *(
            _list_surviving_data(cluster, membership, facts, request, surviving_data)
            for facts in surviving_data.masters.values()
        )
    )
    surviving_data.candidates = rank_candidates(sorted(surviving_data.candidates, key=lambda candidate: candidate.host))
    rank = {candidate.host: number for number, candidate in enumerate(surviving_data.candidates)}
    surviving_data.databases.sort(key=lambda database: (rank.get(database.host, len(rank)), -database.written_s))
    wanted = [source for source in surviving_data.wals if request.wants(source)]
    require_one_cluster({source.host: source.owner.cluster_id for source in wanted if source.owner})
    if wanted and request.directory:
        # The member's own WAL would be read first, and may be of a new cluster with the same ids.
        surviving_data.wals = [
            wal for wal in surviving_data.wals if wal.kind is not WalPlace.LIVE or request.wants(wal)
        ]
    paths = (
        *(database.path for database in surviving_data.databases),
        *(source.directory for source in surviving_data.wals),
    )
    if request.directory and surviving_data.masters and not any(is_within(path, request.directory) for path in paths):
        raise UsageError(f"{request.only_host}:{request.directory} has no etcd database or WAL")
    return surviving_data


async def _list_surviving_data(
    cluster: Cluster, membership: Membership, facts: HostFacts, request: SalvageRequest, surviving_data: SurvivingData
) -> None:
    host = facts.host
    etcd = facts.member.config
    assert etcd is not None
    values = {**wal_locations(cluster, host, etcd, _backup_directory(request)), "named": request.directory}
    output = await cluster.query(host, Script(file="observe/remains.sh", values=values), MAX_LISTING_BYTES)
    warn_of_untrusted(cluster, host, output.text)
    surviving_data.in_doubt |= _read_untrusted_times(host, parse_facts(output.text))
    databases = parse_databases(host, output.text)
    wals = list({source.directory: source for source in reversed(parse_wal_listing(host, output.text))}.values())
    if host in (*membership.started_anew, *membership.outsiders) and not request.only_host:
        surviving_data.failed[host] = "its etcd has started a new cluster"
        databases = [database for database in databases if not surviving_data.is_own(database)]
        wals = [source for source in wals if source.kind is not WalPlace.LIVE]
    elif not (request.directory or request.kept_by):
        own = await read_wal_end(cluster, facts)
        if isinstance(own, SalvageCandidate):
            surviving_data.candidates += (own,)
            # The listing finds no end in a new segment, but finds entries after damage that looks like a torn write.
            end = own.end.term, own.end.index
            for index, wal in enumerate(wals):
                if wal.kind is WalPlace.LIVE:
                    wals[index] = replace(wal, end=max(end, wal.end or end))
        else:
            surviving_data.failed[host] = str(own)
    if output.exit_code != 0:
        surviving_data.failed.setdefault(host, f"its data was not listed: {output.reason}")
    if surviving_data.candidate_on(host) and not any(map(surviving_data.is_own, databases)):
        surviving_data.failed.setdefault(host, f"{etcd.member_path}/snap/db is missing")
    surviving_data.databases += databases
    surviving_data.wals += wals


def _read_untrusted_times(host: str, facts: Mapping[str, str]) -> dict[str, float]:
    rows = (line.partition(" ") for line in facts.get("untrusted_times", "").splitlines())
    return {f"{host}:{path}": to_int(written_s) for written_s, _, path in rows}


def _backup_directory(request: SalvageRequest) -> str:
    """Return the directory of the named backup if that is on a master, because an archive of the WAL may be in it."""
    location = request.backup.location if request.backup else None
    if isinstance(location, NewestInDirectory) and isinstance(location.location, HostLocation):
        return location.location.path.rstrip("/")
    return posixpath.dirname(location.path) if isinstance(location, HostLocation) else ""


async def read_wal_end(cluster: Cluster, facts: HostFacts) -> SalvageCandidate | SnapshotJobError:
    """Describe a member by the last entry of its WAL. If that fails, return the error instead of raising it.

    A WAL looks damaged if etcd writes to it while it is read. So only a fault that is found twice counts.
    """
    if facts.member.config is None:
        return SnapshotJobError("its etcd configuration cannot be read")
    fault = ""
    await warn_of_sudo_log(cluster, facts.host)
    for _ in range(_MAX_WAL_READS):
        output = await cluster.query(facts.host, wal_end_query(facts.member.config), MAX_WAL_FILE_BYTES)
        if output.exit_code != 0:
            printed = output.stdout[:200].decode("utf-8", "replace").strip()
            return SnapshotJobError(output.detail or printed or str(output.failure))
        try:
            return read_candidate(facts, output.stdout)
        except WalError as error:
            if str(error) == fault:
                return SnapshotJobError(fault)
            fault = str(error)
    return SnapshotJobError("its WAL changed while it was read: etcd is still writing to it")
