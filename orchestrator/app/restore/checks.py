"""Check the snapshot and every host for a restore, and refuse what a check blocks. This changes nothing."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.tool_version import tool_version
from orchestrator.app.restore.rebuild import PreparedRebuild, prepare_rebuild
from orchestrator.app.restore.settings import find_old_settings
from orchestrator.app.runs.takeover import Predecessor, find_predecessor, refuse_open_run
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.session.checking import PreflightResult, resolve_strategy, restore_method, run_preflight
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.app.snapshots import SnapshotRequest
from orchestrator.app.sources.archives import find_archive
from orchestrator.core.checks import blockers
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.move import after_move
from orchestrator.core.checks.settings import CURED_BY_SETTINGS
from orchestrator.core.hosts.bare import is_bare
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings
from orchestrator.core.model.plan import StrategyName, ToolFile
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.settings.since_snapshot import compare_with_snapshot
from orchestrator.errors import Change, RefusedError, UsageError, suggest_retry, suggest_variant
from orchestrator.etcd.bbolt import read_meta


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
        is_for_runbook: Whether a person will run the steps. Nothing would then release a parked pod.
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
    is_for_runbook: bool = False

    def __post_init__(self) -> None:
        if self.with_secrets and isinstance(self.snapshot, SalvageRequest):
            raise UsageError("--with-secrets does not work with --salvage: run `put-back` first, then salvage")
        if self.with_secrets and self.with_settings:
            raise UsageError("--with-secrets does not work with --with-settings: the archive has its own manifests")


@dataclass(frozen=True, slots=True)
class CheckedRestore:
    """A restore that no check blocks. ``masters`` lacks those that are left out, even if they have responded."""

    source: ReadableSnapshot
    scan: SnapshotScan
    preflight: PreflightResult
    strategy: StrategyName
    tool: ToolFile | None
    settings: PlannedSettings
    predecessor: Predecessor | None
    rebuild: PreparedRebuild | None
    masters: Mapping[str, HostFacts]


async def check_rebuild(request: PlanRequest, source: ReadableSnapshot, cluster: Cluster) -> tuple[Finding, ...]:
    scan, rebuild = await prepare_rebuild(cluster, source, request.snapshot.identity, request.overrides)
    moved = replace(scan, facts=after_move(scan.facts, rebuild.outfit.move))
    with cluster.assuming_files(rebuild.assumed):
        preflight, _ = await _check(request, source, moved, RestoreMethod(resolve_strategy(cluster, "")), cluster)
    return rebuild.add_findings(preflight, cluster, request.overrides).findings


async def check_restore(
    request: PlanRequest,
    source: ReadableSnapshot,
    scan: SnapshotScan,
    cluster: Cluster,
    rebuild: PreparedRebuild | None = None,
) -> CheckedRestore:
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
        # For a rebuild, `check` would only repeat these blockers.
        if rebuild and error.next_step and error.next_step.command == "check":
            error.next_step = None
        elif _should_rebuild(request, cluster, preflight):
            await _advise_rebuild(error, request, source, cluster)
        raise
    masters = {host.name: preflight.observation.facts_by_host[host.name] for host in cluster.inventory.masters}
    return CheckedRestore(source, scan, preflight, strategy, tool, settings, predecessor, rebuild, masters)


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
    return bool(cluster.inventory.masters) and cluster.inventory.has_too_few_masters


def _refuse_unconfirmed_replay(source: ReadableSnapshot, scan: SnapshotScan) -> None:
    if read_meta(scan.parsed.keys.buffer).transaction == UNCONFIRMED_TRANSACTION:
        raise RefusedError(
            f"{source.address} was replayed, but no real etcd has confirmed it; name its base as the snapshot and add "
            f"--at {scan.facts.revision}, or repeat `snapshot replay` with -i or --etcd"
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
