"""The `salvage` command: build a snapshot from the best surviving data when there is no quorum and no backup.

The snapshot is built on a master, and then downloaded into a spool: a private directory for temporary files.
"""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores.directory import BackupDirectory
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot, save_snapshot
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, remote_snapshot_job, verify_download
from orchestrator.core import timeouts
from orchestrator.core.backups.catalog import BackupMetadata, describe_backup
from orchestrator.core.backups.salvage import (
    MAX_WAL_FILE_BYTES,
    SalvageCandidate,
    rank_candidates,
    read_candidate,
    salvage_values,
    wal_end_query,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.call import Script
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.plans.steps import step_script
from orchestrator.core.report.backups import SalvageResult
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError, RefusedError, UsageError, suggest_command
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.wal import WalError

SALVAGE_STEP, DATABASE_STEP = "backup.salvage", "backup.database"
"""The names of the salvage steps on a host. Each step runs the script with the same name."""
_MAX_WAL_READS = 3


@dataclass(frozen=True, slots=True)
class SalvageRequest:
    """Where to write the salvaged snapshot.

    Attributes:
        backup: The backup to roll forward if etcd can open no member's data. It is used only if ``names_backup``, or if
            its replay reaches a member's own WAL.
        only_host: Restricts the choice to one master.
        etcd: A binary to upload and use there.
    """

    path: Path
    backup: SnapshotRequest
    names_backup: bool = False
    only_host: str | None = None
    etcd: Path | None = None

    def __post_init__(self) -> None:
        if self.path.suffix != ".db":
            raise UsageError(f"the name of the file must end in .db: {self.path}")
        if self.path.exists():
            raise UsageError(f"{self.path} already exists: choose another name")
        if self.etcd and not self.etcd.is_file():
            raise UsageError(f"--etcd {self.etcd} is not a file")


async def salvage(request: SalvageRequest, session: Session) -> SalvageResult:
    """Write a snapshot of the best surviving data. The last resort is the newest intact database without its WAL.

    Raises RefusedError if the cluster has a quorum or the masters hold data of different clusters. Raises
    OrchestratorError if no master has data that etcd can open.
    """
    if request.only_host:
        session.inventory.master(request.only_host)  # refuses another name before the first login
    result = await _salvage(request, await session.cluster(), session)
    return replace(result, next_command=session.shell_line(suggest_command("plan", "--snapshot", result.path)))


async def _salvage(request: SalvageRequest, cluster: Cluster, session: Session) -> SalvageResult:
    path, only_host, etcd = request.path, request.only_host, request.etcd
    observation, at_utc = await _observe_masters(cluster), cluster.clock.now_utc()
    facts_by_host, unreachable = observation.facts_by_host, observation.reasons
    candidates, failed = await _find_candidates(cluster, facts_by_host, only_host)
    directory, run = BackupDirectory(path.parent), new_run_id(cluster.clock)
    for candidate in candidates:
        facts = facts_by_host[candidate.host]
        cluster.reporter.note(f"salvaging the data of {candidate.host}: {candidate.description}")
        try:
            snapshot = await _salvage_member(cluster, facts, candidate, directory.spool, path.stem, run, etcd)
        except SnapshotJobError as error:
            failed[candidate.host] = str(error)
            cluster.reporter.note(f"{candidate.host}: {error}")
        else:
            metadata = describe_backup(cluster.inventory.cluster, at_utc, facts, snapshot, candidate.end.cluster_id)
            await directory.store(path.stem, directory.spool.part_path(path.stem), metadata, lambda _: None)
            return SalvageResult(str(path), metadata, candidates, failed, unreachable)
        finally:
            directory.spool.discard(path.stem)
    # With --from, the masters may hold different clusters, and so may the backups.
    if request.names_backup or not only_host:
        try:
            metadata, replay = await _roll_backup_forward(request, facts_by_host, session)
        except OrchestratorError as error:
            if request.names_backup:
                raise
            cluster.reporter.note(f"no backup is rolled forward: {error.message}")
        else:
            return SalvageResult(str(path), metadata, candidates, failed, unreachable, replay)
    usable = {
        host: facts_by_host[host]
        for host in failed
        if facts_by_host[host].member.config and facts_by_host[host].volume.database_bytes
    }
    usable = {host: facts for host, facts in usable.items() if only_host or not facts.member.started_new_cluster}
    try:
        if best := await _fetch_best_database(cluster, usable, directory.spool, path.stem, failed):
            host, snapshot = best
            metadata = describe_backup(cluster.inventory.cluster, at_utc, facts_by_host[host], snapshot)
            await directory.store(path.stem, directory.spool.part_path(f"{path.stem}-{host}"), metadata, lambda _: None)
            return SalvageResult(str(path), metadata, candidates, failed, unreachable)
    finally:
        for host in usable:
            directory.spool.discard(f"{path.stem}-{host}")
    reasons = "; ".join(f"{host}: {reason}" for host, reason in (failed | unreachable).items()) or "no master responds"
    advice = "; with --snapshot BACKUP, the WAL or its archive is replayed onto that backup"
    raise OrchestratorError(f"nothing salvaged: {reasons}{advice}", suggest_command("check"))


async def _roll_backup_forward(
    request: SalvageRequest, facts_by_host: Mapping[str, HostFacts], session: Session
) -> tuple[BackupMetadata, ReplayFacts]:
    """Replay the masters' WALs onto the backup, and store the result. Raises OrchestratorError."""
    cluster, path, directory = await session.cluster(), request.path, BackupDirectory(request.path.parent)
    replayed = await load_snapshot(request.backup, session)
    assert replayed.replay is not None
    # An archive or a run's kept data may end hours before an intact database.
    if not (request.names_backup or replayed.replay.ends_in_live_wal):
        reached = replayed.replay.time_utc or f"revision {replayed.replay.revision}"
        raise RefusedError(f"`--snapshot latest` would reach only {reached}, not the WAL of a member")
    save_snapshot(replayed, directory.spool.part_path(path.stem))
    try:
        facts = facts_by_host[replayed.replay.sources[-1].partition(":")[0]]
        snapshot = verify_download(directory.spool.part_path(path.stem))
        metadata = describe_backup(cluster.inventory.cluster, cluster.clock.now_utc(), facts, snapshot)
        await directory.store(path.stem, directory.spool.part_path(path.stem), metadata, lambda _: None)
    finally:
        directory.spool.discard(path.stem)
    return metadata, replayed.replay


async def _fetch_best_database(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], spool: Spool, name: str, failed: dict[str, str]
) -> tuple[str, SnapshotFacts] | None:
    """Download each master's database, and return the host and the facts of the best one, or None if none is intact.

    The best database is the intact one with the highest consistent index. If a master's database is unusable, the
    reason is appended to that master's entry in ``failed``.
    """
    intact: dict[str, SnapshotFacts] = {}
    run = new_run_id(cluster.clock)
    for host, facts in facts_by_host.items():
        assert facts.member.config is not None
        cluster.reporter.note(f"reading the database of {host}, without its WAL")
        values = {"member": facts.member.config.member_path}
        try:
            async with remote_snapshot_job(cluster, facts, run) as job:
                await job.run_step(
                    DATABASE_STEP, Script(file=step_script(DATABASE_STEP), values={**values}, timeout_s=timeouts.COPY_S)
                )
                intact[host] = await job.download(spool, f"{name}-{host}")
        except SnapshotJobError as error:
            failed[host] += f"; its database: {error}"
    if len({snapshot.kube_system_uid for snapshot in intact.values()}) > 1:
        raise RefusedError("the masters hold data of different clusters: choose a master with --from")
    return max(intact.items(), key=lambda item: (item[1].consistent_index or 0, item[1].revision), default=None)


async def _observe_masters(cluster: Cluster) -> Observation:
    """Gather facts from the masters, some of which may be unreachable.

    Raises LockedError if an unfinished run has reserved a master, and RefusedError if the cluster has a quorum.
    """
    observation = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    refusals.refuse_claimed(observation)
    refusals.refuse_ambiguous_etcd(observation)
    if any(facts.member.has_quorum for facts in observation.facts_by_host.values()):
        raise RefusedError("the members have a quorum: take a backup instead", suggest_command("backup", "--to", "."))
    return observation


async def _find_candidates(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], only_host: str | None
) -> tuple[tuple[SalvageCandidate, ...], dict[str, str]]:
    """Return the masters that have data, best first, and for each of the other masters the reason why it has none.

    Raises RefusedError.
    """
    in_new_cluster = {name for name, facts in facts_by_host.items() if facts.member.started_new_cluster}
    queried = [
        facts
        for name, facts in facts_by_host.items()
        if only_host == name or (only_host is None and name not in in_new_cluster)
    ]
    candidates: list[SalvageCandidate] = []
    failed = {} if only_host else dict.fromkeys(in_new_cluster, "its etcd has started a new cluster")
    cluster.reporter.note(f"reading the end of etcd's WAL on {', '.join(facts.host for facts in queried)}")
    ends = await asyncio.gather(*(_read_wal_end(cluster, facts) for facts in queried))
    for facts, end in zip(queried, ends, strict=True):
        if isinstance(end, SalvageCandidate):
            candidates.append(end)
        else:
            failed[facts.host] = str(end)
    return rank_candidates(candidates), failed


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
        values = salvage_values(candidate, etcd, await job.stage_etcd(etcd, local_binary))
        await job.run_step(
            SALVAGE_STEP, Script(file=step_script(SALVAGE_STEP), values=values, timeout_s=timeouts.COPY_S)
        )
        return await job.download(spool, name)
