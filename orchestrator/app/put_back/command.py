"""The `put-back` command, which restores the masters' files from an archive of `backup --with-secrets`.

This module also plans how to undo a put-back.
"""

from __future__ import annotations

import asyncio
import posixpath
from collections.abc import Awaitable, Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.stores.pki_copy import read_copy
from orchestrator.app.put_back.bundles import BundleRun
from orchestrator.app.put_back.host_files import compare_hosts, refuse_all, require_own_archive
from orchestrator.app.runs.execute import Attempt, RunOptions, run_plan
from orchestrator.app.runs.stored_data import read_all_stored_data
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_plan
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.session import Session
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.app.sources.archives import Archive, NoArchiveError, open_archive, own_copy_error
from orchestrator.core.backups.host_changes import (
    paths_to_write,
)
from orchestrator.core.backups.locations import LocalLocation
from orchestrator.core.checks.returning_files import check_changed_settings, check_unread_settings
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.put_back import (
    HostFileSet,
    PutBackPlanner,
    PutBackUndoPlanner,
    control_plane_units,
    written_paths,
)
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.backups.results import PutBackPlan
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import shell_line
from orchestrator.distros.encryption_file import read_encryption_rules
from orchestrator.errors import RefusedError, UnreachableError, UsageError, suggest_command, suggest_external

_RUNNING_STATES = ("active", "activating", "reloading")

ReadFile = Callable[[str, str], Awaitable[str | None]]
"""Takes a host and a path, and returns the text that the file will have, or None if there is none."""


@dataclass(frozen=True, slots=True)
class PutBackRequest:
    """``preview`` is called with the differences before the operator is asked."""

    address: str
    identity: Path | None
    dry_run: bool
    preview: Callable[[PutBackPlan], None]
    overrides: frozenset[str] = frozenset()


async def put_back(request: PutBackRequest, session: Session) -> CompletedRun | PutBackPlan:
    cluster = await session.cluster()
    planned = await plan_put_back(cluster, request.address, request.identity, request.overrides)
    if request.dry_run or not planned.plan:
        return planned
    # The findings are printed with the plan, so the preview leaves them out.
    request.preview(replace(planned, plan=planned.plan.model_copy(update={"findings": ()})))
    await confirm_plan(session, planned.plan)
    return await run_plan(cluster, planned.plan, Attempt(RunOptions(identity=request.identity), extension=BundleRun))


async def plan_put_back(
    cluster: Cluster, address: str, identity: Path | None = None, overrides: frozenset[str] = frozenset()
) -> PutBackPlan:
    """Plan to write the archived files that are missing or different on the masters, without changing anything.

    ``address`` is the location of the archive. Raises RefusedError if the archive is from another cluster, if the
    control plane is running on a host whose files would change, or if it could not start on its data afterwards.
    """
    archive = await _open_secrets(address, identity, cluster)
    require_own_archive(cluster, archive)
    cluster.require_masters_connected()
    names = [host.name for host in cluster.inventory.hosts_to_stop]
    observation = await cluster.observe(names)
    refusals.refuse_locked(observation)
    compared = await compare_hosts(cluster, archive, archive.files)
    states = {each.host.name: each.states for each in compared}
    differing = [each for each in compared if paths_to_write(each.states)]
    changes = {each.host.name: each.change() for each in differing}
    refuse_all(reason for each in differing for reason in each.obstacles())
    _require_stopped(cluster, changes, observation.facts_by_host)
    not_in_archive = tuple(name for name in names if name not in archive.files)
    if not changes:
        return PutBackPlan(states, not_in_archive)
    found = await _check_archive(cluster, archive, observation.facts_by_host, changes)
    findings = tuple(apply_overrides(finding, overrides) for finding in found)
    refusals.refuse_blocked(findings)
    run = new_run_id(cluster.clock)
    upload_bytes = sum(change.archive.size_bytes for change in changes.values())
    phases = PutBackPlanner(cluster.inventory, changes, run, laptop_name()).phases()
    estimate = no_outage_estimate(10).model_copy(update={"upload_bytes": upload_bytes})
    paths = {"snapshot_path": archive.address, "inventory_path": cluster.inventory_path}
    plan = assemble_plan(cluster, PlanKind.PUT_BACK, run, observation.facts_by_host, phases, estimate)
    return PutBackPlan(states, not_in_archive, plan.model_copy(update={**paths, "findings": findings}))


async def _open_secrets(address: str, identity: Path | None, cluster: Cluster) -> Archive:
    try:
        return await open_archive(address, identity, cluster)
    except NoArchiveError as error:
        message = f"{error.message}\n  `restore --with-secrets` can rebuild empty masters from your own copy of pki"
        raise RefusedError(message, suggest_command("check", snapshot=address)) from error
    except (RefusedError, UsageError) as error:
        if copy := read_copy(Path(address)):  # a directory, or a tar that is too large for a secrets archive
            raise own_copy_error(LocalLocation(copy.address)) from error
        raise


async def _check_archive(
    cluster: Cluster, archive: Archive, facts_by_host: Mapping[str, HostFacts], changes: Mapping[str, HostFileSet]
) -> tuple[Finding, ...]:
    async def read_archived(host: str, path: str) -> str | None:
        return next(
            (file.content.decode("utf-8", "replace") for file in archive.files[host] if file.path == path), None
        )

    paths = {host: change.paths for host, change in changes.items()}
    return await check_replaced_files(cluster, facts_by_host, paths, read_archived)


async def check_undo_put_back(
    cluster: Cluster, undone: Plan, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    """Check the files that the put-back has set aside against the data, which may have been replaced since."""

    async def read_saved(host: str, path: str) -> str | None:
        directory, name = posixpath.split(path)
        await warn_of_sudo_log(cluster, host)
        script = query_script("recover/keys.sh", {"file": f"{directory}/.kr-{undone.run}.{name}"})
        output = await cluster.query(host, script)
        if output.failure:
            raise UnreachableError(f"{host}: cannot compare its files: {output.reason}", suggest_command("check"))
        return output.text if output.exit_code == 0 else None

    paths = {host.name: written_paths(undone, host.name) for host in cluster.inventory.hosts_to_stop}
    return await check_replaced_files(cluster, facts_by_host, paths, read_saved)


def _require_stopped(cluster: Cluster, names: Iterable[str], facts_by_host: Mapping[str, HostFacts]) -> None:
    """Raise RefusedError if writing the files could start an empty etcd on any of these hosts."""
    running = {}
    for name in names:
        states = facts_by_host[name].machine.units
        units = control_plane_units(cluster.distro, cluster.inventory.host(name))
        active = [unit for unit in units if states.get(unit) in _RUNNING_STATES]
        if active:
            running[name] = active
    if not running:
        return
    stops = (
        suggest_on_host(name, [shell_line(("systemctl", "stop", *active))], cluster.inventory)
        for name, active in running.items()
    )
    all_units = " ".join(dict.fromkeys(unit for active in running.values() for unit in active))
    raise RefusedError(
        f"{', '.join(running)}: a running unit could start etcd without its data; run there: systemctl stop "
        f"{all_units}; if the data is lost too, `restore --with-secrets` restores both",
        suggest_external(" && ".join(cluster.render(stop) for stop in stops if stop)),
    )


async def plan_undo_put_back(
    cluster: Cluster, kind: PlanKind, undone: Plan, facts_by_host: Mapping[str, HostFacts], run: str
) -> Plan:
    """Plan the command ``kind`` for the put-back whose plan is ``undone``. ``run`` is the id of the new run.

    `abort` and `rollback` restore the files that the put-back replaced, and `finish` deletes the saved copies of those
    files. Raises RefusedError.
    """
    units = {host.name: control_plane_units(cluster.distro, host) for host in cluster.inventory.hosts_to_stop}
    undo = PutBackUndoPlanner(cluster.inventory, units, undone.run, run, laptop_name())
    if kind is PlanKind.FINISH:
        return assemble_plan(
            cluster, PlanKind.FINISH, run, facts_by_host, undo.finish_phases(), no_outage_estimate(5), undoes=undone.run
        )
    if kind is PlanKind.UNLOCK:
        raise RefusedError(f"run {undone.run} writes files: abort it instead", suggest_command("abort", undone.run))
    await asyncio.gather(*(_require_unfinished(cluster, host, undone.run) for host in cluster.inventory.hosts_to_stop))
    _require_stopped(cluster, units, facts_by_host)
    return assemble_plan(
        cluster, PlanKind.ABORT, run, facts_by_host, undo.undo_phases(), no_outage_estimate(5), undoes=undone.run
    )


async def _require_unfinished(cluster: Cluster, host: Host, run: str) -> None:
    """Raise RefusedError if `finish` has already deleted the old files that the run saved on this host."""
    script = query_script("observe/is_finished.sh", {"state": host.paths.state, "run": run})
    if (await cluster.query(host.name, script)).exit_code == 0:
        raise RefusedError(
            f"run {run} is finished: the files that it replaced on {host.name} are deleted",
            suggest_command("status", run),
        )


async def check_replaced_files(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], paths: Mapping[str, Collection[str]], read: ReadFile
) -> tuple[Finding, ...]:
    """``facts_by_host`` has the current facts, and ``paths`` the files that change on each host."""
    names = [host.name for host in cluster.inventory.hosts_to_stop]
    manifests = {host: await _read_manifests(cluster, host, paths[host], read) for host in paths}
    with cluster.assuming({host: texts for host, texts in manifests.items() if texts}):
        observation = await cluster.observe(names)
    before = {name: facts_by_host[name] for name in names}
    after = {name: observation.facts_by_host[name] for name in names}
    findings: list[Finding] = []
    for host, changed in paths.items():
        facts = after[host]
        findings += check_unread_settings(cluster.inventory.host(host), facts, changed)
        if facts.api.encryption in changed:
            after[host] = _with_encryption(facts, await read(host, facts.api.encryption))
    data_by_host = await read_all_stored_data(cluster, after, "the current data")
    return (*check_changed_settings(before, after, data_by_host), *findings)


async def _read_manifests(cluster: Cluster, host: str, paths: Collection[str], read: ReadFile) -> dict[str, str]:
    texts = {}
    for path in paths:
        directory, name = posixpath.split(path)
        if directory != cluster.inventory.host(host).paths.manifests.rstrip("/") or name.startswith("."):
            continue
        if text := await read(host, path):
            texts[name] = text
    return texts


def _with_encryption(facts: HostFacts, text: str | None) -> HostFacts:
    trust = replace(facts.member.trust, encryption=read_encryption_rules(text or ""))
    return replace(facts, member=replace(facts.member, trust=trust))
