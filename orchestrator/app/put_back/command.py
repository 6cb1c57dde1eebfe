"""The `put-back` command, which restores the masters' files from an archive of `backup --with-secrets`."""

import os
import posixpath
from collections.abc import Callable, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass
from pathlib import Path

from orchestrator.app.diagnosis.gather import diagnose_control_plane
from orchestrator.app.put_back.bundles import BundleRun
from orchestrator.app.put_back.choice import ChosenFiles, DamagedCluster
from orchestrator.app.put_back.fit import Fit, check_replaced_files
from orchestrator.app.put_back.host_files import require_own_archive
from orchestrator.app.put_back.source import ArchiveSource, find_earlier, open_source
from orchestrator.app.put_back.units import refuse_running, suggest_start
from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.listing import read_history
from orchestrator.app.runs.options import RunOptions
from orchestrator.app.session import refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_plan
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.session import Session
from orchestrator.app.sources.archives import Archive, split_address
from orchestrator.core.backups.archive_choice import ALL_HOSTS, parse_archive_names
from orchestrator.core.backups.extraction import suggest_extraction
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.backups.locations import IDENTITY_FILE_VARIABLE, Location, parse_location
from orchestrator.core.checks import blockers
from orchestrator.core.checks.key_trial import key_blockers
from orchestrator.core.diagnosis.observations.symptoms import Symptoms
from orchestrator.core.diagnosis.state import ServiceKind
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.inventory.host_commands import edit_command, suggest_on_host, suggest_on_hosts
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, warn
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.put_back import HostFileSet, PutBackPlanner
from orchestrator.core.plans.put_back_files import Reason, in_writing_order
from orchestrator.core.report.put_back import PutBackPlan
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import format_utc, join_names, printable, shell_line
from orchestrator.errors import KEY_FILE, RefusedError, Task, suggest_command, suggest_retry, suggest_variant

_VETOES = {
    Reason.PEER_DIFFERS: ("the archive's {paths} is not what {detail} uses", "copy it from {detail}"),
    Reason.EXPIRED: ("the archive's certificate for {paths} has expired", "renew the master's own, which makes a key"),
    Reason.OTHER_DATA: ("the archive's {paths} does not use the data in {detail}", "correct the manifest by hand"),
}
"""What to say if a faulty file stays, and the remedy."""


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
    if request.dry_run and planned.plan:
        return _as_dry_run(planned)
    if planned.refusal or not planned.plan:
        return planned
    # The findings are printed with the plan, so the preview leaves them out.
    request.preview(replace(planned, findings=(), next_step=None))
    await confirm_plan(session, planned.plan)
    attempt = Attempt(RunOptions(identity=request.identity), extension=BundleRun)
    completed = await run_plan(cluster, planned.plan, attempt)
    return replace(completed, result=replace(completed.result, next_step=planned.next_step))


def _as_dry_run(planned: PutBackPlan) -> PutBackPlan:
    """Turn the refusal over a running unit into a warning, whose command precedes the real run."""
    run = suggest_variant("put-back")
    if planned.refusal is None or planned.refusal.next_step is None:
        return replace(planned, next_step=run)
    stop = planned.refusal.next_step
    findings = (*planned.findings, warn(Check.FILES_DIFFER, "", planned.refusal.message, ""))
    return replace(planned, findings=findings, refusal=None, next_step=replace(stop, then=(*stop.then[:-1], run)))


async def plan_put_back(
    cluster: Cluster, address: str, identity: Path | None = None, overrides: frozenset[str] = frozenset()
) -> PutBackPlan:
    """Choose the files to write from the archive at ``address``, without changing anything.

    Raises RefusedError if the archive is from another cluster. Any later refusal is part of the result, so that the
    operator sees the files too. The result's next step is what follows the run.
    """
    source = await open_source(address, identity, cluster)
    archive = source.archive
    require_own_archive(cluster, archive)
    cluster.require_masters_connected()
    names = [host.name for host in cluster.inventory.hosts_to_stop]
    observation = await cluster.observe(names)
    refusals.refuse_locked(observation)
    cluster.reporter.note("looking for the fault")
    diagnosis = await diagnose_control_plane(cluster, read_history)
    damaged = DamagedCluster(cluster, {name: observation.facts_by_host[name] for name in names}, diagnosis.state)
    chosen = await damaged.choose_files(archive, reverts_all=Check.FILES_DIFFER in overrides)
    shown = _list_files(chosen, source, cluster)
    writing = {host: each for host, each in chosen.items() if each.has_writes}
    if refusal := await _refuse_useless(source, chosen, damaged, identity, has_writes=bool(writing)):
        return replace(shown, refusal=refusal)
    if obstacles := [*each.compared.obstacles() for each in writing.values()]:
        return replace(shown, refusal=RefusedError("\n  ".join(obstacles)))
    if not writing:
        return replace(shown, next_step=suggest_command("check", without=None))
    return await _with_plan(shown, archive, writing, damaged, overrides, identity)


def _list_files(chosen: Mapping[str, ChosenFiles], source: ArchiveSource, cluster: Cluster) -> PutBackPlan:
    states = {}
    choices = {}
    findings: list[Finding] = []
    for host, files in chosen.items():
        states[host] = files.compared.states
        choices[host] = files.choices
        findings += _report_vetoes(host, files)
    not_in_archive = tuple(host.name for host in cluster.inventory.hosts_to_stop if host.name not in chosen)
    return PutBackPlan(states, not_in_archive, choices, source.saved_s, cluster.clock.time(), tuple(findings))


def _report_vetoes(host: str, chosen: ChosenFiles) -> Iterator[Finding]:
    groups: dict[tuple[Reason, str], list[str]] = {}
    for path, choice in chosen.choices.items():
        if choice.reason in _VETOES:
            groups.setdefault((choice.reason, choice.detail), []).append(path)
    for (reason, detail), paths in groups.items():
        what, remedy = (printable(text.format(paths=join_names(paths), detail=detail)) for text in _VETOES[reason])
        yield warn(Check.FILES_DIFFER, host, what, remedy)


async def _refuse_useless(
    source: ArchiveSource,
    chosen: Mapping[str, ChosenFiles],
    damaged: DamagedCluster,
    identity: Path | None,
    *,
    has_writes: bool,
) -> RefusedError | None:
    """Return the error if files are the fault, and the archive repairs none of them."""
    faults = {fault.host: fault for fault in damaged.state.repairable_file_faults}
    if not faults or any(each.repairs_fault for each in chosen.values()):
        return None
    hosts = [host for host in faults if host in chosen]
    if not hosts:
        return None if has_writes else RefusedError(f"the archive has no files of {join_names(list(faults))}")
    host = hosts[0]
    problem = f"on {host}, {faults[host].cause.summary}"
    vetoed = {choice.reason for path, choice in chosen[host].choices.items() if path in chosen[host].faulty}
    if vetoed:
        renewal = damaged.facts_by_host[host].renewal if Reason.EXPIRED in vetoed else ()
        step = suggest_on_host(host, [shell_line(renewal)], damaged.cluster.inventory) if renewal else None
        return None if has_writes else RefusedError(f"{problem}, but the archive's files would do harm", step)
    problem += f", and its archive of {format_utc(source.saved_s[host])} already has that mistake"
    if earlier := await find_earlier(source, hosts, damaged, identity):
        message = f"{problem}; the one of {earlier.about.taken_at_utc} differs"
        return RefusedError(message, suggest_retry(from_=earlier.address))
    if has_writes:
        return None
    cause = faults[host].cause
    step = suggest_on_host(host, cause.commands, damaged.cluster.inventory)
    return RefusedError(f"{problem}; no earlier archive differs, so {cause.remedy}", step)


async def _with_plan(
    shown: PutBackPlan,
    archive: Archive,
    writing: Mapping[str, ChosenFiles],
    damaged: DamagedCluster,
    overrides: frozenset[str],
    identity: Path | None,
) -> PutBackPlan:
    cluster = damaged.cluster
    paths = {host: in_writing_order(each.choices, each.compared.host.paths.manifests) for host, each in writing.items()}
    fit = await _check_fit(archive, paths, damaged)
    findings = (*shown.findings, *(apply_overrides(finding, overrides) for finding in fit.findings))
    if blockers(findings):
        return replace(shown, refusal=_refusal(findings, archive, paths, damaged, identity))
    changes = {}
    startable = {}
    for host, each in writing.items():
        change = replace(each.compared.change(), paths=paths[host])
        if _may_start(host, fit, damaged):
            startable[host] = change.units
            change = replace(change, units=())
        changes[host] = change
    inventory = cluster.inventory
    to_stop = {host: change.units for host, change in changes.items()}
    refusal = refuse_running(to_stop, damaged.facts_by_host, inventory)
    plan = replace(_assemble(archive, changes, damaged), findings=findings)
    # `--without` would tell `check` that those masters are lost for good.
    after = suggest_start(startable, damaged.facts_by_host, inventory, suggest_command("check", without=None))
    return replace(shown, findings=findings, plan=plan, refusal=refusal, next_step=after)


def _refusal(
    findings: Sequence[Finding],
    archive: Archive,
    paths: Mapping[str, tuple[str, ...]],
    damaged: DamagedCluster,
    identity: Path | None,
) -> RefusedError:
    refusal = RefusedError(refusals.describe_blockers(findings))
    blocked = {finding.host for finding in key_blockers(findings)}
    hosts = [host for host in paths if host in blocked and damaged.facts_by_host[host].api.encryption in paths[host]]
    if hosts:
        refusal.tasks = tuple(_merging_tasks(archive, hosts, damaged, identity))
        refusal.next_step = suggest_command("check", without=None)
    return refusal


async def _check_fit(archive: Archive, paths: Mapping[str, tuple[str, ...]], damaged: DamagedCluster) -> Fit:
    async def read_archived(host: str, path: str) -> str | None:
        return FileTree(archive.files[host]).text(path) or None

    servers = [service for service in damaged.state.services if service.kind is ServiceKind.API_SERVER]
    serving = [service.host for service in servers if service.works]
    cluster = damaged.cluster
    return await check_replaced_files(cluster, damaged.facts_by_host, paths, read_archived, serving=serving)


def _may_start(host: str, fit: Fit, damaged: DamagedCluster) -> bool:
    """Return whether the host's control plane may run with the archive's files, so that nothing need be stopped."""
    if blockers(fit.findings):  # the operator has overridden them, in order to restore other data first
        return False
    member = next((member for member in damaged.state.members if member.host == host), None)
    if member is None:  # it has only an API server
        return True
    has_data = bool(fit.facts_by_host[host].volume.members_on_disk)
    return has_data and member.is_listed and not (member.needs_new_data or damaged.state.split_sides)


def _assemble(archive: Archive, changes: Mapping[str, HostFileSet], damaged: DamagedCluster) -> Plan:
    cluster = damaged.cluster
    run = new_run_id(cluster.clock)
    upload_bytes = sum(change.archive.size_bytes for change in changes.values())
    phases = PutBackPlanner(cluster.inventory, changes, run, laptop_name()).phases()
    estimate = replace(no_outage_estimate(10), upload_bytes=upload_bytes)
    plan = assemble_plan(cluster, PlanKind.PUT_BACK, run, damaged.facts_by_host, phases, estimate)
    return replace(plan, snapshot_path=archive.address, inventory_path=cluster.inventory_path)


def _merging_tasks(
    archive: Archive, hosts: Sequence[str], damaged: DamagedCluster, identity: Path | None
) -> Iterator[Task]:
    """Yield the way on if objects are stored with both the current encryption key and the archive's.

    ``hosts`` would lose a key if they got the archive's encryption configuration.
    """
    inventory = damaged.cluster.inventory
    first = hosts[0]
    path = damaged.facts_by_host[first].api.encryption
    member = first + FileTree(archive.files[first]).resolve(path)
    key = str(identity or os.environ.get(IDENTITY_FILE_VARIABLE) or KEY_FILE)
    extraction = suggest_extraction(_location_of(first, archive), member, key, inventory)
    yield Task(f"Copy the archive's {path} into a private file, whose name this prints:", extraction)
    for host in hosts:
        facts = damaged.facts_by_host[host]
        server = Subject(ControlPlaneComponent.API_SERVER, inventory.host(host), facts, Symptoms())
        commands = [edit_command([facts.api.encryption]), *server.restart("", "").commands]
        text = f"Add that file's keys to the current ones on {host}. This then restarts its API server:"
        yield Task(text, suggest_on_hosts({host: commands}, inventory))
    yield Task("Delete the private file, and check again:")


def _location_of(host: str, archive: Archive) -> Location:
    """Return the part of a joint address that has the host's files. As in `combine_archives`, the last one wins."""
    parts = split_address(archive.address)
    for part in reversed(parts):
        names = parse_archive_names([posixpath.basename(part)], archive.about.cluster)
        if names and names[0].host in (host, ALL_HOSTS):
            return parse_location(part)
    return parse_location(parts[-1])
