"""The `backup schedule` command, which installs backup timers on the masters."""

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from orchestrator.adapters.templates import read_templates
from orchestrator.app.backups.status import observe_backups
from orchestrator.app.runs.execute import run_plan
from orchestrator.app.session import refusals
from orchestrator.app.session.checking import find_lasting_blockers
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_name
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.session import Session
from orchestrator.app.sources.catalog import query_schedules
from orchestrator.core.backups.cluster_schedule import installed_settings
from orchestrator.core.backups.first_jobs import JobResult, choose_first_jobs, evaluate_job, newest_files
from orchestrator.core.backups.schedule_losses import check_omissions, refuse_unsafe_upload, suggest_keeping
from orchestrator.core.backups.schedule_room import (
    BackupDisk,
    check_room,
    estimate_backup_bytes,
    read_disk,
    suggest_fewer,
)
from orchestrator.core.backups.schedule_status import MasterSchedule
from orchestrator.core.backups.schedules import (
    ScheduleSettings,
    backup_directory,
    backup_offsets,
    diff_schedule_files,
    job_unit,
    on_failure_unit,
    render_schedule_files,
    scheduled_hosts,
    scheduled_jobs,
)
from orchestrator.core.backups.upload_command import find_ignored_redirect, find_ignored_refusal
from orchestrator.core.backups.uploads import upload_program
from orchestrator.core.checks import blockers
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.monitor.state import BackupState
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.core.plans.steps import query_script
from orchestrator.core.report.backups.results import ScheduleChange
from orchestrator.core.report.backups.schedule import schedule_lines
from orchestrator.core.report.runs.first_run import FirstRun
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import (
    group_reasons,
    hosts_by_cause,
    join_lines,
    join_names,
    one_per_line,
    pluralize,
    printable,
)
from orchestrator.core.timeouts import SCHEDULED_BACKUP_S
from orchestrator.distros.host_files import config_paths
from orchestrator.distros.rebuild.mounts import evaluate_mounts
from orchestrator.engine.observe import Observation
from orchestrator.errors import (
    RefusedError,
    UnreachableError,
    UsageError,
    suggest_retry,
)

_Schedules = Mapping[str, MasterSchedule]
_JOB_ACTIVITIES = {
    "backup": "taking a backup",
    "verify": "test-restoring the backup",
    "wal": "archiving the WAL",
    "secrets": "saving the certificates and keys",
    "upload": "uploading the newest files",
}


@dataclass(frozen=True, slots=True)
class ScheduleChoices:
    """What the command line says besides the settings. ``typed`` has the names of its options, as in a `NextStep`."""

    typed: frozenset[str] = frozenset()
    overrides: frozenset[str] = frozenset()
    unencrypted: bool = False


@dataclass(frozen=True, slots=True)
class ScheduleRequest:
    """A schedule to install.

    Attributes:
        settings: None removes the schedule. An empty directory stands for the default one.
        preview: Called with the change before the operator confirms it.
    """

    settings: ScheduleSettings | None
    choices: ScheduleChoices
    dry_run: bool
    preview: Callable[[ScheduleChange], None]


async def schedule_backups(request: ScheduleRequest, session: Session) -> CompletedRun | FirstRun | ScheduleChange:
    cluster = await session.cluster()
    settings = request.settings
    if settings:
        settings = replace(settings, directory=backup_directory(cluster.inventory.cluster, settings.directory))
    change = await plan_schedule(cluster, settings, request.choices)
    if request.dry_run or not change.plan:
        return change
    with session.reporter.suspended():
        request.preview(change)
        await confirm_name(cluster.inventory.cluster, session.confirm)
    installation = await run_plan(cluster, change.plan)
    if settings and change.first_jobs:
        return await _run_first_jobs(cluster, installation, change.first_jobs, settings.directory)
    return installation


async def plan_schedule(
    cluster: Cluster, settings: ScheduleSettings | None, choices: ScheduleChoices
) -> ScheduleChange:
    """Plan the installation of a backup schedule, or its removal if ``settings`` is None.

    This changes nothing on the hosts. Raises RefusedError.
    """
    observation, installed = await _observe(cluster, settings)
    facts_by_host = observation.facts_by_host
    if settings:
        findings = await _check_settings(cluster, facts_by_host, installed, settings, choices)
        desired = await _render_files(cluster, facts_by_host, installed, settings)
        first_jobs = _first_jobs(cluster.inventory, installed, desired, settings)
        change = ScheduleChange(
            (),
            restore_blockers=find_lasting_blockers(cluster, observation, None),
            upload_warning=find_ignored_refusal(settings.upload) or find_ignored_redirect(settings.upload),
            findings=findings,
            first_jobs=first_jobs,
        )
    else:
        desired = {name: {} for name in installed}
        change = ScheduleChange(())
    changing = {name: files for name, files in desired.items() if _differs(installed[name], files)}
    diffs = tuple(
        line for name in sorted(changing) for line in diff_schedule_files(installed[name].files, desired[name], name)
    )
    summary = schedule_lines(cluster.inventory, settings, installed, changing, change.first_jobs)
    change = replace(change, diffs=diffs, summary=summary)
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


async def _observe(cluster: Cluster, settings: ScheduleSettings | None) -> tuple[Observation, _Schedules]:
    cluster.require_masters_connected()
    masters = {host.name for host in cluster.inventory.masters}
    observation = await cluster.observe({host.name for host in cluster.inventory.hosts_to_stop})
    facts_by_host = observation.facts_by_host
    refusals.refuse_locked(observation)
    concerned = facts_by_host.keys() if settings and settings.with_secrets else masters & facts_by_host.keys()
    refusals.refuse_blocked(fault for name in sorted(concerned) for fault in facts_by_host[name].faults)
    installed, unreachable = await query_schedules(cluster)
    if unreachable:
        reasons = group_reasons(unreachable)
        raise UnreachableError(one_per_line("cannot read the schedule", reasons), suggest_retry())
    return observation, installed


async def _check_settings(
    cluster: Cluster,
    facts_by_host: Mapping[str, HostFacts],
    schedules: _Schedules,
    settings: ScheduleSettings,
    choices: ScheduleChoices,
) -> tuple[Finding, ...]:
    """Raise RefusedError if the schedule would lose or expose data, or fill a disk. Return the warnings."""
    inventory = cluster.inventory
    if settings.master_count and settings.master_count > len(inventory.masters):
        masters = pluralize(len(inventory.masters), "master")
        raise UsageError(f"--on {settings.master_count}: the inventory has {masters}")
    installed = installed_settings(inventory, schedules)
    disks = await _measure_disks(cluster, facts_by_host, settings)
    losses = []
    if installed:
        measured = [disk for disk in disks.values() if disk]
        omissions = check_omissions(installed, settings, choices.typed, measured)
        losses = [apply_overrides(loss, choices.overrides) for loss in omissions]
        if blockers(losses):
            keeping = suggest_keeping(
                inventory.cluster, installed, settings, choices.typed, choices.overrides, measured
            )
            raise RefusedError(refusals.describe_blockers(losses), keeping)
    refuse_unsafe_upload(installed, settings, unencrypted=choices.unencrypted)
    room = [apply_overrides(finding, choices.overrides) for finding in check_room(installed, settings, disks)]
    if blockers(room):
        raise RefusedError(refusals.describe_blockers(room), suggest_fewer(disks))
    return (*losses, *room)


async def _measure_disks(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], settings: ScheduleSettings
) -> dict[str, BackupDisk | None]:
    names = list(backup_offsets(cluster.inventory, settings))
    values = {"folder": settings.directory, "cluster": cluster.inventory.cluster}
    script = query_script("observe/backup_disk.sh", values)
    outputs = await asyncio.gather(*(cluster.query(name, script) for name in names))
    backup_bytes = estimate_backup_bytes(facts_by_host.values())
    return {name: read_disk(output.text, backup_bytes) for name, output in zip(names, outputs, strict=True)}


async def _render_files(
    cluster: Cluster, facts_by_host: Mapping[str, HostFacts], installed: _Schedules, settings: ScheduleSettings
) -> dict[str, dict[str, str]]:
    scheduled = scheduled_hosts(cluster.inventory, settings)
    _require_systemd(installed, scheduled)
    mount_points = await _require_ready_hosts(cluster, scheduled, settings)
    hosts = cluster.inventory.hosts_to_stop
    paths = {host.name: config_paths(cluster.distro, host, facts_by_host[host.name]) for host in hosts}
    mounts = {host.name: evaluate_mounts(facts_by_host[host.name].pods) for host in hosts}
    files_by_host = render_schedule_files(
        cluster.inventory,
        facts_by_host,
        cluster.distro,
        cluster.scripts,
        read_templates(),
        settings,
        paths,
        mounts,
        mount_points,
    )
    return {name: files for name, files in files_by_host.items() if installed[name].systemd}


def _first_jobs(
    inventory: Inventory, installed: _Schedules, desired: Mapping[str, Mapping[str, str]], settings: ScheduleSettings
) -> dict[str, tuple[str, ...]]:
    jobs_by_host = {}
    for name, files in desired.items():
        host = inventory.host(name)
        before = scheduled_jobs(host, inventory.cluster, installed[name].files)
        after = scheduled_jobs(host, inventory.cluster, files)
        if jobs := choose_first_jobs(installed[name].settings, settings, before, after):
            jobs_by_host[name] = jobs
    return jobs_by_host


def _differs(installed: MasterSchedule, files: dict[str, str]) -> bool:
    """Return whether a master has other schedule files than ``files``, or has them but its timer is not active."""
    return dict(installed.files) != files or (installed.has_jobs and not installed.active)


def _require_systemd(installed: _Schedules, names: list[str]) -> None:
    if lacking := [name for name in names if not installed[name].systemd]:
        raise RefusedError(
            f"{join_names(lacking)} cannot run timers without systemd: run `orchestrator backup` from cron"
        )


async def _require_ready_hosts(cluster: Cluster, names: list[str], settings: ScheduleSettings) -> dict[str, str]:
    """Return the mount point of each host's backup directory. Raises RefusedError if a host is not ready.

    A host is not ready if other users could modify its backups, or if it cannot encrypt the backups. It is also not
    ready if it lacks the systemd unit that should be started when a backup fails, or a program that a job needs.
    """
    unit = on_failure_unit(settings.on_failure, cluster.inventory.cluster)
    values = {"folder": settings.directory, "on_failure": unit, "wal": "yes" if settings.wal else ""}
    values |= {"upload": settings.upload, "program": upload_program(settings.upload)}
    values["secrets"] = "yes" if settings.with_secrets else ""
    script = query_script("backup/is_ready.sh", {**values, "recipients": settings.age_options})
    outputs = await asyncio.gather(*(cluster.query(name, script) for name in names))
    reasons = {}
    for name, output in zip(names, outputs, strict=True):
        if output.failure or output.exit_code != 0:
            reasons[name] = printable(join_lines(output.text) or output.reason)
    if reasons:
        lines = [f"{hosts} cannot take these backups: {cause}" for cause, hosts in hosts_by_cause(reasons).items()]
        raise RefusedError("\n  ".join(lines))
    mount_points = {name: output.text.strip() for name, output in zip(names, outputs, strict=True)}
    return {name: path for name, path in mount_points.items() if is_host_path(path)}


async def _run_first_jobs(
    cluster: Cluster, installation: CompletedRun, jobs_by_host: Mapping[str, Sequence[str]], directory: str
) -> FirstRun:
    """Run the jobs of a new schedule once, as their timers would."""
    state = await observe_backups(cluster)
    ready = [host for host in jobs_by_host if _can_run(state, host)]
    results = await asyncio.gather(*(_run_on_host(cluster, host, jobs_by_host[host], directory) for host in ready))
    postponed = tuple(host for host in jobs_by_host if host not in ready)
    return FirstRun(installation, tuple(result for of_host in results for result in of_host), postponed)


def _can_run(state: BackupState, host: str) -> bool:
    if host in state.scheduled:
        return host in state.with_data
    return bool(state.with_data)


async def _run_on_host(cluster: Cluster, host: str, jobs: Sequence[str], directory: str) -> list[JobResult]:
    name = cluster.inventory.cluster
    results: list[JobResult] = []
    schedule = MasterSchedule(host, {})
    for job in jobs:
        unit = job_unit(job, name)
        script = query_script("backup/run_job.sh", {"unit": unit}, timeout_s=SCHEDULED_BACKUP_S)
        if job == "upload":
            names = newest_files(results, schedule)
            if not names:  # the job that was to make them has failed
                break
            script = _upload_script(unit, directory, f"{name}.{host}", names)
        cluster.reporter.note(f"{_JOB_ACTIVITIES[job]} on {host}")
        output = await cluster.query(host, script)
        schedules, unread = await query_schedules(cluster, [host])
        if output.failure or host not in schedules:
            what = f"its outcome is unknown: {unread.get(host) or output.reason}"
            return [*results, JobResult(host=host, job=job, is_good=False, what=what)]
        schedule = schedules[host]
        result = evaluate_job(job, unit, output.exit_code == 0, schedule)
        results.append(result)
        if job == "backup" and not result.is_good:  # the other jobs would fail for the same reason
            break
    return results


def _upload_script(unit: str, directory: str, uploader: str, names: tuple[str, ...]) -> Script:
    values = {"unit": unit, "folder": directory, "uploader": uploader}
    return query_script("backup/await_upload.sh", {**values, "names": names}, timeout_s=SCHEDULED_BACKUP_S)
