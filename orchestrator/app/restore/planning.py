"""Build the plan of a restore, without changing anything."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.app.restore.applications import forecast_restore
from orchestrator.app.restore.checks import CheckedRestore, PlanRequest, check_restore
from orchestrator.app.restore.cost import DetailedCost, compute_cost, count_copy
from orchestrator.app.restore.rebuild import prepare_rebuild
from orchestrator.app.restore.relay_links import discover_links_and_pods
from orchestrator.app.runs.snapshot_copy import SentSnapshot, write_copy
from orchestrator.app.runs.takeover import take_over_from
from orchestrator.app.session.checking import restore_method
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.plan_header import assemble_plan
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import scan_snapshot
from orchestrator.core import timeouts
from orchestrator.core.checks.bump import bump_amount, tools_can_bump
from orchestrator.core.checks.snapshot import check_other_machines
from orchestrator.core.cost.comparison import count_objects
from orchestrator.core.hosts.pods import PodCensus, host_volume_words
from orchestrator.core.model.applications import Protection, ProtectiveWrite
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.manual import cluster_token
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.parking import releasing_hosts
from orchestrator.core.plans.pods import complete_parking
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.summary import (
    describe_data_loss,
    describe_tenant_loss,
    estimate_restore,
    left_out_warnings,
    restored_members,
)
from orchestrator.core.report.plan import PlanPreview
from orchestrator.core.transfer.relay import Relay
from orchestrator.etcd.details import Bump, predict_bump
from orchestrator.kubernetes.outline_store import OutlineStore


@dataclass(frozen=True, slots=True)
class PlannedRestore:
    """A plan, the local file that it sends to the masters, and what it was built from."""

    preview: PlanPreview
    file: Path
    checked: CheckedRestore


async def make_plan(request: PlanRequest, source: ReadableSnapshot, session: Session) -> PlannedRestore:
    """Check the cluster and build the plan of a restore. Raises OrchestratorError if no plan can be made."""
    cluster = await session.cluster()
    if not request.with_secrets:
        scan = await scan_snapshot(cluster, source.path, request.overrides)
        return await _plan_checked(request, await check_restore(request, source, scan, cluster), session)
    scan, rebuild = await prepare_rebuild(cluster, source, request.snapshot.identity, request.overrides)
    with cluster.assuming_files(rebuild.assumed):
        return await _plan_checked(request, await check_restore(request, source, scan, cluster, rebuild), session)


async def _plan_checked(request: PlanRequest, checked: CheckedRestore, session: Session) -> PlannedRestore:
    cluster = await session.cluster()
    scan = checked.scan
    (relay, host_pods), costing = await asyncio.gather(
        discover_links_and_pods(cluster, checked.masters, scan.contents.volumes),
        _compute_cost(request, checked, session),
    )
    facts_by_host = checked.preflight.observation.facts_by_host
    method = restore_method(checked.strategy, checked.tool)
    bump_by = bump_amount(cluster.inventory, facts_by_host, method, scan.facts)
    can_park = bool(bump_by and releasing_hosts(cluster.inventory, facts_by_host))
    forecast = await forecast_restore(
        cluster, checked, costing, host_pods, protects=request.protects, can_park=can_park
    )
    volumes = (*scan.contents.volumes, *forecast.newer_volumes)
    pods = PodCensus(host_pods, forecast.known_by_node, volumes, forecast.sidecars)
    if forecast.parking and not request.is_for_runbook:
        pods = replace(pods, parking=complete_parking(forecast.parking, cluster.inventory, facts_by_host, pods))
    fields = {
        "overrides": tuple(sorted(request.overrides)),
        "inventory_path": cluster.inventory_path,
        "cost": costing.cost,
        "applications": forecast.applications,
    }
    if identity := request.snapshot.identity:
        fields["identity_path"] = str(identity.absolute())
    if request.protects:
        fields["protection"] = Protection(base_sha256=scan.facts.sha256, writes=forecast.writes, gaps=forecast.gaps)
    writes = (*forecast.writes, *(pods.parking.writes if pods.parking else ()))
    sent, bump = await _prepare_file(session, checked, writes, forecast.live, bump_by)
    if sent.path != checked.source.path:
        fields["copied_from"] = scan.facts
        fields["cost"] = count_copy(costing.cost, sent.contents)
    plan = _plan_restore(cluster, checked, sent, bump, relay, pods, costing.cost)
    if checked.predecessor:
        plan = take_over_from(checked.predecessor, plan, cluster, facts_by_host)
    preview = PlanPreview(plan.model_copy(update=fields), costing.rows, lists_objects=request.lists_objects)
    return PlannedRestore(preview, sent.path, checked)


async def _prepare_file(
    session: Session,
    checked: CheckedRestore,
    writes: Sequence[ProtectiveWrite],
    live: OutlineStore | None,
    bump_by: int,
) -> tuple[SentSnapshot, Bump | None]:
    """Return the file for the masters, and the bump. One copy has the writes, and a bump that the tools cannot make."""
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
    if request.lists_objects or request.protects:
        limit_s = timeouts.COPY_S
    elif session.confirm and is_down:  # the operator has decided, and the outage goes on
        limit_s = timeouts.ADVICE_S
    else:
        limit_s = timeouts.reading_s(scan.facts.size_bytes)
    costing = await optional(work, limit_s)
    if not isinstance(costing, Unavailable):
        return costing
    cost = Cost(
        reason=costing.reason,
        prefix=scan.contents.prefix,
        counts=count_objects(scan.contents, None),
        snapshot_clock_utc=scan.contents.newest_renewal_utc,
    )
    return DetailedCost(cost)


def _plan_restore(
    cluster: Cluster,
    checked: CheckedRestore,
    sent: SentSnapshot,
    bump: Bump | None,
    relay: Relay,
    pods: PodCensus,
    cost: Cost,
) -> Plan:
    inventory = cluster.inventory
    facts_by_host = checked.preflight.observation.facts_by_host
    source = checked.source
    strategy = checked.strategy
    tool = checked.tool
    settings = checked.settings
    origin = source.origin if sent.path == source.path else None
    run = new_run_id(cluster.clock)
    masters = build_masters(inventory, facts_by_host, run)
    strategy_plan = make_strategy(strategy, sent.facts, masters, cluster.distro, run, tool, origin, bump)
    members = restored_members(inventory, facts_by_host, strategy)
    planner = RestorePlanner(
        inventory,
        facts_by_host,
        cluster.distro,
        strategy_plan,
        run,
        laptop_name(),
        relay,
        settings.manifests,
        pods,
        checked.scan.facts,
    )
    rebuild = None
    if checked.rebuild:
        phases, rebuild = checked.rebuild.plan(planner)
    else:
        phases = planner.phases()
    move = rebuild.move if rebuild else None
    findings = (*checked.preflight.findings, *check_other_machines(inventory, sent.contents, move))
    if source.salvage_losses:  # a salvage lists what it loses, which makes the general warning redundant
        findings = tuple(finding for finding in findings if finding.name != Check.NO_QUORUM)
    lost_writes = source.salvage_losses or describe_data_loss(checked.scan.facts, checked.masters, source.replay, cost)
    lost = (
        *lost_writes,
        *describe_tenant_loss(sent.contents.tenants),
        *left_out_warnings(inventory, strategy, members),
    )
    return assemble_plan(
        cluster,
        PlanKind.RESTORE,
        run,
        facts_by_host,
        phases,
        estimate_restore(inventory, sent.facts, facts_by_host, strategy, origin=origin, relay=relay, pods=pods),
        strategy=strategy,
        token=cluster_token(run) if strategy == "manual" else "",
        tool=tool,
        bump=bump,
        members=members,
        relay=relay,
        settings=settings,
        rebuild=rebuild,
        snapshot=sent.facts,
        snapshot_path=source.address,
        replay=source.replay,
        findings=findings,
        lost=lost,
        parking=pods.parking,
        volumes=sent.contents.volumes,
        host_volumes=host_volume_words(pods.volumes),
    )
