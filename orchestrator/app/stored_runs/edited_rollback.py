"""A rollback that restores an edited copy of the set-aside data.

A disk, a primary or a PV may need that. Otherwise the copy is optional: it keeps Jobs from repeating their work, or
raises the revision, so that nothing must restart. The plain rollback, which only renames directories, is planned first.
It remains the way back if anything here fails.
"""

import asyncio
import math
import secrets
from collections.abc import Awaitable, Mapping, Sequence
from contextlib import suppress
from copy import replace
from dataclasses import dataclass, field
from pathlib import Path
from typing import override

from orchestrator.app.restore.checks import CheckedRestore, examine_restore
from orchestrator.app.restore.planning import RestoreForecast, forecast_checked, forecast_without_edits, plan_forecast
from orchestrator.app.restore.request import PlanRequest, PreparedRestore
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.runs.remake import remake_snapshot
from orchestrator.app.runs.takeover import Predecessor
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.host_pods import read_host_pods
from orchestrator.app.session.live_keys import list_live_directory
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.app.session.terminal import unless_interrupted
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.app.stored_runs.loading import LoadedRun
from orchestrator.core import timeouts
from orchestrator.core.applications.rollback import (
    CopyBudget,
    CopyNeed,
    may_have_stateful_data,
    restored_by,
    revision_helps,
    suspect_disks,
    with_doubted_databases,
    with_risks,
    with_unknown_jobs,
)
from orchestrator.core.applications.scope import Purpose
from orchestrator.core.applications.volumes import VOLUME
from orchestrator.core.backups.locations import LocalLocation
from orchestrator.core.checks import blockers
from orchestrator.core.checks.key_trial import key_blockers
from orchestrator.core.checks.v2_store import NO_COPY_OF_V2, has_v2_store
from orchestrator.core.checks.volume import WAL_SEGMENT_BYTES
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.disks import DiskUse
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.stored_data import OLD_DATA_NAME
from orchestrator.core.leaders.protection import check_leaders
from orchestrator.core.leaders.wording import with_unedited_leaders
from orchestrator.core.model.applications import Applications, RestoredObjects, holds_back_jobs, needs_copy
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.undo.edited import as_rollback, copy_obstacle, may_have_served
from orchestrator.core.plans.undo.target import RollbackLoss
from orchestrator.core.plans.workers import with_rollback_restart
from orchestrator.core.runs.unresumable import with_fallback
from orchestrator.core.text import format_duration, format_size
from orchestrator.core.transfer.relay import count_laptop_uploads
from orchestrator.core.verification.api_queries import ready_checks
from orchestrator.engine.observe import read_newest_attempt_name
from orchestrator.errors import HaltedError, OrchestratorError
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.attachments import CsiDisk
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.ports import HostReadError
lazy from orchestrator.app.salvage.set_aside import SetAsideData, find_set_aside

_SAMPLE_BYTES = 256 << 10
_SAMPLE_LIMIT_S = 5


@dataclass(frozen=True, slots=True)
class ChosenRollback:
    """``file`` is the edited copy, if the plan has one. ``disks`` are those of the hosts, if they needed no edit.

    ``findings`` may block the rollback.
    """

    plan: Plan
    file: Path | None = None
    disks: Mapping[str, Sequence[DiskUse]] = field(default_factory=dict)
    carried: bytes = b""
    findings: tuple[Finding, ...] = ()

    @property
    def overrides(self) -> set[str]:
        return {finding.name for finding in self.findings}

    async def have_disks_moved(self, cluster: Cluster) -> bool:
        if not any(self.disks.values()):
            return False
        current = (await read_host_pods(cluster)).disks
        return any(_mounted(current[host]) != _mounted(self.disks[host]) for host in current.keys() & self.disks.keys())


def _mounted(uses: Sequence[DiskUse]) -> set[CsiDisk]:
    return {use.disk for use in uses if use.is_mounted}


@dataclass(frozen=True)
class _PreparedRollback(PreparedRestore):
    restore: Plan

    data_name = OLD_DATA_NAME

    @property
    @override
    def rolled_back(self) -> RestoredObjects:
        return restored_by(self.restore)


@dataclass(frozen=True, slots=True)
class RollbackRequest:
    """A rollback whose way is still to be chosen.

    Attributes:
        plain: The plan that only renames directories.
        loss: What that plan loses.
        target: The restore.
        failed: An unfinished rollback of the same restore, which this one replaces.
        overrides: Those of this command. The plain plan also has the restore's.
    """

    plain: Plan
    loss: RollbackLoss
    target: LoadedRun
    failed: LoadedRun | None
    facts_by_host: Mapping[str, HostFacts]
    overrides: frozenset[str] = frozenset()
    protects: bool = True
    will_prompt: bool = False

    @property
    def latest(self) -> LoadedRun:
        return self.failed or self.target

    @property
    def has_v2_store(self) -> bool:
        return has_v2_store(self.facts_by_host.values())


class EditedRollbackRun(RunExtension):
    @override
    async def remake_snapshot(self, session: Session) -> Path:
        try:
            source = await self._salvage_during_run(session)
            return await remake_snapshot(session, self.plan, source.path, None)
        except (OrchestratorError, HostReadError) as error:
            halted = HaltedError("the copy of the data from before the restore cannot be created again")
            raise with_fallback(halted, self.plan, PhaseName.STAGE) from error

    async def _salvage_during_run(self, session: Session) -> ReadableSnapshot:
        """Return the connections to this run afterwards: a salvage settles them for runs of its own."""
        remotes = self.cluster.remotes
        run = self.plan.run
        masters = self.plan.inventory.masters
        attempts = {host.name: await read_newest_attempt_name(remotes, host, run) for host in masters}
        try:
            old_data = await find_set_aside(self.plan.undoes, session)
            return await old_data.salvage()
        finally:
            for host, attempt in attempts.items():  # the host's next step reports a failure
                await remotes[host].settle(run, attempt, timeouts.SETTLE_WAIT_S)


async def choose_rollback(request: RollbackRequest, outer: Session) -> ChosenRollback:
    """Choose between the plain rollback and a copy. Raises RefusedError if the old data shows a blocker.

    a copy could serve    API     the old data is read                       if that fails
    data                  up      for as long as it takes                    plain, and every moved disk is suspected
    data                  down    for a few minutes                          the same
    Jobs                  up      if the copy's estimate is 15 minutes       plain, with a warning
    Jobs                  down    if it is a minute                          the same
    only the revision     up      as for Jobs; a minute with --no-protect    plain
    only the revision     down    not at all

    If etcd has a v2 store, which a copy would lack, only the first two rows lead to a copy.
    """
    restore = request.target.plan
    if request.plain.leaves_no_quorum or not may_have_served(restore, request.target.state.records):
        return ChosenRollback(request.plain)
    cluster = replace(request.target.cluster)  # the checks complete its inventory
    need = await _find_need(request, cluster)
    if not any(need):
        return ChosenRollback(request.plain)
    obstacle = copy_obstacle(restore, request.failed.state.records if request.failed else None)
    chosen = Unavailable(obstacle) if obstacle else await _try_copy(request, need, cluster, outer)
    if isinstance(chosen, Unavailable):
        return await _without_old_data(request, need, cluster, chosen.reason)
    refuse_blocked(chosen.findings)
    return chosen


async def _find_need(request: RollbackRequest, cluster: Cluster) -> CopyNeed:
    restore = request.target.plan
    may_raise_revision = not request.failed and not request.has_v2_store
    return CopyNeed(
        for_data=may_have_stateful_data(restore) or await _has_live_volumes(request, cluster),
        for_jobs=request.protects and restored_by(restore).has_work,
        for_revision=may_raise_revision and revision_helps(request.plain, restore, cluster.inventory),
    )


async def _has_live_volumes(request: RollbackRequest, cluster: Cluster) -> bool:
    """Return whether a cluster without PVs has got one since the restore."""
    cost = request.target.plan.cost
    member = newest_serving_member({host.name: request.facts_by_host[host.name] for host in cluster.inventory.masters})
    if member and cost:
        with suppress(ResponseError):
            directory = OutlineStore(cost.prefix.encode()).etcd_key(VOLUME, "")
            return bool(await list_live_directory(cluster, member, directory))
    workloads = await read_host_pods(cluster)
    return any(pod.volumes for pods in workloads.pods.values() for pod in pods)


async def _try_copy(
    request: RollbackRequest, need: CopyNeed, cluster: Cluster, outer: Session
) -> ChosenRollback | Unavailable:
    plain = request.plain
    restore = request.target.plan
    if request.has_v2_store and not need.for_data:
        return Unavailable(NO_COPY_OF_V2)
    # Wait long only while an API server is ready, and no unfinished run keeps anything else down.
    is_up = not request.latest.state.run_locks and await _is_api_ready(plain, cluster)
    if not (is_up or need.for_data or need.for_jobs):
        return ChosenRollback(plain)
    link_s_per_byte = math.inf
    if need.for_jobs or need.for_revision:
        link_s_per_byte = await _seconds_per_byte(cluster, plain.masters[0])
    uploads = count_laptop_uploads(restore.relay, plain.masters)
    budget = CopyBudget.of(link_s_per_byte, uploads, is_up=is_up, protects=request.protects)
    if not (need.for_data or budget.is_measured):
        return Unavailable("the link to the masters is too slow")
    session = Session.on(cluster)
    outer.cleanup.push_async_callback(session.cleanup.aclose)
    cluster.reporter.note("reading the data from before the restore, to roll back through a copy of it")
    if request.will_prompt:
        cluster.reporter.note("to skip this, press Ctrl-C: you will be offered the plain rollback, with its risks")
    work = _choose_in_time(request, need, session, budget, is_up=is_up)
    chosen = await unless_interrupted(work, cluster.stop, will_prompt=request.will_prompt)
    return chosen or Unavailable("you have interrupted the reading of the old data")


async def _choose_in_time(
    request: RollbackRequest, need: CopyNeed, session: Session, budget: CopyBudget, *, is_up: bool
) -> ChosenRollback | Unavailable:
    """Find the size of the old data first, because the time limit of an optional copy depends on it."""
    cluster = await session.cluster(needs=())
    restore = request.target.plan
    began_s = cluster.clock.monotonic()
    limit_s = _time_limit_s(restore, is_up=is_up) if need.for_data else timeouts.OPTIONAL_COPY_S
    old_data = await optional(find_set_aside(restore.run, session), limit_s)
    if isinstance(old_data, Unavailable):
        return old_data
    size = format_size(old_data.size_bytes)
    estimate_s = budget.estimate_s(old_data.size_bytes)
    if not (need.for_data or budget.allows(old_data.size_bytes)):
        return Unavailable(f"a copy of {size} would take about {format_duration(estimate_s)} over this link")
    if budget.is_measured:
        cluster.reporter.note(f"a copy of {size} takes about {format_duration(estimate_s)}")
    work = _choose(request, need, session, old_data, budget)
    if not need.for_data:
        limit_s = budget.reading_limit_s(old_data.size_bytes)
        work = _while_api_is_up(work, request.plain, cluster)
    return await optional(work, max(limit_s - (cluster.clock.monotonic() - began_s), 0))


async def _while_api_is_up(work: Awaitable[ChosenRollback], plain: Plan, cluster: Cluster) -> ChosenRollback:
    """Raise OrchestratorError if the wait has become an outage that is longer than an urgent rollback's."""
    task = asyncio.ensure_future(work)
    try:
        await asyncio.wait([task], timeout=timeouts.OPTIONAL_COPY_S)
        while not task.done():
            if not await _is_api_ready(plain, cluster) and not task.done():
                raise OrchestratorError("no API server is ready any more")
            await asyncio.wait([task], timeout=timeouts.API_RECHECK_S)
        return task.result()
    finally:
        task.cancel()
        await asyncio.wait([task])


async def _without_old_data(
    request: RollbackRequest, need: CopyNeed, cluster: Cluster, obstacle: str
) -> ChosenRollback:
    plain = request.plain
    if need.for_data:
        workloads = await read_host_pods(cluster)
        disks_by_node = {cluster.inventory.host(host).node: uses for host, uses in workloads.disks.items()}
        failed = request.failed.plan if request.failed else None
        return _unprotected(plain, suspect_disks(request.target.plan, disks_by_node, failed), obstacle)
    cluster.reporter.note(f"rolling back without a copy: {obstacle}")
    if need.for_jobs:
        applications = with_unknown_jobs(plain.applications or Applications(), obstacle)
        return ChosenRollback(replace(plain, applications=applications))
    return ChosenRollback(plain)


def _time_limit_s(restore: Plan, *, is_up: bool) -> float:
    assert restore.snapshot is not None
    return timeouts.COPY_S if is_up else 4 * timeouts.reading_s(restore.snapshot.size_bytes + WAL_SEGMENT_BYTES)


async def _is_api_ready(plain: Plan, cluster: Cluster) -> bool:
    queries = []
    for host, check in ready_checks(plain).items():
        private = f"{cluster.inventory.host(host).paths.state}/{plain.undoes}"  # the rollback has no directory yet
        queries.append(cluster.query(host, replace(check, values={**check.values, "private": private})))
    return any(output.exit_code == 0 for output in await asyncio.gather(*queries))


async def _choose(
    request: RollbackRequest, need: CopyNeed, session: Session, old_data: SetAsideData, budget: CopyBudget
) -> ChosenRollback:
    cluster = await session.cluster(needs=())
    plain = request.plain
    source = await old_data.salvage()
    checked = await examine_restore(await _prepare(request, source, session), cluster)
    if unreadable := key_blockers(checked.preflight.findings):  # the plain rollback would start on the same data
        findings = tuple(apply_overrides(finding, request.overrides) for finding in unreadable)
        return replace(_unprotected(plain, Applications(), unreadable[0].what), findings=findings)
    forecast = await forecast_checked(checked, session)
    if forecast.effects.parking is None:
        raise OrchestratorError("the applications cannot be examined")
    is_small = budget.allows(checked.scan.facts.size_bytes)
    chosen = await _choose_by_edits(request, need, checked, forecast, session, is_small=is_small)
    if chosen.file and is_small and not budget.is_urgent:  # its upload may take as long
        size_bytes = max(old_data.size_bytes, checked.scan.facts.size_bytes)
        estimate = replace(chosen.plan.estimate, copy_s=round(budget.estimate_s(size_bytes)))
        chosen = replace(chosen, plan=replace(chosen.plan, estimate=estimate))
    if request.protects:
        return chosen
    # Without a fence, such a database gets a stale primary. As in a restore, that also needs the override.
    stale = check_leaders(forecast.effects.applications.leaders or (), is_rollback=True, protects=False)
    return replace(chosen, findings=tuple(apply_overrides(finding, request.overrides) for finding in stale))


async def _choose_by_edits(
    request: RollbackRequest,
    need: CopyNeed,
    checked: CheckedRestore,
    forecast: RestoreForecast,
    session: Session,
    *,
    is_small: bool,
) -> ChosenRollback:
    """Make the copy if it is worth its time. If it cannot be made, the plain rollback lists the risks.

    the copy would edit          it is made
    disks, PVs or primaries      always
    only Jobs and CronJobs       if its estimate is within the budget, and etcd has no v2 store
    nothing but the revision     likewise, and only with a quorum
    """
    cluster = await session.cluster(needs=())
    plain = request.plain
    effects = forecast.effects
    if needs_copy(effects.writes) or holds_back_jobs(effects.writes):
        if needs_copy(effects.writes) or (is_small and not request.has_v2_store):
            chosen = await _plan_copy(request, checked, forecast, session)
        elif request.has_v2_store:
            chosen = Unavailable(NO_COPY_OF_V2)
        else:
            chosen = Unavailable("the old data is too large to copy only for Jobs")
        if isinstance(chosen, Unavailable):
            unedited = await forecast_without_edits(checked, forecast, cluster)
            return _unprotected(plain, unedited.applications, chosen.reason)
        return chosen if needs_copy(effects.writes) else replace(chosen, disks=forecast.workloads.disks)
    if need.for_revision and forecast.bump_by and checked.has_quorum and is_small:
        chosen = await _plan_copy(request, checked, forecast, session)
        if not isinstance(chosen, Unavailable):
            return replace(chosen, disks=forecast.workloads.disks)
        cluster.reporter.note(f"rolling back without a copy: {chosen.reason}")
    if not (need.for_data or effects.applications.lacking_keys):
        return ChosenRollback(plain)
    return replace(_unprotected(plain, effects.applications, None), disks=forecast.workloads.disks)


async def _plan_copy(
    request: RollbackRequest, checked: CheckedRestore, forecast: RestoreForecast, session: Session
) -> ChosenRollback | Unavailable:
    for finding in blockers(checked.preflight.findings):
        return Unavailable(f"{finding.name}: {finding.what}")
    cluster = await session.cluster(needs=())
    if not forecast.bump_by:
        cluster.inventory = with_rollback_restart(cluster.inventory)
    predecessor = checked.predecessor or Predecessor(request.latest.plan.run, None, has_started_etcd=True)
    found = check_leaders(forecast.effects.applications.leaders or (), is_rollback=True)
    findings = tuple(apply_overrides(finding, request.overrides) for finding in found)
    work = plan_forecast(replace(checked, predecessor=predecessor), forecast, session, request.plain.run, findings)
    planned = await optional(work, timeouts.COPY_S)
    if isinstance(planned, Unavailable):
        return planned
    plan = as_rollback(planned.preview.plan, request.plain, request.loss, cluster.scripts)
    return ChosenRollback(plan, planned.file, carried=planned.carried, findings=findings)


async def _prepare(request: RollbackRequest, source: ReadableSnapshot, session: Session) -> _PreparedRollback:
    restore = request.target.plan
    latest = request.latest
    overrides = frozenset((*request.plain.overrides, Check.QUORUM_HEALTHY))
    tool = Path(restore.tool.path) if restore.tool and latest.is_ours else None  # a host's plan could name any file
    wanted = PlanRequest(
        snapshot=SnapshotRequest(LocalLocation(str(source.path))),
        overrides=overrides,
        strategy=restore.strategy,
        tool=tool,
        take_over=latest.plan.run if latest.state.run_locks else "",
        protects=request.protects,
        purpose=Purpose.ROLLBACK,
    )
    scan = await scan_snapshot(await session.cluster(needs=()), source.path, overrides)
    return _PreparedRollback(wanted, source, scan, restore)


def _unprotected(plain: Plan, found: Applications, obstacle: str | None) -> ChosenRollback:
    applications = with_risks(plain.applications or Applications(), found, obstacle)
    if found.leaders is not None:
        applications = with_unedited_leaders(applications, found.leaders)
    applications = with_doubted_databases(applications, found.ready)
    return ChosenRollback(replace(plain, applications=applications))


async def _seconds_per_byte(cluster: Cluster, host: str) -> float:
    """Return the time to send a byte and to get one back, apart from the latency. It is infinite if that is unknown."""
    times_s = []
    for size_bytes in (1, 1, _SAMPLE_BYTES):  # The first call may have to open a session.
        script = f"head -c {size_bytes} /dev/urandom # {secrets.token_urlsafe(size_bytes)}\n"
        command = Command(("link",), script, timeout_s=_SAMPLE_LIMIT_S, as_root=False, file_bytes=2 * _SAMPLE_BYTES)
        began_s = cluster.clock.steady_time()
        if (await cluster.connections.query(host, command)).exit_code != 0:
            return math.inf
        times_s.append(cluster.clock.steady_time() - began_s)
    return (times_s[-1] - min(times_s)) / _SAMPLE_BYTES
