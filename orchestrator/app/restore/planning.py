"""Check every host and build the plan of a restore, without changing anything."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.tool_version import tool_version
from orchestrator.app.replay.hint import describe_at_end
from orchestrator.app.restore.applications import gather_situation
from orchestrator.app.restore.cost import compute_cost, count_copy
from orchestrator.app.restore.rebuild import PreparedRebuild, prepare_rebuild
from orchestrator.app.restore.relay_links import discover_links_and_wals
from orchestrator.app.restore.settings import find_old_settings
from orchestrator.app.runs.protected_copy import write_protected_copy
from orchestrator.app.runs.takeover import Predecessor, find_predecessor, refuse_open_run, take_over_from
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.checking import PreflightResult, resolve_strategy, restore_method, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.host_pods import read_host_pods
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.plan_header import assemble_plan
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.session import Session
from orchestrator.app.session.snapshot_scan import SnapshotScan, scan_snapshot
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.app.sources.archives import find_archive
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.volumes import newer_volumes
from orchestrator.core.checks import blockers
from orchestrator.core.checks.bump import bump_amount
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.move import after_move
from orchestrator.core.checks.outage import needs_diagnosis
from orchestrator.core.checks.settings import CURED_BY_SETTINGS
from orchestrator.core.checks.snapshot import check_other_machines
from orchestrator.core.hosts.bare import is_bare
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodCensus
from orchestrator.core.model.applications import Protection
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings
from orchestrator.core.model.plan import Plan, PlanKind, StrategyName, ToolFile
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.plans.manual import cluster_token
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.summary import (
    describe_data_loss,
    describe_tenant_loss,
    estimate_restore,
    left_out_warnings,
    restored_members,
)
from orchestrator.core.replay.sources import WalSource
from orchestrator.core.report.plan import PlanPreview
from orchestrator.core.settings.since_snapshot import compare_with_snapshot
from orchestrator.core.settings.upgrade import has_upgrade_begun
from orchestrator.core.transfer.relay import Relay
from orchestrator.errors import Change, RefusedError, UsageError, suggest_retry, suggest_variant
from orchestrator.etcd.bbolt import read_meta
from orchestrator.etcd.details import predict_bump


@dataclass(frozen=True, slots=True)
class PlanRequest:
    """A restore to plan.

    Attributes:
        strategy: "aided" (the distribution's agent restores the data), "manual" (etcd's own tool does), or empty for
            the default.
        tool: A local etcdutl binary to upload.
        take_over: The id of an unfinished run that this restore replaces.
        lists_objects: Whether to name every object that the restore deletes, reverts or recreates.
        with_settings: Whether the control plane's manifests go back together with the data.
        protects: Whether to add the writes that prevent what cannot be undone.
        with_secrets: Whether masters that have lost their files get those of the snapshot's archive.
    """

    snapshot: SnapshotRequest | SalvageRequest
    overrides: frozenset[str] = frozenset()
    strategy: str = ""
    tool: Path | None = None
    take_over: str = ""
    lists_objects: bool = False
    with_settings: bool = False
    protects: bool = False
    with_secrets: bool = False

    def __post_init__(self) -> None:
        if self.with_secrets and isinstance(self.snapshot, SalvageRequest):
            raise UsageError("--with-secrets does not work with --salvage: run `put-back` first, then salvage")
        if self.with_secrets and self.with_settings:
            raise UsageError("--with-secrets does not work with --with-settings: the archive has its own manifests")


@dataclass(frozen=True, slots=True)
class PlannedRestore:
    """A plan, and the local file that it sends to the masters."""

    preview: PlanPreview
    file: Path


@dataclass(frozen=True, slots=True)
class _CheckedRestore:
    """A restore that no check blocks."""

    source: ReadableSnapshot
    scan: SnapshotScan
    preflight: PreflightResult
    strategy: StrategyName
    tool: ToolFile | None
    settings: PlannedSettings
    predecessor: Predecessor | None
    rebuild: PreparedRebuild | None


async def make_plan(request: PlanRequest, source: ReadableSnapshot, session: Session) -> PlannedRestore:
    """Check the cluster and build the plan of a restore. Raises OrchestratorError if no plan can be made."""
    cluster = await session.cluster()
    if not request.with_secrets:
        scan = await scan_snapshot(cluster, source.path, request.overrides)
        return await _plan_checked(request, await _refuse_if_blocked(request, source, scan, cluster), session)
    scan, rebuild = await prepare_rebuild(cluster, source, request.snapshot.identity, request.overrides)
    with cluster.assuming_files(rebuild.assumed):
        return await _plan_checked(request, await _refuse_if_blocked(request, source, scan, cluster, rebuild), session)


async def check_rebuild(request: PlanRequest, source: ReadableSnapshot, cluster: Cluster) -> tuple[Finding, ...]:
    scan, rebuild = await prepare_rebuild(cluster, source, request.snapshot.identity, request.overrides)
    moved = replace(scan, facts=after_move(scan.facts, rebuild.outfit.move))
    with cluster.assuming_files(rebuild.assumed):
        preflight, _ = await _check(request, source, moved, RestoreMethod(resolve_strategy(cluster, "")), cluster)
    return rebuild.add_findings(preflight, cluster, request.overrides).findings


async def _plan_checked(request: PlanRequest, checked: _CheckedRestore, session: Session) -> PlannedRestore:
    cluster = await session.cluster()
    source = checked.source
    scan = checked.scan
    facts_by_host = checked.preflight.observation.facts_by_host
    # A master that is left out of the restore may have responded, but the data loss is computed without its data.
    masters = {host.name: facts_by_host[host.name] for host in cluster.inventory.masters}
    (relay, wals), costing, findings, host_pods = await asyncio.gather(
        discover_links_and_wals(cluster, masters, scan.facts),
        compute_cost(cluster, scan, masters, every_name=request.lists_objects, replay=source.replay),
        _explain_outage(cluster, checked),
        read_host_pods(cluster, scan.contents.volumes),
    )
    checked = replace(checked, preflight=replace(checked.preflight, findings=findings))
    situation = await gather_situation(cluster, source, scan, masters, costing, host_pods, protects=request.protects)
    forecast = forecast_applications(situation, protects=request.protects)
    fields = {
        "overrides": tuple(sorted(request.overrides)),
        "inventory_path": cluster.inventory_path,
        "cost": costing.cost,
        "applications": forecast.applications,
        "wal_hint": await _describe_savable_writes(cluster, checked, masters, wals),
    }
    if request.protects:
        fields["protection"] = Protection(base_sha256=scan.facts.sha256, writes=forecast.writes, gaps=forecast.gaps)
    file = source.path
    restored = scan
    if forecast.writes:
        file = await write_protected_copy(session, scan, forecast.writes, situation.live)
        restored = await scan_snapshot(cluster, file, request.overrides)
        fields["cost"] = count_copy(costing.cost, restored)
    pods = PodCensus(host_pods, forecast.known_by_node, (*scan.contents.volumes, *newer_volumes(situation)))
    plan = _plan_restore(cluster, checked, restored, relay, pods)
    if checked.predecessor:
        plan = take_over_from(checked.predecessor, plan, cluster, facts_by_host)
    preview = PlanPreview(plan.model_copy(update=fields), costing.rows, lists_objects=request.lists_objects)
    return PlannedRestore(preview, file)


async def _refuse_if_blocked(
    request: PlanRequest,
    source: ReadableSnapshot,
    scan: SnapshotScan,
    cluster: Cluster,
    rebuild: PreparedRebuild | None = None,
) -> _CheckedRestore:
    take_over = request.take_over
    # If an agent's restore failed on empty disks, an empty cluster would start together with its API servers.
    needs_manual = rebuild or (source.salvage_losses and _needs_manual_strategy(cluster))
    strategy = resolve_strategy(cluster, request.strategy or ("manual" if needs_manual else ""))
    tool = describe_tool(request.tool) if request.tool else None
    _refuse_unconfirmed_replay(source, scan)
    predecessor = await find_predecessor(cluster, take_over) if take_over else None
    moved = replace(scan, facts=after_move(scan.facts, rebuild.outfit.move)) if rebuild else scan
    preflight, settings = await _check(request, source, moved, restore_method(strategy, tool, take_over), cluster)
    if rebuild:
        preflight = rebuild.add_findings(preflight, cluster, request.overrides)
    await refuse_open_run(cluster, preflight.observation, take_over)
    choices: dict[str, Change] = {"snapshot": source.address, "at": source.point, "salvage": None}
    try:
        refuse_blocked(preflight.findings, choices)
    except RefusedError as error:
        if strategy == "aided" and _needs_manual_strategy(cluster):
            error.next_step = error.next_step or suggest_variant("plan", strategy="manual", **choices)
        is_curable = any(finding.name in CURED_BY_SETTINGS for finding in blockers(preflight.findings))
        if settings.offers_restore and is_curable and not rebuild:
            error.next_step = suggest_variant("plan", with_settings=True, **choices)
        if rebuild and error.next_step and error.next_step.command == "check":  # it would only repeat the blockers
            error.next_step = None
        elif _should_rebuild(request, cluster, preflight):
            await _advise_rebuild(error, request, source, cluster)
        raise
    return _CheckedRestore(source, scan, preflight, strategy, tool, settings, predecessor, rebuild)


def _should_rebuild(request: PlanRequest, cluster: Cluster, preflight: PreflightResult) -> bool:
    if request.with_secrets or isinstance(request.snapshot, SalvageRequest):
        return False
    masters = [preflight.observation.facts_by_host[host.name] for host in cluster.inventory.masters]
    return any(map(is_bare, masters)) and not any(facts.member.has_quorum for facts in masters)


async def _advise_rebuild(
    refusal: RefusedError, request: PlanRequest, source: ReadableSnapshot, cluster: Cluster
) -> None:
    try:
        await find_archive(source, request.snapshot.identity, cluster)
    except (RefusedError, UsageError) as error:
        refusal.message += f"\n  --with-secrets would rebuild empty masters, but {error.message}"
    else:
        refusal.next_step = suggest_retry(with_secrets=True, with_settings=None)


async def _describe_savable_writes(
    cluster: Cluster, checked: _CheckedRestore, masters: Mapping[str, HostFacts], wals: Sequence[WalSource]
) -> str:
    source = checked.source
    if source.replay or source.salvage_losses:
        return ""
    versions = checked.scan.versions(source.metadata)
    wal_images = [image for wal in wals for image in wal.images]
    hosts = checked.preflight.observation.facts_by_host.values()
    # With --with-settings, these facts already have the old manifests, so they show no upgrade.
    if checked.settings.are_restored or has_upgrade_begun(versions, hosts, wal_images):
        return ""
    # A member without a quorum may lag behind the WALs, so its revision would understate what they save.
    live_revision = max((facts.member.revision for facts in masters.values() if facts.member.has_quorum), default=0)
    return await describe_at_end(source, checked.scan.facts, wals, live_revision, cluster)


async def _check(
    request: PlanRequest, source: ReadableSnapshot, scan: SnapshotScan, method: RestoreMethod, cluster: Cluster
) -> tuple[PreflightResult, PlannedSettings]:
    """Run the checks on the hosts as they will be when the restore starts them."""
    old = None
    if request.with_settings:
        old = await find_old_settings(cluster, scan.settings, source, request.snapshot.identity)
    with cluster.assuming(old.texts if old else {}):
        preflight = await run_preflight(
            cluster,
            scan.facts,
            request.overrides,
            method,
            backup_metadata=source.metadata,
            nodes=scan.nodes,
            settings=scan.settings,
        )
    facts_by_host = preflight.observation.facts_by_host
    if old is None:
        recorded = replace(scan.settings, backup_versions=scan.versions(source.metadata).kubernetes)
        return preflight, compare_with_snapshot(recorded, cluster.inventory, facts_by_host, cluster.distro)
    own_findings = old.check(scan.settings, cluster.inventory, facts_by_host)
    findings = (*preflight.findings, *(apply_overrides(finding, request.overrides) for finding in own_findings))
    return replace(preflight, findings=sort_findings(findings)), old.planned(scan.settings, cluster, facts_by_host)


def _needs_manual_strategy(cluster: Cluster) -> bool:
    # An agent would keep the lost masters in the member list, where a minority has no quorum.
    return 0 < len(cluster.inventory.masters) <= len(cluster.inventory.left_out)


async def _explain_outage(cluster: Cluster, checked: _CheckedRestore) -> tuple[Finding, ...]:
    source = checked.source
    findings = checked.preflight.findings
    if needs_diagnosis(findings) and not checked.rebuild:
        from orchestrator.app.check.diagnosis import add_remedy

        versions = checked.scan.versions(source.metadata)
        findings = await add_remedy(cluster, checked.preflight.observation, findings, source.address, versions)
    if source.salvage_losses:  # a salvage lists what it loses, which makes the general warning redundant
        return tuple(finding for finding in findings if finding.name != Check.NO_QUORUM)
    return findings


def _refuse_unconfirmed_replay(source: ReadableSnapshot, scan: SnapshotScan) -> None:
    if read_meta(scan.parsed.keys.buffer).transaction == UNCONFIRMED_TRANSACTION:
        raise RefusedError(
            f"{source.address} was replayed, but no real etcd has confirmed it; name its base as the snapshot and add "
            f"--at {scan.facts.revision}, or repeat `snapshot replay` with -i or --etcd"
        )


def _plan_restore(
    cluster: Cluster, checked: _CheckedRestore, scan: SnapshotScan, relay: Relay, pods: PodCensus
) -> Plan:
    """Build the plan. ``scan`` is of the file that the masters get: the checked snapshot, or its protected copy."""
    inventory = cluster.inventory
    facts_by_host = checked.preflight.observation.facts_by_host
    source = checked.source
    strategy = checked.strategy
    tool = checked.tool
    settings = checked.settings
    origin = source.origin if scan is checked.scan else None
    run = new_run_id(cluster.clock)
    masters = build_masters(inventory, facts_by_host, run)
    amount = bump_amount(inventory, facts_by_host, restore_method(strategy, tool), scan.facts)
    bump = predict_bump(scan.parsed.keys, amount) if amount else None
    strategy_plan = make_strategy(strategy, scan.facts, masters, cluster.distro, run, tool, origin, bump)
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
    return assemble_plan(
        cluster,
        PlanKind.RESTORE,
        run,
        facts_by_host,
        phases,
        estimate_restore(inventory, scan.facts, facts_by_host, strategy, origin=origin, relay=relay, pods=pods),
        strategy=strategy,
        token=cluster_token(run) if strategy == "manual" else "",
        tool=tool,
        bump=bump,
        members=members,
        relay=relay,
        settings=settings,
        rebuild=rebuild,
        snapshot=scan.facts,
        snapshot_path=source.address,
        replay=source.replay,
        findings=(
            *checked.preflight.findings,
            *check_other_machines(inventory, scan.contents, rebuild.move if rebuild else None),
        ),
        lost=(
            *(source.salvage_losses or describe_data_loss(checked.scan.facts, facts_by_host, source.replay)),
            *describe_tenant_loss(scan.contents.tenants),
            *left_out_warnings(inventory, strategy, members),
        ),
        volumes=scan.contents.volumes,
    )


def describe_tool(path: Path) -> ToolFile:
    """Describe a local binary that will be uploaded: its path, sha256, size and version. Raises UsageError."""
    try:
        if path.exists() and not path.is_file():  # hashing a device might never end
            raise UsageError(f"cannot read {path}: it is not a regular file", suggest_listing(path))
        with path.open("rb") as file:
            return ToolFile(
                path=str(path.absolute()),
                sha256=hashlib.file_digest(file, "sha256").hexdigest(),
                size_bytes=path.stat().st_size,
                version=tool_version(path),
            )
    except OSError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}", suggest_listing(path)) from error
