"""Check the snapshot and every host for a restore, and refuse what a check blocks. This changes nothing."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.file_status import exists, is_file
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.tool_version import tool_version
from orchestrator.app.restore.request import BlockedRestore, PreparedRestore
from orchestrator.app.runs.takeover import Predecessor, find_predecessor, refuse_open_run
from orchestrator.app.session.authorities import compare_ca, remember_authorities
from orchestrator.app.session.checking import PreflightResult, resolve_strategy, restore_method
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.app.session.snapshot_checks import check_objects
from orchestrator.app.session.snapshot_scan import SnapshotScan
from orchestrator.core.checks import blockers
from orchestrator.core.checks.snapshot import check_replay_is_confirmed
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.model.plan import StrategyName, ToolFile
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.errors import UsageError


@dataclass(frozen=True, slots=True)
class CheckedRestore:
    """A restore with the results of its checks. ``masters`` omits the excluded masters, even if they have responded."""

    prepared: PreparedRestore
    preflight: PreflightResult
    strategy: StrategyName
    tool: ToolFile | None
    settings: PlannedSettings
    predecessor: Predecessor | None
    masters: Mapping[str, HostFacts]

    @property
    def source(self) -> ReadableSnapshot:
        return self.prepared.source

    @property
    def scan(self) -> SnapshotScan:
        return self.prepared.scan

    @property
    def has_quorum(self) -> bool:
        return any(facts.member.has_quorum for facts in self.masters.values())


async def check_restore(prepared: PreparedRestore, cluster: Cluster) -> CheckedRestore:
    """Raise RefusedError if a check blocks the restore."""
    checked = await examine_restore(prepared, cluster)
    findings = checked.preflight.findings
    if blockers(findings):
        blocked = BlockedRestore(findings, checked.strategy, checked.settings, checked.masters)
        raise await prepared.refusal(blocked, cluster)
    return checked


async def examine_restore(prepared: PreparedRestore, cluster: Cluster) -> CheckedRestore:
    request = prepared.request
    take_over = request.take_over
    strategy = resolve_strategy(cluster, request.strategy or prepared.default_strategy(cluster))
    tool = describe_tool(request.tool) if request.tool else None
    refuse_blocked(check_replay_is_confirmed(prepared.scan.parsed))
    predecessor = await find_predecessor(cluster, take_over, request.overrides) if take_over else None
    remember_authorities(cluster, prepared.scan.outlines)
    preflight, settings = await prepared.check(restore_method(strategy, tool, take_over), cluster)
    await refuse_open_run(cluster, preflight.observation, take_over, prepared.scan.facts.sha256)
    other_ca = await compare_ca(cluster, prepared.scan.outlines, preflight.observation.facts_by_host)
    objects = await check_objects(cluster, prepared.scan, preflight.observation.facts_by_host, prepared.data_name)
    preflight = preflight.with_findings((*other_ca, *objects), request.overrides)
    masters = {host.name: preflight.observation.facts_by_host[host.name] for host in cluster.inventory.masters}
    return CheckedRestore(prepared, preflight, strategy, tool, settings, predecessor, masters)


def describe_tool(path: Path) -> ToolFile:
    """Describe a local binary that will be uploaded: its path, sha256, size and version. Raises UsageError."""
    try:
        if exists(path) and not is_file(path):  # hashing a device might never end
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
