"""A rollback that restores an edited copy of the set-aside data.

A disk, a primary or a PV may need that. Otherwise the copy is optional: it only raises the revision, so that nothing
must restart. The plain rollback, which only renames directories, is planned first. It remains the way back if
anything here fails.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from orchestrator.app.restore.checks import CheckedRestore, examine_restore
from orchestrator.app.restore.planning import RestoreForecast, forecast_checked, plan_forecast
from orchestrator.app.restore.request import PlanRequest, PreparedRestore
from orchestrator.app.runs.extension import RunExtension
from orchestrator.app.runs.remake import remake_snapshot
from orchestrator.app.runs.takeover import Predecessor
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.host_pods import read_host_pods
from orchestrator.app.session.link_speed import seconds_per_byte
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.app.session.terminal import withdraw_ctrl_c
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.app.stored_runs.loading import LoadedRun
from orchestrator.core import timeouts
from orchestrator.core.applications.rollback import (
    affordable_bytes,
    may_have_stateful_data,
    revision_helps,
    suspect_disks,
    with_doubted_databases,
    with_risks,
)
from orchestrator.core.backups.locations import LocalLocation
from orchestrator.core.checks import blockers
from orchestrator.core.checks.key_trial import key_blockers
from orchestrator.core.checks.volume import WAL_SEGMENT_BYTES
from orchestrator.core.hosts.disks import DiskUse
from orchestrator.core.hosts.stored_data import OLD_DATA_NAME
from orchestrator.core.leaders.wording import with_unedited_leaders
from orchestrator.core.model.applications import Applications, needs_copy
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.undo.edited import as_rollback, copy_obstacle, may_have_served
from orchestrator.core.plans.workers import with_rollback_restart
from orchestrator.core.runs.unresumable import with_fallback
from orchestrator.core.transfer.relay import count_laptop_uploads
from orchestrator.core.verification.api_queries import ready_checks
from orchestrator.engine.observe import read_newest_attempt_name
from orchestrator.errors import HaltedError, OrchestratorError
from orchestrator.kubernetes.attachments import CsiDisk
from orchestrator.ports import HostReadError


@dataclass(frozen=True, slots=True)
class ChosenRollback:
    """``file`` is the edited copy, if the plan has one. ``disks`` are those of the hosts, if they needed no edit."""

    plan: Plan
    file: Path | None = None
    disks: Mapping[str, Sequence[DiskUse]] = field(default_factory=dict)
    carried: bytes = b""
    unreadable: tuple[Finding, ...] = ()  # keys that fail on the old data, and so on the plain rollback too

    async def have_disks_moved(self, cluster: Cluster) -> bool:
        if not any(self.disks.values()):
            return False
        current = (await read_host_pods(cluster)).disks
        return any(_mounted(current[host]) != _mounted(self.disks[host]) for host in current.keys() & self.disks.keys())


def _mounted(uses: Sequence[DiskUse]) -> set[CsiDisk]:
    return {use.disk for use in uses if use.is_mounted}


@dataclass(frozen=True)
class _PreparedRollback(PreparedRestore):
    edits: bool

    data_name = OLD_DATA_NAME

    def may_edit(self, cluster: Cluster) -> bool:
        return self.edits


class EditedRollbackRun(RunExtension):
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
            return await _salvage(self.plan.undoes, session)
        finally:
            for host, attempt in attempts.items():  # the host's next step reports a failure
                await remotes[host].settle(run, attempt, timeouts.SETTLE_WAIT_S)


async def _salvage(run: str, session: Session, max_bytes: int | None = None) -> ReadableSnapshot:
    from orchestrator.app.salvage.set_aside import salvage_set_aside

    return await salvage_set_aside(run, session, max_bytes)


async def choose_rollback(
    plain: Plan, target: LoadedRun, failed: LoadedRun | None, outer: Session, *, will_prompt: bool
) -> ChosenRollback:
    """``failed`` is an unfinished rollback of the same restore, which this one replaces."""
    restore = target.plan
    if plain.leaves_no_quorum or not may_have_served(restore, target.state.records):
        return ChosenRollback(plain)
    cluster = replace(target.cluster)  # the checks complete its inventory
    obstacle = copy_obstacle(restore, cluster.inventory, failed.state.records if failed else None)
    may_need_edits = may_have_stateful_data(restore)
    helps = revision_helps(plain, restore, cluster.inventory) and not failed
    if obstacle is None and (may_need_edits or helps):  # a warning alone is not worth the download
        # Wait long only while an API server is ready, and no unfinished run keeps anything else down.
        is_up = not (failed or target).state.run_locks and await _is_api_ready(plain, cluster)
        max_bytes = await _affordable_bytes(plain, restore, cluster) if helps and (is_up or may_need_edits) else 0
        if not (may_need_edits or max_bytes):
            return ChosenRollback(plain)
        session = Session.on(cluster)
        outer.cleanup.push_async_callback(session.cleanup.aclose)
        work = _choose(plain, target, failed, session, max_bytes)
        limit_s = _time_limit_s(restore, is_up=is_up) if may_need_edits else timeouts.OPTIONAL_COPY_S
        chosen = await _unless_interrupted(work, limit_s, cluster, will_prompt=will_prompt)
        if not isinstance(chosen, Unavailable):
            return chosen
        obstacle = chosen.reason
        if not may_need_edits:
            cluster.reporter.note(f"rolling back without a copy: {obstacle}")
    if not may_need_edits:
        return ChosenRollback(plain)
    workloads = await read_host_pods(cluster)
    disks_by_node = {cluster.inventory.host(host).node: uses for host, uses in workloads.disks.items()}
    return _unprotected(plain, suspect_disks(restore, disks_by_node, failed.plan if failed else None), obstacle)


async def _unless_interrupted(
    work: Awaitable[ChosenRollback], limit_s: float, cluster: Cluster, *, will_prompt: bool
) -> ChosenRollback | Unavailable:
    cluster.reporter.note("reading the data from before the restore, to roll back through a copy of it")
    if will_prompt:
        cluster.reporter.note("to skip this, press Ctrl-C: you will be offered the plain rollback, with its risks")
    try:
        return await optional(work, limit_s)
    except asyncio.CancelledError:
        if not (will_prompt and withdraw_ctrl_c(cluster.stop)):
            raise
        return Unavailable("you have interrupted the reading of the old data")


def _time_limit_s(restore: Plan, *, is_up: bool) -> float:
    assert restore.snapshot is not None
    return timeouts.COPY_S if is_up else 4 * timeouts.reading_s(restore.snapshot.size_bytes + WAL_SEGMENT_BYTES)


async def _affordable_bytes(plain: Plan, restore: Plan, cluster: Cluster) -> int:
    uploads = count_laptop_uploads(restore.relay, plain.masters)
    return affordable_bytes(await seconds_per_byte(cluster, plain.masters[0]), uploads)


async def _is_api_ready(plain: Plan, cluster: Cluster) -> bool:
    queries = []
    for host, check in ready_checks(plain).items():
        private = f"{cluster.inventory.host(host).paths.state}/{plain.undoes}"  # the rollback has no directory yet
        queries.append(cluster.query(host, check.model_copy(update={"values": check.values | {"private": private}})))
    return any(output.exit_code == 0 for output in await asyncio.gather(*queries))


async def _choose(
    plain: Plan, target: LoadedRun, failed: LoadedRun | None, session: Session, max_bytes: int
) -> ChosenRollback:
    """``max_bytes`` is the size of the largest database for which the raised revision alone is worth a copy."""
    cluster = await session.cluster(needs=())
    restore = target.plan
    latest = failed or target
    may_need_edits = may_have_stateful_data(restore)
    source = await _salvage(restore.run, session, None if may_need_edits else max_bytes)
    prepared = await _prepare(plain, restore, latest, source, session)
    checked = await examine_restore(prepared, cluster)
    if unreadable := key_blockers(checked.preflight.findings):
        return replace(_unprotected(plain, Applications(), unreadable[0].what), unreadable=unreadable)
    forecast = await forecast_checked(checked, session)
    if forecast.effects.parking is None:
        raise OrchestratorError("the applications cannot be examined")
    if needs_copy(forecast.effects.writes):
        chosen = await _plan_copy(plain, latest, checked, forecast, session)
        if not isinstance(chosen, Unavailable):
            return chosen
        unedited = replace(checked, prepared=replace(prepared, edits=False))
        risks = (await forecast_checked(unedited, session, forecast)).effects.applications
        return _unprotected(plain, risks, chosen.reason)
    has_quorum = any(facts.member.has_quorum for facts in checked.masters.values())
    if forecast.bump_by and has_quorum and checked.scan.facts.size_bytes <= max_bytes:
        chosen = await _plan_copy(plain, latest, checked, forecast, session)
        if not isinstance(chosen, Unavailable):
            return replace(chosen, disks=forecast.workloads.disks)
        cluster.reporter.note(f"rolling back without a copy: {chosen.reason}")
    if not may_need_edits:
        return ChosenRollback(plain)
    return replace(_unprotected(plain, forecast.effects.applications, None), disks=forecast.workloads.disks)


async def _plan_copy(
    plain: Plan, latest: LoadedRun, checked: CheckedRestore, forecast: RestoreForecast, session: Session
) -> ChosenRollback | Unavailable:
    for finding in blockers(checked.preflight.findings):
        return Unavailable(f"{finding.name}: {finding.what}")
    cluster = await session.cluster(needs=())
    if not forecast.bump_by:
        cluster.inventory = with_rollback_restart(cluster.inventory)
    predecessor = checked.predecessor or Predecessor(latest.plan.run, None, has_started_etcd=True)
    work = plan_forecast(replace(checked, predecessor=predecessor), forecast, session, run=plain.run)
    planned = await optional(work, timeouts.COPY_S)
    if isinstance(planned, Unavailable):
        return planned
    plan = as_rollback(planned.preview.plan, plain, cluster.scripts)
    return ChosenRollback(plan, planned.file, carried=planned.carried)


async def _prepare(
    plain: Plan,
    restore: Plan,
    latest: LoadedRun,
    source: ReadableSnapshot,
    session: Session,
) -> _PreparedRollback:
    # A restore with this override has left the primaries alone, but its rollback need not.
    overrides = frozenset((*plain.overrides, Check.QUORUM_HEALTHY)) - {Check.LEADER_CHANGED}
    tool = Path(restore.tool.path) if restore.tool and latest.is_ours else None  # a host's plan could name any file
    request = PlanRequest(
        snapshot=SnapshotRequest(LocalLocation(str(source.path))),
        overrides=overrides,
        strategy=restore.strategy,
        tool=tool,
        take_over=latest.plan.run if latest.state.run_locks else "",
    )
    scan = await scan_snapshot(await session.cluster(needs=()), source.path, overrides)
    return _PreparedRollback(request, source, scan, edits=True)


def _unprotected(plain: Plan, found: Applications, obstacle: str | None) -> ChosenRollback:
    applications = with_risks(plain.applications or Applications(), found, obstacle)
    if found.leaders is not None:
        applications = with_unedited_leaders(applications, found.leaders)
    applications = with_doubted_databases(applications, found.ready)
    return ChosenRollback(plain.model_copy(update={"applications": applications}))
