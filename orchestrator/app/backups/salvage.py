"""The `salvage` command: build a snapshot from the best surviving data when there is no quorum.

First, an etcd on the master with the most advanced WAL opens a copy of that master's data. Every other base that may
get further is then brought to the laptop, where the WALs are replayed onto it.
"""

from __future__ import annotations

import asyncio
import posixpath
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from orchestrator.adapters.replay.files import write_snapshot
from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.backups.salvage_search import Base, Salvaged, Search
from orchestrator.app.replay.wal import MAX_LISTING_BYTES, WalAccess, wal_locations
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot, save_snapshot
from orchestrator.app.sources.catalog import locate_snapshot
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, remote_snapshot_job, verify_download
from orchestrator.core import timeouts
from orchestrator.core.backups.catalog import describe_backup
from orchestrator.core.backups.locations import HostLocation, LatestScheduled, NewestInDirectory
from orchestrator.core.backups.salvage import (
    MAX_WAL_FILE_BYTES,
    SalvageCandidate,
    rank_candidates,
    read_candidate,
    require_one_cluster,
    salvage_values,
    wal_end_query,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.call import Script
from orchestrator.core.plans.steps import step_script
from orchestrator.core.replay.bases import BaseChoice
from orchestrator.core.replay.point import AtEnd
from orchestrator.core.replay.salvage_bases import (
    StoredDatabase,
    empty_database,
    founding_entries,
    is_within,
    parse_databases,
)
from orchestrator.core.replay.sources import SourceKind, WalSource, in_order_of_preference, parse_wal_listing
from orchestrator.core.replay.state import UNCONFIRMED_TRANSACTION
from orchestrator.core.report.backups import SalvageResult
from orchestrator.core.text import printable
from orchestrator.engine.observe import Observation
from orchestrator.errors import NextStep, OrchestratorError, RefusedError, UsageError, suggest_command, suggest_retry
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import RaftEntry

SALVAGE_STEP, DATABASE_STEP = "backup.salvage", "backup.database"
"""The names of the salvage steps on a host. Each step runs the script with the same name."""
_MAX_WAL_READS, _MAX_BACKUPS, _PAGE_BYTES = 3, 5, 4096


@dataclass(frozen=True, slots=True)
class SalvageRequest:
    """Where to write the salvaged snapshot.

    Attributes:
        backup: A backup, or a directory of them, to consider besides the scheduled ones.
        only_host: Restricts the choice to one master.
        directory: The data on that master whose history is wanted, instead of the member's own.
        etcd: A binary to upload and use there.
    """

    path: Path
    backup: SnapshotRequest | None = None
    only_host: str = ""
    directory: str = ""
    etcd: Path | None = None
    identity: Path | None = None
    allow_unhashed: bool = False

    def __post_init__(self) -> None:
        if self.path.suffix != ".db":
            raise UsageError(f"the name of the file must end in .db: {self.path}")
        if self.path.exists():
            raise UsageError(f"{self.path} already exists: choose another name")
        if self.etcd and not self.etcd.is_file():
            raise UsageError(f"--etcd {self.etcd} is not a file")
        if self.directory and not (self.only_host and is_host_path(self.directory)):
            raise UsageError(
                f"--from needs a master, or a master and an absolute path: {self.only_host}:{self.directory}"
            )


@dataclass(slots=True)
class _Remains:
    """What the masters have.

    Attributes:
        masters: The masters whose data counts.
        candidates: The members whose own WAL has an intact end, starting with the most advanced.
        failed: For each master, why etcd cannot open its data.
    """

    masters: dict[str, HostFacts] = field(default_factory=dict)
    candidates: tuple[SalvageCandidate, ...] = ()
    databases: list[StoredDatabase] = field(default_factory=list)
    wals: list[WalSource] = field(default_factory=list)
    failed: dict[str, str] = field(default_factory=dict)

    def is_own(self, database: StoredDatabase) -> bool:
        etcd = self.masters[database.host].member.config
        return etcd is not None and database.path == f"{etcd.member_path}/snap/db"


async def salvage(request: SalvageRequest, session: Session) -> SalvageResult:
    """Write a snapshot of the furthest state that can be verified.

    Raises RefusedError if the cluster has a quorum, or if it is unclear which cluster is meant. Raises
    OrchestratorError if no base is intact.
    """
    if request.only_host:
        session.inventory.master(request.only_host)  # refuses another name before the first login
    cluster = await session.cluster()
    observation, at_utc = await _observe_masters(cluster, request), cluster.clock.now_utc()
    directory = BackupDirectory(request.path.parent)
    remains = await _find_remains(cluster, observation.facts_by_host, request)
    wal = WalAccess(remains.wals, cluster.reporter, cluster, observation.facts_by_host, identity=request.identity)
    search = Search(wal, [source for source in remains.wals if _is_wanted_wal(source, request)], request.etcd)
    try:
        await _Bases(request, session, cluster, remains, search, directory.spool).try_all()
        if (best := search.best) is None:
            raise _nothing_salvaged_error(search, remains, request, observation)
        if not request.directory:
            await _refuse_if_started_empty(search, best, request, observation)
        part = best.path
        if part.parent != directory.spool.path:  # it may be the operator's own file
            part = directory.spool.part_path(request.path.stem)
            save_snapshot(ReadableSnapshot(best.path, best.reach.base), part)
        snapshot = verify_download(part)
        facts = remains.masters.get(best.base.host) or next(iter(remains.masters.values()))
        cluster_id = next((source.owner.cluster_id for source in search.wanted_wals if source.owner), "")
        metadata = describe_backup(cluster.inventory.cluster, at_utc, facts, snapshot, cluster_id)
        await directory.store(request.path.stem, part, metadata, lambda _: None)
    except SnapshotJobError as error:
        raise OrchestratorError(f"nothing salvaged: {error}") from error
    finally:
        for suffix in ("", *(f"-{host}" for host in remains.masters)):
            directory.spool.discard(f"{request.path.stem}{suffix}")
    return SalvageResult(
        str(request.path),
        metadata,
        remains.candidates,
        remains.failed,
        observation.reasons,
        best.reach.base,
        search.measure_loss(),
        best.replay,
        search.unused,
        session.shell_line(_suggest_plan(str(request.path), snapshot, observation)),
    )


@dataclass(frozen=True, slots=True)
class _Bases:
    """Fetches the bases, cheapest and most certain first, and skips those that cannot get further."""

    request: SalvageRequest
    session: Session
    cluster: Cluster
    remains: _Remains
    search: Search
    spool: Spool

    async def try_all(self) -> None:
        remains, search = self.remains, self.search
        if self.request.backup:  # a mistyped name should not cost a whole salvage
            await locate_snapshot(self.request.backup.location, self.session)
        for candidate in remains.candidates[:1]:
            await self._try_member(candidate)
        databases = sorted(remains.databases, key=lambda database: database.written_s, reverse=True)
        for database in filter(self._is_wanted, databases):
            await self._try_database(database)
        # This precedes the old databases, because it is certain to be of the WAL's history.
        for source in in_order_of_preference(search.wanted_wals):
            await self._try_empty_database(source)
        for database in databases:
            if not self._is_wanted(database):
                await self._try_database(database)
        if not search.is_complete and not await _follows_a_restore(search):
            for source in in_order_of_preference(remains.wals):
                if source not in search.wanted_wals and not source.kept_by:
                    await self._try_empty_database(source)
        for candidate in remains.candidates[1:]:
            is_ahead = (
                not (search.best and search.best.reach.is_wanted) or candidate.end.index > search.best.reach.index
            )
            if is_ahead and not search.is_complete:
                await self._try_member(candidate)
        if self.request.backup:
            await self._try_backups(self.request.backup, is_named=True)
        # Only a majority of the WALs is certain to have every write, and only if no empty cluster has started.
        has_majority = len(remains.candidates) > len(self.cluster.inventory.masters) // 2
        may_be_new = any(source.segments[0].first_index <= 1 for source in search.wanted_wals)
        is_restricted = (has_majority and not may_be_new) or bool(self.request.only_host)
        if remains.masters and not (search.is_complete and is_restricted):
            await self._try_backups(SnapshotRequest(LatestScheduled(), self.request.identity), is_named=False)

    def _is_wanted(self, database: StoredDatabase) -> bool:
        if self.request.directory:
            return is_within(database.path, self.request.directory)
        return self.remains.is_own(database)

    async def _try_member(self, candidate: SalvageCandidate) -> None:
        facts, name = self.remains.masters[candidate.host], f"{self.request.path.stem}-{candidate.host}"
        self.cluster.reporter.note(f"salvaging the data of {candidate.host}: {candidate.description}")
        try:
            run = new_run_id(self.cluster.clock)
            await _salvage_member(self.cluster, facts, candidate, self.spool, name, run, self.request.etcd)
        except SnapshotJobError as error:
            self.remains.failed[candidate.host] = str(error).removeprefix("the snapshot failed: ")
            self.cluster.reporter.note(f"{candidate.host}: {error}")
        else:
            database = "an empty database" if candidate.starts_empty else "the database"
            file = ReadableSnapshot(self.spool.part_path(name), f"{database} and the WAL of {candidate.host}")
            base = Base(file, candidate.host, candidate.written_s, candidate.host)
            self.search.offer_replayed_by_etcd(base, candidate.end.index)

    def _may_get_further(self, database: StoredDatabase) -> bool:
        """Rule out what needs no download: a database is never ahead of its own intact WAL."""
        if not (self.search.is_complete and self.search.best):
            return True
        if self.request.directory:
            return False
        if self.remains.is_own(database):
            return all(candidate.host != database.host for candidate in self.remains.candidates)
        own_wal = database.own_wal(self.remains.wals)
        is_behind = bool(own_wal and own_wal.end and own_wal.end[1] <= self.search.best.reach.index)
        return not (database.is_kept_by_run or is_behind)

    async def _try_database(self, database: StoredDatabase) -> None:
        if not self._may_get_further(database):
            return
        self.cluster.reporter.note(f"reading {database}")
        facts, spool = self.remains.masters[database.host], self.session.new_spool()
        script = Script(file=step_script(DATABASE_STEP), values={"database": database.path}, timeout_s=timeouts.COPY_S)
        try:
            async with remote_snapshot_job(self.cluster, facts, new_run_id(self.cluster.clock)) as job:
                await job.run_step(DATABASE_STEP, script)
                await job.download(spool, "base")
        except SnapshotJobError as error:
            self.search.unused[str(database)] = str(error).removeprefix("the snapshot failed: ")
            return
        is_alone = self.remains.is_own(database) or posixpath.basename(database.path) != "db"
        base = Base(
            ReadableSnapshot(spool.part_path("base"), str(database), spool=spool),
            database.host,
            database.written_s,
            selector=str(database) if is_alone else f"{database.host}:{database.member_path}",
            is_wanted=self._is_wanted(database),
            is_replaced=database.is_kept_by_run,
        )
        await self.search.try_base(base, spool)

    async def _try_empty_database(self, source: WalSource) -> None:
        """Continue only with WALs that begin later: a restored cluster's WAL can begin with the same entries."""
        if self.search.is_complete or not (founding := await _read_founding(self.search, source)):
            return
        spool, name = self.session.new_spool(), f"an empty database, where {source} begins"
        try:
            buckets = empty_database(founding, self.remains.masters[source.host].member.version)
        except WalError as error:
            self.search.unused[name] = str(error)
            return
        write_snapshot(spool.part_path("base"), buckets, _PAGE_BYTES, UNCONFIRMED_TRANSACTION)
        file = ReadableSnapshot(spool.part_path("base"), name, spool=spool)
        selector = "" if source.kind is SourceKind.ARCHIVE else str(source)
        later = [other for other in self.remains.wals if other.segments[0].first_index > len(founding)]
        await self.search.try_base(Base(file, source.host, selector=selector), spool, [source, *later])
        if name in self.search.needs_etcd and source.kind is SourceKind.LIVE:
            for candidate in self.remains.candidates:
                if candidate.host == source.host:
                    await self._try_member(replace(candidate, starts_empty=True))

    async def _try_backups(self, backups: SnapshotRequest, *, is_named: bool) -> None:
        """Try the newest backup, and older ones while the last was damaged or of another history."""
        choice, name = BaseChoice(AtEnd()), backups.typed or "the scheduled backups"
        for _ in range(_MAX_BACKUPS):
            previous = choice.chosen
            try:
                location = await locate_snapshot(backups.location, self.session, choice.pick)
                name, spool = str(location), self.session.new_spool()
                file = await load_snapshot(replace(backups, location=location), self.session)
            except OrchestratorError as error:
                if is_named and isinstance(error, UsageError):
                    raise
                self.search.unused[name] = error.message
            else:
                host = location.host if isinstance(location, HostLocation) else ""
                taken_s = choice.chosen.taken_at_s if choice.chosen else 0
                base = Base(file, host, taken_s, is_backup=True, allow_unhashed=self.request.allow_unhashed)
                if await self.search.try_base(base, spool):
                    return
            choice.rule_out_chosen()
            if choice.chosen is previous or not choice.has_candidate or self.search.is_complete:
                return


async def _read_founding(search: Search, source: WalSource) -> Sequence[RaftEntry]:
    if source.segments[0].first_index <= 1:
        with suppress(WalError, UsageError):  # a replay from another base reports the damage or the missing key
            return founding_entries(await search.wal.fetch(source, source.segments[0]))
    return ()


async def _follows_a_restore(search: Search) -> bool:
    """Return whether a wanted WAL has its first segment, and does not begin with an empty cluster."""
    whole = [source for source in search.wanted_wals if source.segments[0].first_index <= 1]
    return bool(whole) and not await _read_founding(search, in_order_of_preference(whole)[0])


async def _refuse_if_started_empty(
    search: Search, best: Salvaged, request: SalvageRequest, observation: Observation
) -> None:
    """Raise RefusedError if the members' data is that of a new cluster, and there is more data from before it."""
    others = [other for other in _other_choices(search, observation) if not other.base.is_replaced]
    old = max(others, key=lambda other: other.revision, default=None)
    own_wal = next(iter(in_order_of_preference(search.wanted_wals)), None)
    if old and old.revision > best.revision and own_wal and await _read_founding(search, own_wal):
        raise RefusedError(
            f"the members' data is of a cluster that started empty, and has revision {best.revision}; "
            f"{old.base.selector or old.reach.base} has other data, up to revision {old.revision}; "
            f"for the former, use --from {own_wal}",
            _suggest_other(old, request, observation),
        )


def _other_choices(search: Search, observation: Observation) -> list[Salvaged]:
    """Return the states of other histories that a command can take, and that `plan` accepts for these masters."""
    configs = [facts.member.config for facts in observation.facts_by_host.values() if facts.member.config]
    names = {name for etcd in configs for name in (etcd.member, *etcd.initial_cluster)}
    return [
        other
        for other in search.other_histories
        if (other.base.selector or other.base.is_backup)
        and any(member.name in names for member in other.reach.snapshot.facts.members)
    ]


def _suggest_other(other: Salvaged, request: SalvageRequest, observation: Observation) -> NextStep:
    if other.base.selector:
        return suggest_retry("--from", other.base.selector)
    plan = _suggest_plan(other.reach.base, other.reach.snapshot.facts, observation)
    identity = ("--identity", str(request.identity)) if request.identity else ()
    unhashed = ("--override", "unhashed") if request.allow_unhashed else ()
    return replace(plan, words=(*plan.words, *identity, *unhashed))


def _nothing_salvaged_error(
    search: Search, remains: _Remains, request: SalvageRequest, observation: Observation
) -> OrchestratorError:
    reasons = {**remains.failed, **search.unused, **observation.reasons}
    text = "; ".join(f"{name}: {reason}" for name, reason in reasons.items())
    message = f"nothing salvaged: {printable(text) or 'no database and no WAL was found'}"
    tried = f"{request.only_host}:{request.directory}"
    others = [other for other in _other_choices(search, observation) if other.base.selector != tried]
    if newest := max(others, key=lambda other: other.reach.time_s, default=None):
        return OrchestratorError(message, _suggest_other(newest, request, observation))
    if observation.reasons or request.only_host:
        return OrchestratorError(f"{message}; the masters that were not read may have usable data")
    return OrchestratorError(
        f"{message}; no other remedy is known, unless you have a copy to name with --snapshot or --from HOST:DIR"
    )


def _suggest_plan(address: str, snapshot: SnapshotFacts, observation: Observation) -> NextStep:
    """Return the `plan` command, with the options without which it would be refused."""
    options = [word for host in observation.reasons for word in ("--without", host)]
    live_uids = {facts.member.live.kube_system_uid for facts in observation.facts_by_host.values() if facts.member.live}
    if snapshot.kube_system_uid and live_uids - {None, "", snapshot.kube_system_uid}:
        options += ("--override", "other-cluster")
    if any(facts.member.has_quorum for facts in observation.facts_by_host.values()):
        options += ("--override", "quorum-healthy")
    return suggest_command("plan", "--snapshot", address, *options)


async def _observe_masters(cluster: Cluster, request: SalvageRequest) -> Observation:
    """Gather facts from the masters, some of which may be unreachable.

    Raises LockedError if an unfinished run has reserved a master, and RefusedError if the cluster has a quorum and no
    other data is named.
    """
    observation = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    refusals.refuse_claimed(observation)
    refusals.refuse_ambiguous_etcd(observation)
    if not request.directory and any(facts.member.has_quorum for facts in observation.facts_by_host.values()):
        raise RefusedError(
            "the members have a quorum: take a backup instead, or name data that was moved aside with --from HOST:DIR",
            suggest_command("backup", "--to", "."),
        )
    return observation


def _is_wanted_wal(source: WalSource, request: SalvageRequest) -> bool:
    if request.directory:
        return is_within(source.directory, request.directory)
    return source.kind is SourceKind.LIVE


async def _find_remains(cluster: Cluster, facts_by_host: Mapping[str, HostFacts], request: SalvageRequest) -> _Remains:
    """List the masters' data. Raises RefusedError if the members' own WALs are of different clusters."""
    remains = _Remains()
    for host, facts in facts_by_host.items():
        if request.only_host in ("", host) and facts.member.config:
            remains.masters[host] = facts
        elif request.only_host in ("", host):
            remains.failed[host] = "its etcd configuration cannot be read"
    cluster.reporter.note(f"looking for etcd's data on {', '.join(remains.masters) or 'no master'}")
    await asyncio.gather(*(_list_remains(cluster, facts, request, remains) for facts in remains.masters.values()))
    remains.candidates = rank_candidates(sorted(remains.candidates, key=lambda candidate: candidate.host))
    wanted = [source for source in remains.wals if _is_wanted_wal(source, request)]
    require_one_cluster({source.host: source.owner.cluster_id for source in wanted if source.owner})
    if wanted and request.directory:
        # The member's own WAL would be read first, and may be of a new cluster with the same ids.
        remains.wals = [wal for wal in remains.wals if wal.kind is not SourceKind.LIVE or _is_wanted_wal(wal, request)]
    paths = (*(database.path for database in remains.databases), *(source.directory for source in remains.wals))
    if request.directory and remains.masters and not any(is_within(path, request.directory) for path in paths):
        raise UsageError(f"{request.only_host}:{request.directory} has no database and no WAL of etcd")
    return remains


async def _list_remains(cluster: Cluster, facts: HostFacts, request: SalvageRequest, remains: _Remains) -> None:
    host, etcd = facts.host, facts.member.config
    assert etcd is not None
    values = {**wal_locations(cluster, host, etcd, _backup_directory(request)), "named": request.directory}
    output = await cluster.query(host, Script(file="observe/remains.sh", values=values), MAX_LISTING_BYTES)
    databases = parse_databases(host, output.text)
    wals = list({source.directory: source for source in reversed(parse_wal_listing(host, output.text))}.values())
    if facts.member.started_new_cluster and not request.only_host:
        remains.failed[host] = "its etcd has started a new cluster"
        databases = [database for database in databases if not remains.is_own(database)]
        wals = [source for source in wals if source.kind is not SourceKind.LIVE]
    elif not request.directory:
        own = await _read_wal_end(cluster, facts)
        if isinstance(own, SalvageCandidate):
            remains.candidates += (own,)
            # The listing finds no end in a new segment, but finds entries after damage that passes for a torn write.
            end = own.end.term, own.end.index
            wals = [replace(wal, end=max(end, wal.end or end)) if wal.kind is SourceKind.LIVE else wal for wal in wals]
        else:
            remains.failed[host] = str(own)
    if output.exit_code != 0:
        remains.failed.setdefault(host, f"its data was not listed: {output.detail or f'exit {output.exit_code}'}")
    remains.databases += databases
    remains.wals += wals


def _backup_directory(request: SalvageRequest) -> str:
    """Return the directory of the named backup if that is on a master, because an archive of the WAL may be in it."""
    location = request.backup.location if request.backup else None
    if isinstance(location, NewestInDirectory) and isinstance(location.location, HostLocation):
        return location.location.path.rstrip("/")
    return posixpath.dirname(location.path) if isinstance(location, HostLocation) else ""


async def _read_wal_end(cluster: Cluster, facts: HostFacts) -> SalvageCandidate | SnapshotJobError:
    """Describe a member by the last entry of its WAL. If that fails, return the error instead of raising it.

    A WAL looks damaged if etcd writes to it while it is read. So only a fault that is found twice counts.
    """
    if facts.member.config is None:
        return SnapshotJobError("its etcd configuration cannot be read")
    fault = ""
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
    return SnapshotJobError("its WAL changes while it is read: an etcd writes to it")


async def _salvage_member(
    cluster: Cluster,
    facts: HostFacts,
    candidate: SalvageCandidate,
    spool: Spool,
    name: str,
    run: str,
    local_binary: Path | None,
) -> SnapshotFacts:
    """Salvage one member's data into the spool's temporary file ``name``. Raises SnapshotJobError."""
    etcd = facts.member.config
    assert etcd is not None
    async with remote_snapshot_job(cluster, facts, run) as job:
        values = salvage_values(candidate, etcd, await job.stage_etcd(etcd, facts.kubelet.runtime, local_binary))
        await job.run_step(
            SALVAGE_STEP, Script(file=step_script(SALVAGE_STEP), values=values, timeout_s=timeouts.COPY_S)
        )
        return await job.download(spool, name)
