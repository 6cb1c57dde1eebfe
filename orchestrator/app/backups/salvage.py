"""The `salvage` command: build a snapshot from the best surviving data when there is no quorum and no backup."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.stores.directory import BackupFolder
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.backups.remote_snapshot import NoSnapshotError, made_on
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run
from orchestrator.core import timeouts
from orchestrator.core.backups.catalog import BackupMetadata, describe_backup
from orchestrator.core.backups.salvage import (
    LOG_BYTES_MAX,
    Candidate,
    by_length,
    look_at_log,
    read_candidate,
    salvage_values,
)
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.needs import program_values
from orchestrator.core.model.call import Script
from orchestrator.core.plans.steps import script_of
from orchestrator.engine.observe import Seen
from orchestrator.errors import OrchestratorError, RefusedError, suggest_command
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.etcd.wal import WalError

ETCD, SALVAGE, DATABASE = "stage.etcd", "backup.salvage", "backup.database"
"""The names of the salvage steps on a host. Each step runs the script with the same name."""


@dataclass(frozen=True, slots=True)
class Salvaged:
    """The result of a salvage.

    Attributes:
        candidates: The masters that have data, the best first.
        failed: The reason for each master that provided no snapshot.
        unreachable: The reason for each master that could not be queried.
    """

    path: Path
    facts: BackupMetadata
    candidates: tuple[Candidate, ...]
    failed: Mapping[str, str]
    silent: Mapping[str, str]


async def salvage(cluster: Cluster, path: Path, only: str | None, etcd: Path | None = None) -> Salvaged:
    """Write a snapshot of the best surviving data to ``path``, which must end in `.db`.

    ``only_host`` restricts the choice to one master, and ``etcd`` is a binary to upload and use there. If no member's
    WAL can be replayed, the newest intact database is used without its WAL.

    Raises RefusedError if the cluster has a quorum or the masters hold data of different clusters. Raises
    OrchestratorError if no master has data that etcd can open.
    """
    observation, at_utc = await _observe_masters(cluster), cluster.clock.now_utc()
    facts_by_host, unreachable = observation.views, observation.reasons
    candidates, failed = await _find_candidates(cluster, facts_by_host, only)
    directory, run = BackupFolder(path.parent), new_run(cluster.clock)
    for candidate in candidates:
        facts = facts_by_host[candidate.host]
        cluster.reporter.note(f"salvaging the data of {candidate.host}: {candidate.words}")
        try:
            snapshot = await _salvage_member(cluster, facts, candidate, directory.spool, path.stem, run, etcd)
        except NoSnapshotError as error:
            failed[candidate.host] = str(error)
            cluster.reporter.note(f"{candidate.host}: {error}")
        else:
            metadata = describe_backup(cluster.inventory.cluster, at_utc, facts, snapshot, candidate.end.cluster_id)
            await directory.store(path.stem, directory.spool.part(path.stem), metadata, lambda _: None)
            return Salvaged(path, metadata, candidates, failed, unreachable)
        finally:
            directory.spool.discard(path.stem)
    usable = {
        host: facts_by_host[host]
        for host in failed
        if facts_by_host[host].member.config and facts_by_host[host].volume.database_bytes
    }
    usable = {host: facts for host, facts in usable.items() if only or not facts.member.is_newborn}
    try:
        if best := await _fetch_best_database(cluster, usable, directory.spool, path.stem, failed):
            host, snapshot = best
            metadata = describe_backup(cluster.inventory.cluster, at_utc, facts_by_host[host], snapshot)
            await directory.store(path.stem, directory.spool.part(f"{path.stem}-{host}"), metadata, lambda _: None)
            return Salvaged(path, metadata, candidates, failed, unreachable)
    finally:
        for host in usable:
            directory.spool.discard(f"{path.stem}-{host}")
    reasons = "; ".join(f"{host}: {reason}" for host, reason in (failed | unreachable).items()) or "no master answers"
    raise OrchestratorError(f"nothing salvaged: {reasons}", suggest_command("check"))


async def _fetch_best_database(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], spool: Spool, name: str, failed: dict[str, str]
) -> tuple[str, SnapshotFacts] | None:
    """Download each master's database, and return the host and facts of the intact one with the highest index.

    If a master's database is unusable, the reason is appended to its entry in ``failed``.
    """
    intact: dict[str, SnapshotFacts] = {}
    run = new_run(cluster.clock)
    for host, facts in facts_by_host.items():
        assert facts.member.config is not None
        cluster.reporter.note(f"reading the database of {host}, without its WAL")
        values = {"member": facts.member.config.member_path}
        try:
            async with made_on(cluster, facts, run) as job:
                await job.act(DATABASE, Script(file=script_of(DATABASE), values={**values}, timeout_s=timeouts.COPY_S))
                intact[host] = await job.bring(spool, f"{name}-{host}")
        except NoSnapshotError as error:
            failed[host] += f"; its database: {error}"
    if len({snapshot.kube_system_uid for snapshot in intact.values()}) > 1:
        raise RefusedError("the masters hold data of different clusters: choose a master with --from")
    return max(intact.items(), key=lambda item: (item[1].consistent_index or 0, item[1].revision), default=None)


async def _observe_masters(cluster: Cluster) -> Seen:
    """Gather facts from the masters, some of which may be unreachable.

    Raises LockedError during a run, and RefusedError if the cluster has a quorum.
    """
    observation = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    refusals.refuse_claimed(observation)
    refusals.refuse_ambiguous(observation)
    if any(facts.member.has_quorum for facts in observation.views.values()):
        raise RefusedError("the members have a quorum: take a backup instead", suggest_command("backup", "--to", "."))
    return observation


async def _find_candidates(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], only_host: str | None
) -> tuple[tuple[Candidate, ...], dict[str, str]]:
    """Return the masters that have data, the best first, and the reason why each other master has none.

    Raises RefusedError.
    """
    newborn = {name for name, facts in facts_by_host.items() if facts.member.is_newborn}
    queried = [
        facts
        for name, facts in facts_by_host.items()
        if only_host == name or (only_host is None and name not in newborn)
    ]
    candidates: list[Candidate] = []
    failed = {} if only_host else dict.fromkeys(newborn, "its etcd has started a new cluster")
    cluster.reporter.note(f"reading the end of etcd's WAL on {', '.join(facts.host for facts in queried)}")
    ends = await asyncio.gather(*(_read_wal_end(cluster, facts) for facts in queried))
    for facts, end in zip(queried, ends, strict=True):
        if isinstance(end, Candidate):
            candidates.append(end)
        else:
            failed[facts.host] = str(end)
    return by_length(candidates), failed


async def _read_wal_end(cluster: Cluster, facts: HostFacts) -> Candidate | NoSnapshotError:
    """Read the last entry of a member's WAL. If that fails, return the error instead of raising it."""
    if facts.member.config is None:
        return NoSnapshotError("its etcd configuration cannot be read")
    output = await cluster.query(facts.host, look_at_log(facts.member.config), LOG_BYTES_MAX)
    if output.exit_code != 0:
        printed = output.stdout[:200].decode("utf-8", "replace").strip()
        return NoSnapshotError(output.detail or printed or str(output.failure))
    try:
        return read_candidate(facts, output.stdout)
    except WalError as error:
        return NoSnapshotError(str(error))


async def _salvage_member(
    cluster: Cluster,
    facts: HostFacts,
    candidate: Candidate,
    spool: Spool,
    name: str,
    run: str,
    local_binary: Path | None,
) -> SnapshotFacts:
    """Salvage one member's data into the spool's temporary file ``name``. Raises NoSnapshotError."""
    etcd = facts.member.config
    assert etcd is not None
    async with made_on(cluster, facts, run) as job:
        binary = etcd.program if etcd.program and not local_binary else f"{job.folder}/etcd"
        if local_binary:
            await job.send(local_binary, "etcd")
        if binary != etcd.program:
            staging_values = program_values(etcd, binary, is_brought=bool(local_binary))
            await job.act(ETCD, Script(file=script_of(ETCD), values={**staging_values}, timeout_s=timeouts.COPY_S))
        values = salvage_values(candidate, etcd, binary)
        await job.act(SALVAGE, Script(file=script_of(SALVAGE), values=values, timeout_s=timeouts.COPY_S))
        return await job.bring(spool, name)
