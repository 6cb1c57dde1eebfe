"""`salvage`: a snapshot of the best data that is left, if no quorum answers and there is no backup."""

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
"""The steps of a salvage on a host; each runs the script of its name."""


@dataclass(frozen=True, slots=True)
class Salvaged:
    """A salvaged snapshot. ``candidates`` are the masters with data, the best first; ``failed`` are those that gave
    nothing, and ``silent`` those that could not be asked, with the reason."""

    path: Path
    facts: BackupMetadata
    candidates: tuple[Candidate, ...]
    failed: Mapping[str, str]
    silent: Mapping[str, str]


async def salvage(cluster: Cluster, path: Path, only: str | None, etcd: Path | None = None) -> Salvaged:
    """Write the snapshot to ``path``, which ends in `.db`. ``only`` names the master to take it from, and
    ``etcd`` is a binary to send. If no log can be replayed, the newest intact database is taken.

    Raises RefusedError if a quorum answers, or if the masters hold data of different clusters; OrchestratorError if no
    master has data that etcd can open.
    """
    seen, at_utc = await _look(cluster), cluster.clock.now_utc()
    views, silent = seen.views, seen.reasons
    found, failed = await _candidates(cluster, views, only)
    folder, run = BackupFolder(path.parent), new_run(cluster.clock)
    for candidate in found:
        view = views[candidate.host]
        cluster.reporter.note(f"salvaging the data of {candidate.host}: {candidate.words}")
        try:
            snapshot = await _take(cluster, view, candidate, folder.spool, path.stem, run, etcd)
        except NoSnapshotError as error:
            failed[candidate.host] = str(error)
            cluster.reporter.note(f"{candidate.host}: {error}")
        else:
            facts = describe_backup(cluster.inventory.cluster, at_utc, view, snapshot, candidate.end.cluster_id)
            await folder.store(path.stem, folder.spool.part(path.stem), facts, lambda _: None)
            return Salvaged(path, facts, found, failed, silent)
        finally:
            folder.spool.discard(path.stem)
    usable = {host: views[host] for host in failed if views[host].member.config and views[host].volume.database_bytes}
    usable = {host: view for host, view in usable.items() if only or not view.member.is_newborn}
    try:
        if best := await _best_database(cluster, usable, folder.spool, path.stem, failed):
            facts = describe_backup(cluster.inventory.cluster, at_utc, views[best[0]], best[1])
            await folder.store(path.stem, folder.spool.part(f"{path.stem}-{best[0]}"), facts, lambda _: None)
            return Salvaged(path, facts, found, failed, silent)
    finally:
        for host in usable:
            folder.spool.discard(f"{path.stem}-{host}")
    why = "; ".join(f"{host}: {reason}" for host, reason in (failed | silent).items()) or "no master answers"
    raise OrchestratorError(f"nothing salvaged: {why}", suggest_command("check"))


async def _best_database(
    cluster: Cluster, views: Mapping[str, HostFacts], spool: Spool, name: str, failed: dict[str, str]
) -> tuple[str, SnapshotFacts] | None:
    """Copy each master's database, and return the intact one with the highest index. Adds reasons to ``failed``."""
    intact: dict[str, SnapshotFacts] = {}
    run = new_run(cluster.clock)
    for host, view in views.items():
        assert view.member.config is not None
        cluster.reporter.note(f"reading the database of {host}, without its log")
        values = {"member": view.member.config.member_path}
        try:
            async with made_on(cluster, view, run) as making:
                await making.act(
                    DATABASE, Script(file=script_of(DATABASE), values={**values}, timeout_s=timeouts.COPY_S)
                )
                intact[host] = await making.bring(spool, f"{name}-{host}")
        except NoSnapshotError as error:
            failed[host] += f"; its database: {error}"
    if len({facts.kube_system_uid for facts in intact.values()}) > 1:
        raise RefusedError("the masters hold data of different clusters: choose a master with --from")
    return max(intact.items(), key=lambda item: (item[1].consistent_index or 0, item[1].revision), default=None)


async def _look(cluster: Cluster) -> Seen:
    """What the masters say; some may be silent. Raises LockedError during a run, RefusedError if there is a quorum."""
    seen = await cluster.observe([host.name for host in cluster.inventory.masters], all_must_answer=False)
    refusals.refuse_claimed(seen)
    refusals.refuse_ambiguous(seen)
    if any(view.member.has_quorum for view in seen.views.values()):
        raise RefusedError("the members have a quorum: take a backup instead", suggest_command("backup", "--to", "."))
    return seen


async def _candidates(
    cluster: Cluster, views: Mapping[str, HostFacts], only: str | None
) -> tuple[tuple[Candidate, ...], dict[str, str]]:
    """The masters with data, the best first, and those without, with the reason. Raises RefusedError."""
    newborn = {name for name, view in views.items() if view.member.is_newborn}
    asked = [view for name, view in views.items() if only == name or (only is None and name not in newborn)]
    found, failed = list[Candidate](), {} if only else dict.fromkeys(newborn, "its etcd has begun a new cluster")
    cluster.reporter.note(f"reading the end of etcd's log on {', '.join(view.host for view in asked)}")
    for view, end in zip(asked, await asyncio.gather(*(_log_end(cluster, view) for view in asked)), strict=True):
        if isinstance(end, Candidate):
            found.append(end)
        else:
            failed[view.host] = str(end)
    return by_length(found), failed


async def _log_end(cluster: Cluster, view: HostFacts) -> Candidate | NoSnapshotError:
    """The end of the log of a master's member, or the reason why there is none."""
    if view.member.config is None:
        return NoSnapshotError("its etcd configuration cannot be read")
    output = await cluster.query(view.host, look_at_log(view.member.config), LOG_BYTES_MAX)
    if output.exit_code != 0:
        printed = output.stdout[:200].decode("utf-8", "replace").strip()
        return NoSnapshotError(output.detail or printed or str(output.failure))
    try:
        return read_candidate(view, output.stdout)
    except WalError as error:
        return NoSnapshotError(str(error))


async def _take(
    cluster: Cluster, view: HostFacts, candidate: Candidate, spool: Spool, name: str, run: str, brought: Path | None
) -> SnapshotFacts:
    """Salvage one member's data into the spool's part. Raises NoSnapshotError."""
    etcd = view.member.config
    assert etcd is not None
    async with made_on(cluster, view, run) as making:
        program = etcd.program if etcd.program and not brought else f"{making.folder}/etcd"
        if brought:
            await making.send(brought, "etcd")
        if program != etcd.program:
            copy = program_values(etcd, program, is_brought=bool(brought))
            await making.act(ETCD, Script(file=script_of(ETCD), values={**copy}, timeout_s=timeouts.COPY_S))
        values = salvage_values(candidate, etcd, program)
        await making.act(SALVAGE, Script(file=script_of(SALVAGE), values=values, timeout_s=timeouts.COPY_S))
        return await making.bring(spool, name)
