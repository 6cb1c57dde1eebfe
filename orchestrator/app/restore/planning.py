"""Build the plan of a restore, without changing anything."""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.restore.applications import forecast_restore
from orchestrator.app.restore.checks import CheckedRestore
from orchestrator.app.restore.cost import DetailedCost, compute_cost, count_copy, kept_keys, without_kept
from orchestrator.app.restore.leaders import forecast_leaders, refuse_endangered
from orchestrator.app.restore.live_state import has_work_or_data
from orchestrator.app.restore.relay_links import discover_links_and_pods
from orchestrator.app.restore.request import PlanRequest
from orchestrator.app.runs.leaders import has_encrypted_records
from orchestrator.app.runs.snapshot_copy import SentSnapshot, write_copy
from orchestrator.app.runs.takeover import take_over_from
from orchestrator.app.session.checking import restore_method
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.edit_keys import encrypts_workloads, pin_keys, unlock
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.old_workers import compare_with_nodes
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.plan_header import assemble_plan
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.core import timeouts
from orchestrator.core.applications.carried import pack_carried
from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.applications.later_work import with_later_work
from orchestrator.core.applications.probes import check_sidecars, kubelets_by_node, restartable_nodes
from orchestrator.core.applications.scope import NO_EDITS, CopyScope, copy_scope
from orchestrator.core.checks.bump import bump_amount, tools_can_bump
from orchestrator.core.checks.cluster import with_departed_workers
from orchestrator.core.checks.snapshot import check_other_machines
from orchestrator.core.cost.api_servers import without_staying_api_servers
from orchestrator.core.cost.cloud import with_cloud_changes
from orchestrator.core.cost.comparison import count_objects
from orchestrator.core.hosts.pods import HostWorkloads, PodListing, host_volume_words
from orchestrator.core.leaders.protection import fenced_on_nodes
from orchestrator.core.leaders.table import find_leaders
from orchestrator.core.model.applications import Protection, ProtectiveWrite
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.copy_edits import ordered_writes
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.finding import Finding, apply_overrides
from orchestrator.core.model.key_fingerprint import KeyFingerprint
from orchestrator.core.model.losses import LossReason, PlannedLoss, losses_of
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.manual import cluster_token
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.parking import can_park, with_later_nodes
from orchestrator.core.plans.pods import complete_parking
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.services import quorum_is_lost
from orchestrator.core.plans.summary import (
    describe_data_loss,
    describe_tenant_loss,
    estimate_restore,
    left_out_warnings,
    restored_members,
)
from orchestrator.core.report.plan.overview import PlanPreview
from orchestrator.core.transfer.relay import Relay
from orchestrator.etcd.details import Bump, predict_bump
from orchestrator.kubernetes.outline_store import OutlineStore


@dataclass(frozen=True, slots=True)
class PlannedRestore:
    """A plan, the local file that it sends to the masters, and what it was built from."""

    preview: PlanPreview
    file: Path
    checked: CheckedRestore
    carried: bytes = b""


async def plan_checked(checked: CheckedRestore, session: Session) -> PlannedRestore:
    """Build the plan of a restore. Raises RefusedError if the forecast finds a blocker."""
    cluster = await session.cluster()
    overrides = checked.prepared.request.overrides
    forecast = await forecast_checked(checked, session)
    findings = [apply_overrides(finding, overrides) for finding in forecast.effects.findings]
    refuse_blocked(findings)
    findings += refuse_endangered(cluster, checked, forecast.effects, forecast.workloads.pods)
    return await plan_forecast(checked, forecast, session, new_run_id(cluster.clock), findings)


@dataclass(frozen=True, slots=True)
class _PlanInputs:
    """What a plan needs besides the checks' results: the file for the masters, and what is known of the cluster."""

    sent: SentSnapshot
    bump: Bump | None
    relay: Relay
    pods: PodListing
    cost: Cost
    forecast: ApplicationForecast
    findings: Sequence[Finding]
    keys: dict[str, tuple[KeyFingerprint, ...]]


@dataclass(frozen=True, slots=True)
class RestoreForecast:
    relay: Relay
    workloads: HostWorkloads
    costing: DetailedCost
    bump_by: int
    scope: CopyScope
    effects: ApplicationForecast
    keys: dict[str, tuple[KeyFingerprint, ...]]


async def forecast_checked(checked: CheckedRestore, session: Session) -> RestoreForecast:
    """Predict what the restore does."""
    cluster = await session.cluster()
    request = checked.prepared.request
    began_s = cluster.clock.monotonic()
    (relay, workloads), costing, keys = await asyncio.gather(
        discover_links_and_pods(cluster, checked.masters, checked.scan.contents.volumes),
        _compute_cost(request, checked, session),
        _allow_encrypted_edits(cluster, checked),
    )
    facts_by_host = checked.preflight.observation.facts_by_host
    method = restore_method(checked.strategy, checked.tool)
    bump_by = bump_amount(cluster.inventory, facts_by_host, method, checked.scan.facts)
    parks = can_park(cluster.inventory, facts_by_host, bump_by)
    scope = copy_scope(request.purpose, protects=request.protects, can_park=parks)
    effects = await forecast_restore(cluster, checked, costing, workloads, scope, began_s)
    effects = await forecast_leaders(cluster, checked, costing, workloads.pods, effects, scope)
    return RestoreForecast(relay, workloads, costing, bump_by, scope, effects, keys)


async def _allow_encrypted_edits(cluster: Cluster, checked: CheckedRestore) -> dict[str, tuple[KeyFingerprint, ...]]:
    facts_by_host = checked.preflight.observation.facts_by_host
    hosts = [facts_by_host[host.name] for host in cluster.inventory.hosts_to_stop]
    pinned = await pin_keys(cluster, hosts, checked.scan.contents)
    snapshot = checked.scan.outlines
    if encrypts_workloads(pinned) or (pinned and has_encrypted_records(snapshot, find_leaders(snapshot))):
        await unlock(cluster, snapshot, pinned)
    return pinned


async def forecast_without_edits(
    checked: CheckedRestore, forecast: RestoreForecast, cluster: Cluster
) -> ApplicationForecast:
    """Predict what the unedited snapshot would do. The hosts' pods and the live keys are not read again."""
    costing = forecast.costing
    effects = await forecast_restore(cluster, checked, costing, forecast.workloads, NO_EDITS, cluster.clock.monotonic())
    return await forecast_leaders(cluster, checked, costing, forecast.workloads.pods, effects, NO_EDITS)


async def plan_forecast(
    checked: CheckedRestore, forecast: RestoreForecast, session: Session, run: str, findings: Sequence[Finding] = ()
) -> PlannedRestore:
    cluster = await session.cluster()
    request = checked.prepared.request
    facts_by_host = checked.preflight.observation.facts_by_host
    effects = forecast.effects
    volumes = (*checked.scan.contents.volumes, *effects.newer_volumes)
    pods = PodListing(forecast.workloads.pods, effects.known_by_node, volumes, effects.sidecars)
    if effects.parking and forecast.scope.late_writes:
        parking = complete_parking(effects.parking, cluster.inventory, facts_by_host, pods)
        parking = with_later_nodes(parking, effects.placement, checked.scan.facts.revision)
        parking = with_later_work(parking, effects, forecast.scope, checked.scan.facts.revision)
        disk_hosts = {host for host, uses in forecast.workloads.disks.items() if uses}
        pods = replace(pods, parking=parking, services=effects.services, disk_hosts=disk_hosts)
        if effects.placed and quorum_is_lost(cluster.inventory, facts_by_host):
            kubelets = kubelets_by_node(cluster.inventory, facts_by_host)
            pods = replace(pods, has_backed_off=True, stalled_nodes=restartable_nodes(effects.placed, kubelets))
    writes = ordered_writes(effects.placement, effects.writes, pods.parking)
    sent, bump = await _prepare_file(session, checked, writes, effects.live, forecast.bump_by)
    findings = (*findings, *check_other_machines(cluster.inventory, sent.contents, checked.prepared.move))
    findings = (*findings, *_unlisted_nodes(cluster, checked, effects))
    findings = (*findings, *check_sidecars(effects.placed or checked.scan.outlines, cluster.inventory, facts_by_host))
    kept = kept_keys((*writes, *effects.deferred), effects.placement, checked.scan.outlines)
    losses = without_kept(forecast.costing, kept, every_name=request.lists_objects)
    cost = with_cloud_changes(losses.cost, checked.scan.outlines, effects.live)
    cost = without_staying_api_servers(cost, cluster.inventory, facts_by_host)
    inputs = _PlanInputs(sent, bump, forecast.relay, pods, cost, effects, findings, forecast.keys)
    plan = _plan_restore(cluster, checked, inputs, run)
    if checked.predecessor:
        plan = take_over_from(checked.predecessor, plan, cluster, facts_by_host)
    preview = PlanPreview(plan, losses.rows, lists_objects=request.lists_objects)
    return PlannedRestore(preview, sent.path, checked, pack_carried(writes, effects.live))


def _unlisted_nodes(cluster: Cluster, checked: CheckedRestore, forecast: ApplicationForecast) -> tuple[Finding, ...]:
    live = forecast.live
    nodes = set(live.names("Node") if live else checked.scan.facts.nodes)
    if checked.prepared.move:
        nodes.difference_update(checked.prepared.move.gone_nodes)
    snapshot = "" if live or checked.source.salvaged_from else checked.source.address
    unlisted = nodes.difference(host.node for host in cluster.inventory.hosts)
    fenced = fenced_on_nodes(forecast.applications.leaders or (), checked.scan.outlines, unlisted)
    return compare_with_nodes(cluster, nodes, checked.preflight.observation.facts_by_host, snapshot, fenced)


async def _prepare_file(
    session: Session,
    checked: CheckedRestore,
    writes: Sequence[ProtectiveWrite],
    live: OutlineStore | None,
    bump_by: int,
) -> tuple[SentSnapshot, Bump | None]:
    """Return the file to send, and the bump. The file is a copy if there are writes, or if the tools cannot bump."""
    inventory = (await session.cluster()).inventory
    scan = checked.scan
    method = restore_method(checked.strategy, checked.tool)
    if bump_by and not tools_can_bump(inventory, checked.preflight.observation.facts_by_host, method):
        sent = await write_copy(session, scan, writes, live, bump_by)
        return sent, Bump(amount=bump_by, revision=sent.facts.revision, hash_kv=sent.facts.hash_kv)
    if writes:
        sent = await write_copy(session, scan, writes, live)
    else:
        sent = SentSnapshot(checked.source.path, scan.facts, scan.parsed.keys, scan.contents)
    return sent, predict_bump(sent.keys, bump_by) if bump_by else None


async def _compute_cost(request: PlanRequest, checked: CheckedRestore, session: Session) -> DetailedCost:
    cluster = await session.cluster()
    scan = checked.scan
    work = compute_cost(cluster, scan, checked.masters, every_name=request.lists_objects, replay=checked.source.replay)
    is_down = not any(facts.member.has_quorum for facts in checked.masters.values())
    if request.lists_objects:
        timeout_s = timeouts.COPY_S
    elif is_down and session.confirm and not has_work_or_data(scan.outlines):  # the outage continues meanwhile
        timeout_s = timeouts.ADVICE_S
    elif is_down:
        timeout_s = min(timeouts.reading_s(scan.facts.size_bytes), timeouts.LIVE_OBJECTS_S)
    else:
        timeout_s = timeouts.reading_s(scan.facts.size_bytes)
    costing = await optional(work, timeout_s)
    if not isinstance(costing, Unavailable):
        return costing
    cost = Cost(
        reason=costing.reason,
        prefix=scan.contents.prefix,
        counts=count_objects(scan.contents, None),
        snapshot_clock_utc=scan.contents.newest_renewal_utc,
    )
    return DetailedCost(cost)


def _plan_restore(cluster: Cluster, checked: CheckedRestore, work: _PlanInputs, run: str) -> Plan:
    inventory = cluster.inventory
    facts_by_host = checked.preflight.observation.facts_by_host
    request = checked.prepared.request
    source = checked.source
    strategy = checked.strategy
    sent = work.sent
    is_copy = sent.path != source.path
    origin = None if is_copy else source.origin
    masters = build_masters(inventory, facts_by_host, run)
    members = restored_members(inventory, facts_by_host, strategy)
    planner = RestorePlanner(
        inventory,
        facts_by_host,
        cluster.distro,
        make_strategy(strategy, sent.facts, masters, cluster.distro, run, checked.tool, origin, work.bump),
        run,
        laptop_name(),
        work.relay,
        checked.settings.manifests,
        work.pods,
        checked.scan.facts,
    )
    phases, rebuild = checked.prepared.plan(planner)
    identity = request.snapshot.identity
    return assemble_plan(
        cluster,
        PlanKind.RESTORE,
        run,
        facts_by_host,
        phases,
        estimate_restore(
            inventory, sent.facts, facts_by_host, strategy, origin=origin, relay=work.relay, pods=work.pods
        ),
        overrides=tuple(sorted(request.overrides)),
        inventory_path=cluster.inventory_path,
        identity_path=str(identity.absolute()) if identity else "",
        strategy=strategy,
        token=cluster_token(run) if strategy == "manual" else "",
        tool=checked.tool,
        bump=work.bump,
        members=members,
        relay=work.relay,
        settings=checked.settings,
        rebuild=rebuild,
        snapshot=sent.facts,
        snapshot_path=source.address,
        copied_from=checked.scan.facts if is_copy else None,
        replay=source.replay,
        findings=tuple(with_departed_workers(_findings(checked, work.findings), inventory)),
        losses=(*_lost_data(checked, work), *left_out_warnings(inventory, strategy, members)),
        cost=count_copy(work.cost, sent.contents) if is_copy else work.cost,
        applications=work.forecast.applications,
        protection=_protection(checked, work),
        placement=work.forecast.placement,
        parking=work.pods.parking,
        volumes=sent.contents.volumes,
        host_volumes=host_volume_words(work.pods.volumes),
    )


def _findings(checked: CheckedRestore, further: Iterable[Finding]) -> tuple[Finding, ...]:
    findings = (*checked.preflight.findings, *further)
    if checked.source.salvage_losses:  # a salvage lists what it loses, which makes the general warning redundant
        return tuple(finding for finding in findings if finding.name != Check.NO_QUORUM)
    return findings


def _lost_data(checked: CheckedRestore, work: _PlanInputs) -> tuple[PlannedLoss, ...]:
    source = checked.source
    if source.salvage_losses:
        writes = losses_of(LossReason.NOT_SALVAGED, source.salvage_losses)
    else:
        writes = describe_data_loss(checked.scan.facts, checked.masters, source.replay, work.cost)
    return (*writes, *losses_of(LossReason.OTHER_CLIENTS, describe_tenant_loss(work.sent.contents.tenants)))


def _protection(checked: CheckedRestore, work: _PlanInputs) -> Protection:
    forecast = work.forecast
    return Protection(
        base_sha256=checked.scan.facts.sha256,
        writes=forecast.writes,
        deferred=forecast.deferred,
        gaps=forecast.gaps,
        is_reduced=not checked.prepared.request.protects,
        keys=work.keys,
    )
