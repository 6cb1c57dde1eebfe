"""The `backup schedule` and `backup status` commands: install backup timers on masters, and export their metrics."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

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
from orchestrator.core.backups.monitoring import NagiosResult, nagios_result, prometheus_metrics
from orchestrator.core.backups.rebuild_status import evaluate_rebuild
from orchestrator.core.backups.schedule_status import MasterSchedule, backup_statuses
from orchestrator.core.backups.schedules import (
    ScheduleSettings,
    backup_directory,
    diff_schedule_files,
    on_failure_unit,
    render_schedule_files,
)
from orchestrator.core.backups.uploads import upload_program
from orchestrator.core.checks.rebuild.move import ONLY_KUBEADM_MOVES, find_move_obstacle
from orchestrator.core.hosts.rebuild.lost_cluster import LostMaster
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.backups.results import ScheduleChange, ScheduleStatus
from orchestrator.core.report.backups.schedule import schedule_lines
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import (
    group_reasons,
    join_lines,
    one_per_line,
    pluralize,
    printable,
)
from orchestrator.core.times import parse_period
from orchestrator.distros.host_files import config_paths
from orchestrator.distros.join.kubeadm_facts import kubernetes_minor
from orchestrator.distros.rebuild.mounts import evaluate_mounts
from orchestrator.errors import (
    OrchestratorError,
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


async def read_schedule_status(metrics_file: Path | None, session: Session) -> ScheduleStatus:
    cluster = await session.cluster()
    schedules, unreachable = await query_schedules(cluster)
    statuses = backup_statuses(schedules.values())
    rebuild = evaluate_rebuild(schedules, unreachable)
    if rebuild.is_possible:
        rebuild = rebuild.model_copy(update={"same_addresses_only": await _find_move_obstacle(cluster, schedules)})
    if not rebuild.secrets:  # a host with only an API server then has no part in the schedule
        for host in cluster.inventory.api_hosts:
            unreachable.pop(host.name, None)
    if metrics_file:
        is_up = {host.name: host.name in schedules for host in cluster.inventory.masters}
        write_metrics(metrics_file, prometheus_metrics(cluster.inventory.cluster, statuses, is_up, rebuild))
    return ScheduleStatus(statuses, unreachable, rebuild)


async def _find_move_obstacle(cluster: Cluster, schedules: Mapping[str, MasterSchedule]) -> str:
    if cluster.inventory.api_hosts or cluster.distro.etcd.aided:
        return ONLY_KUBEADM_MOVES
    observation = await cluster.observe(schedules, all_must_answer=False, with_members=False)
    if observation.unreachable:
        return f"it is unknown whether other addresses would work: {'; '.join(group_reasons(observation.reasons))}"
    masters = []
    for name, facts in observation.facts_by_host.items():
        master = LostMaster(name, name, facts.pods, (), schedules[name].saved_paths, "")
        if not master.is_kubeadms:
            return ONLY_KUBEADM_MOVES
        masters.append(master)
    return find_move_obstacle(masters, kubernetes_minor(masters[0].api_server.image)) or ""


@dataclass(frozen=True, slots=True)
class NagiosRequest:
    """The periods are passed unparsed, so that an invalid period is also reported to Nagios as UNKNOWN."""

    warn_after: str
    critical_after: str
    metrics_file: Path | None


async def evaluate_for_nagios(request: NagiosRequest, session: Session) -> NagiosResult:
    try:
        warn_s, critical_s = parse_period(request.warn_after), parse_period(request.critical_after)
        status = await read_schedule_status(request.metrics_file, session)
    except OrchestratorError as error:
        reason = error.message.replace("|", "/")  # Nagios treats the text after a `|` as performance data
        return NagiosResult(code=3, line=f"ETCD BACKUP UNKNOWN - {reason}")
    return nagios_result(
        status.statuses, status.unreachable, warn_after_s=warn_s, critical_after_s=critical_s, rebuild=status.rebuild
    )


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
        hosts = cluster.inventory.hosts_to_stop
        paths = {host.name: config_paths(cluster.distro, host, facts_by_host[host.name]) for host in hosts}
        mounts = {host.name: evaluate_mounts(facts_by_host[host.name].pods) for host in hosts}
        desired = render_schedule_files(
            cluster.inventory, facts_by_host, cluster.distro, cluster.scripts, templates, terms, paths, mounts
        )
    _require_systemd(installed, desired)
    if terms:
        await _require_ready_hosts(cluster, [name for name, files in desired.items() if files], terms)
    changing = {name: files for name, files in desired.items() if _differs(installed[name], files)}
    diffs = tuple(
        line for name in sorted(changing) for line in diff_schedule_files(installed[name].files, desired[name], name)
    )
    restore_blockers = find_lasting_blockers(cluster, observation, None) if terms else ()
    summary = schedule_lines(cluster.inventory, terms, installed, changing)
    if not changing:
        return ScheduleChange((), restore_blockers=restore_blockers, summary=summary)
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
    return ScheduleChange(diffs, plan, restore_blockers, summary)


def _differs(installed: MasterSchedule, files: dict[str, str]) -> bool:
    """Return whether a master has other schedule files than ``files``, or has them but its timer is not active."""
    return dict(installed.files) != files or (bool(files) and not installed.active)


def _require_systemd(installed: dict[str, MasterSchedule], desired: dict[str, dict[str, str]]) -> None:
    for name, files in desired.items():
        if files and not installed[name].systemd:
            raise RefusedError(f"{name} has no systemd and cannot run timers: run `orchestrator backup` from cron")


async def _require_ready_hosts(cluster: Cluster, names: list[str], terms: ScheduleSettings) -> None:
    """Raise RefusedError unless every named host can take scheduled backups safely.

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


def write_metrics(path: Path, text: str) -> None:
    """Replace a metrics file atomically, so that a metrics collector never reads a partial file.

    Raises OrchestratorError.
    """
    part = path.with_name(f".{path.name}.part")
    try:
        part.unlink(missing_ok=True)  # another user may have planted a symlink to one of our files here
        with part.open("x", encoding="utf-8") as file:
            file.write(text)
        part.replace(path)
    except OSError as error:
        raise OrchestratorError(f"cannot write {path}: {error.strerror}") from error
