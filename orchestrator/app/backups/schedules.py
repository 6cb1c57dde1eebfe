"""The `backup schedule` command, which installs backup timers on the masters."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import dataclass, replace

from orchestrator.adapters.templates import read_templates
from orchestrator.app.runs.execute import run_plan
from orchestrator.app.session import refusals
from orchestrator.app.session.checking import find_lasting_blockers
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_name
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import query_schedules
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import (
    ScheduleSettings,
    backup_directory,
    diff_schedule_files,
    on_failure_unit,
    render_schedule_files,
    scheduled_hosts,
)
from orchestrator.core.backups.upload_command import find_ignored_refusal
from orchestrator.core.backups.uploads import upload_program
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.backups.results import ScheduleChange
from orchestrator.core.report.backups.schedule import schedule_lines
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import (
    group_reasons,
    join_lines,
    one_per_line,
    pluralize,
    printable,
)
from orchestrator.distros.host_files import config_paths
from orchestrator.distros.rebuild.mounts import evaluate_mounts
from orchestrator.errors import (
    RefusedError,
    UnreachableError,
    UsageError,
    suggest_retry,
)


@dataclass(frozen=True, slots=True)
class ScheduleRequest:
    """A schedule to install.

    Attributes:
        settings: None removes the schedule. An empty directory stands for the default one.
        preview: Called with the change before the operator confirms it.
    """

    settings: ScheduleSettings | None
    dry_run: bool
    preview: Callable[[ScheduleChange], None]


async def schedule_backups(request: ScheduleRequest, session: Session) -> CompletedRun | ScheduleChange:
    cluster = await session.cluster()
    settings = request.settings
    if settings:
        settings = replace(settings, directory=backup_directory(cluster.inventory.cluster, settings.directory))
    change = await plan_schedule(cluster, settings)
    if request.dry_run or not change.plan:
        return change
    with session.reporter.suspended():
        request.preview(change)
        await confirm_name(cluster.inventory.cluster, session.confirm)
    return await run_plan(cluster, change.plan)


async def plan_schedule(cluster: Cluster, terms: ScheduleSettings | None) -> ScheduleChange:
    """Plan the installation of a backup schedule, or its removal if ``terms`` is None.

    This changes nothing on the hosts. Raises RefusedError.
    """
    cluster.require_masters_connected()
    masters = {host.name for host in cluster.inventory.masters}
    observation = await cluster.observe({host.name for host in cluster.inventory.hosts_to_stop})
    facts_by_host = observation.facts_by_host
    refusals.refuse_locked(observation)
    concerned = facts_by_host.keys() if terms and terms.with_secrets else masters & facts_by_host.keys()
    refusals.refuse_blocked(fault for name in sorted(concerned) for fault in facts_by_host[name].faults)
    installed, unreachable = await query_schedules(cluster)
    if unreachable:
        reasons = group_reasons(unreachable)
        raise UnreachableError(one_per_line("cannot read the schedule", reasons), suggest_retry())
    templates = read_templates()
    desired: dict[str, dict[str, str]] = {name: {} for name in installed}
    if terms:
        if terms.master_count and terms.master_count > len(masters):
            raise UsageError(f"--on {terms.master_count}: the inventory has {pluralize(len(masters), 'master')}")
        scheduled = scheduled_hosts(cluster.inventory, terms)
        _require_systemd(installed, scheduled)
        mount_points = await _require_ready_hosts(cluster, scheduled, terms)
        hosts = cluster.inventory.hosts_to_stop
        paths = {host.name: config_paths(cluster.distro, host, facts_by_host[host.name]) for host in hosts}
        mounts = {host.name: evaluate_mounts(facts_by_host[host.name].pods) for host in hosts}
        desired = render_schedule_files(
            cluster.inventory,
            facts_by_host,
            cluster.distro,
            cluster.scripts,
            templates,
            terms,
            paths,
            mounts,
            mount_points,
        )
    changing = {name: files for name, files in desired.items() if _differs(installed[name], files)}
    diffs = tuple(
        line for name in sorted(changing) for line in diff_schedule_files(installed[name].files, desired[name], name)
    )
    restore_blockers = find_lasting_blockers(cluster, observation, None) if terms else ()
    summary = schedule_lines(cluster.inventory, terms, installed, changing)
    change = ScheduleChange(diffs, None, restore_blockers, summary, find_ignored_refusal(terms.upload if terms else ""))
    if not changing:
        return change
    run = new_run_id(cluster.clock)
    phases = SchedulePlanner(cluster.inventory, facts_by_host, changing, run, laptop_name()).phases()
    plan = assemble_plan(
        cluster,
        PlanKind.SCHEDULE,
        run,
        facts_by_host,
        phases,
        no_outage_estimate(5),
        inventory_path=cluster.inventory_path,
    )
    return replace(change, plan=plan)


def _differs(installed: MasterSchedule, files: dict[str, str]) -> bool:
    """Return whether a master has other schedule files than ``files``, or has them but its timer is not active."""
    return dict(installed.files) != files or (bool(files) and not installed.active)


def _require_systemd(installed: dict[str, MasterSchedule], names: list[str]) -> None:
    for name in names:
        if not installed[name].systemd:
            raise RefusedError(f"{name} has no systemd and cannot run timers: run `orchestrator backup` from cron")


async def _require_ready_hosts(cluster: Cluster, names: list[str], terms: ScheduleSettings) -> dict[str, str]:
    """Return the mount point of each host's backup directory. Raises RefusedError if a host is not ready.

    A host is not ready if other users could modify its backups, or if it cannot encrypt the backups. It is also not
    ready if it lacks the systemd unit that should be started when a backup fails, or a program that a job needs.
    """
    unit = on_failure_unit(terms.on_failure, cluster.inventory.cluster)
    values = {"folder": terms.directory, "on_failure": unit, "wal": "yes" if terms.wal else ""}
    values |= {"upload": terms.upload, "program": upload_program(terms.upload)}
    values["secrets"] = "yes" if terms.with_secrets else ""
    script = query_script("backup/is_ready.sh", {**values, "recipients": terms.age_options})
    outputs = await asyncio.gather(*(cluster.query(name, script) for name in names))
    for name, output in zip(names, outputs, strict=True):
        if output.failure or output.exit_code != 0:
            reason = join_lines(output.text) or output.reason
            raise RefusedError(f"{name} cannot take these backups: {printable(reason)}")
    mount_points = {name: output.text.strip() for name, output in zip(names, outputs, strict=True)}
    return {name: path for name, path in mount_points.items() if is_host_path(path)}
