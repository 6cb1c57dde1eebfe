"""`put-back`: writes the files of an archive to the masters that lack them, and undoes that."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.stores.archive import write_files
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_run
from orchestrator.app.session.plan_header import brief, plan_with_header
from orchestrator.app.sources.archives import Archive, open_archive
from orchestrator.core.backups.catalog import FileFacts
from orchestrator.core.backups.host_changes import (
    FileState,
    HostState,
    changed,
    compare,
    foreign_file,
    in_the_way,
    parse_state,
)
from orchestrator.core.backups.host_files import HostFile
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.header import Values
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.put_back import Change, PutBack, UndoPutBack
from orchestrator.core.plans.services import units_of
from orchestrator.core.plans.steps import look
from orchestrator.errors import RefusedError, suggest_command

_RUNS = ("active", "activating", "reloading")


@dataclass(frozen=True, slots=True)
class PutBackPlan:
    """The difference by master and path, and the plan; None if nothing differs. ``without`` are masters that the
    archive does not have."""

    plan: Plan | None
    states: Mapping[str, Mapping[str, FileState]]
    without: tuple[str, ...] = ()


async def plan_put_back(cluster: Cluster, address: str, inventory_path: Path) -> PutBackPlan:
    """The plan to write the files that the masters lack, or have otherwise. Changes nothing. Raises RefusedError for
    another cluster's archive, and while the control plane runs where files would change."""
    archive = await open_archive(address, cluster)
    if archive.about.cluster != cluster.inventory.cluster:
        raise RefusedError(f"{address} is of cluster {archive.about.cluster}, not of {cluster.inventory.cluster}")
    cluster.refuse_silent_masters()
    names = [host.name for host in cluster.inventory.stopped]
    seen = await cluster.observe(names)
    refusals.refuse_claimed(seen)
    states, changes = await _compare(cluster, archive, seen.views)
    without = tuple(name for name in names if name not in archive.files)
    if not changes:
        return PutBackPlan(None, states, without)
    run, sent = new_run(cluster.clock), sum(change.archive.size_bytes for change in changes.values())
    phases = PutBack(cluster.inventory, changes, run, laptop()).phases()
    estimate = brief(10).model_copy(update={"upload_bytes": sent})
    paths = {"snapshot_path": archive.address, "inventory_path": str(inventory_path)}
    plan = plan_with_header(cluster, "put-back", run, seen.views, phases, estimate)
    return PutBackPlan(plan.model_copy(update=paths), states, without)


async def _compare(
    cluster: Cluster, archive: Archive, views: Mapping[str, HostFacts]
) -> tuple[dict[str, dict[str, FileState]], dict[str, Change]]:
    """The state of every path, and what the masters get. Raises RefusedError."""
    hosts = [host for host in cluster.inventory.stopped if host.name in archive.files]
    found = await asyncio.gather(*(_look(cluster, host, archive.files[host.name]) for host in hosts))
    states, changes = dict[str, dict[str, FileState]](), dict[str, Change]()
    for host, state in zip(hosts, found, strict=True):
        files = archive.files[host.name]
        _refuse_foreign(host, archive, state)
        states[host.name] = compare(files, state)
        if paths := changed(states[host.name]):
            _refuse_unready(cluster, host, views[host.name], state)
            changes[host.name] = _change(cluster, host, files, paths)
    return states, changes


async def _look(cluster: Cluster, host: Host, files: tuple[HostFile, ...]) -> HostState:
    """What the host has at these paths. Raises RefusedError."""
    users = " ".join(sorted({file.user for file in files if file.user}))
    groups = " ".join(sorted({file.group for file in files if file.group}))
    values: Values = {"users": users, "groups": groups, "paths": tuple(file.path for file in files)}
    output = await cluster.query(host.name, look("observe/files.sh", values))
    if output.exit_code != 0:
        why = output.detail or output.stderr.decode("utf-8", "replace").strip()
        raise RefusedError(f"{host.name}: cannot compare its files: {why}", suggest_command("check"))
    state = parse_state(output.text)
    if path := in_the_way(files, state):
        raise RefusedError(f"{host.name}: {path} is a folder in the archive, but not on this host: move it away")
    return state


def _refuse_foreign(host: Host, archive: Archive, state: HostState) -> None:
    if path := foreign_file(archive.about, state):
        raise RefusedError(
            f"{host.name} belongs to another cluster: its {path} is not in {archive.address}; if that cluster is no "
            "longer needed, move the file away"
        )


def _refuse_unready(cluster: Cluster, host: Host, view: HostFacts, state: HostState) -> None:
    """Raises RefusedError if the host would start an empty cluster as soon as the files are there, or lacks a user."""
    _refuse_running(cluster, host, view)
    if state.lacks:
        raise RefusedError(f"{host.name} has no {' and no '.join(state.lacks)}: install the packages first")


def _refuse_running(cluster: Cluster, host: Host, view: HostFacts) -> None:
    running = [unit for unit in starters(cluster, host) if view.machine.units.get(unit) in _RUNS]
    if running:
        raise RefusedError(
            f"{host.name}: {' and '.join(running)} could start etcd without its data; run there: "
            f"systemctl stop {' '.join(running)}"
        )


def starters(cluster: Cluster, host: Host) -> tuple[str, ...]:
    """The units that start the control plane. The container runtime may run: it starts nothing without them."""
    runtimes = (host.units.runtime_socket, f"{host.units.runtime}.service")
    return tuple(unit for unit in units_of(cluster.distro, host) if unit not in runtimes)


def _change(cluster: Cluster, host: Host, files: tuple[HostFile, ...], paths: tuple[str, ...]) -> Change:
    content = write_files(files)
    sent = FileFacts(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest())
    return Change(sent, paths, starters(cluster, host), any(file.label for file in files))


async def plan_undo_put_back(
    cluster: Cluster, kind: str, undone: Plan, views: Mapping[str, HostFacts], run: str
) -> Plan:
    """The plan that puts the old files back, or with `finish` deletes them. Raises RefusedError."""
    units = {host.name: starters(cluster, host) for host in cluster.inventory.stopped}
    undo = UndoPutBack(cluster.inventory, units, undone.run, run, laptop())
    if kind == "finish":
        return plan_with_header(cluster, "finish", run, views, undo.finish(), brief(5), undoes=undone.run)
    if kind == "unlock":
        raise RefusedError(f"run {undone.run} writes files: abort it instead", suggest_command("abort", undone.run))
    await asyncio.gather(*(_refuse_finished(cluster, host, undone.run) for host in cluster.inventory.stopped))
    for host in cluster.inventory.stopped:
        _refuse_running(cluster, host, views[host.name])
    return plan_with_header(cluster, "abort", run, views, undo.undo(), brief(5), undoes=undone.run)


async def _refuse_finished(cluster: Cluster, host: Host, run: str) -> None:
    mark = look("observe/is_finished.sh", {"state": host.paths.state, "run": run})
    if (await cluster.query(host.name, mark)).exit_code == 0:
        raise RefusedError(
            f"run {run} is finished: its old files on {host.name} are deleted", suggest_command("status", run)
        )
