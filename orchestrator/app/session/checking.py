"""Run the preflight checks: gather facts from every host once, and evaluate all checks on them.

The checks change nothing on the hosts. Each produces findings, and a finding that blocks stops the command unless the
operator overrides its check by name.
"""

import asyncio
import shutil
from collections.abc import Iterable
from dataclasses import dataclass, replace

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.old_workers import skip_strangers
from orchestrator.app.session.refusals import refuse_blocked, refuse_locked
from orchestrator.app.session.rollbacks import find_rollbacks
from orchestrator.core.backups.catalog import recorded_kubernetes_versions
from orchestrator.core.checks.backup_metadata import check_metadata
from orchestrator.core.checks.bindings import check_snapshot_bindings
from orchestrator.core.checks.bump import lowers_revision
from orchestrator.core.checks.cluster import (
    check_active_members,
    check_left_out_masters,
    check_unexamined_left_out,
    missing_hook_finding,
    presumed_lost_finding,
)
from orchestrator.core.checks.hosts import unreachable_host_findings
from orchestrator.core.checks.manual import RestoreMethod
from orchestrator.core.checks.origin import is_own_snapshot, origin_queries
from orchestrator.core.checks.preflight import check_all, lasting_blockers
from orchestrator.core.checks.settings import check_snapshot_version
from orchestrator.core.hosts.completion import NodeAddresses, complete_inventory
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings, unchecked
from orchestrator.core.model.plan import Plan, StrategyName, ToolFile
from orchestrator.core.plans.worker_policy import with_worker_defaults
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.core.text import join_names, pluralize
from orchestrator.engine.observe import Observation
from orchestrator.errors import UsageError
from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class PreflightResult:
    """The findings of the preflight checks, together with the checked facts about the hosts and the snapshot."""

    findings: tuple[Finding, ...]
    observation: Observation
    snapshot: SnapshotFacts | None

    def with_findings(self, further: Iterable[Finding], overrides: frozenset[str]) -> PreflightResult:
        findings = (*self.findings, *(apply_overrides(finding, overrides) for finding in further))
        return replace(self, findings=sort_findings(findings))


async def run_preflight(
    cluster: Cluster,
    snapshot: SnapshotFacts | None,
    overrides: frozenset[str],
    method: RestoreMethod | None = None,
    *,
    backup_metadata: bytes = b"",
    nodes: NodeAddresses | None = None,
    settings: SnapshotSettings | None = None,
    all_must_answer: bool = True,
) -> PreflightResult:
    """Gather facts from all hosts, and run every check for a restore.

    ``method`` says how the data will be restored, and defaults to the distribution's own strategy. ``backup_metadata``
    is the content of the metadata file that is stored with the snapshot. ``nodes`` and ``settings`` are the snapshot's.

    An unreachable master raises OrchestratorError if ``all_must_answer`` is true, and is a finding otherwise.
    """
    method = method or RestoreMethod(resolve_strategy(cluster, ""))
    if all_must_answer:
        cluster.require_masters_connected()
    cluster.reporter.note(f"checking {pluralize(len(cluster.connections.hosts), 'host')}")
    left_out = [host.name for host in cluster.inventory.left_out]
    observation = await cluster.observe(all_must_answer=all_must_answer, optional=left_out)
    observation, strangers = await skip_strangers(cluster, observation)
    presumed_lost = [name for name in left_out if name in cluster.connections.silent]
    cluster.presumed_lost |= frozenset(presumed_lost)
    cluster.inventory = complete_inventory(cluster.inventory, observation.facts_by_host, nodes or {})
    is_lowered = lowers_revision(cluster.inventory, observation.facts_by_host, method)
    cluster.inventory = with_worker_defaults(
        cluster.inventory, cluster.distro, observation.facts_by_host, lowers_revision=is_lowered
    )
    is_own = snapshot is not None and await _is_of_this_cluster(cluster, observation, snapshot, backup_metadata)
    findings = check_all(cluster.inventory, snapshot, observation.facts_by_host, overrides, method, is_own=is_own)
    findings += (*strangers, *map(presumed_lost_finding, presumed_lost))
    findings += await _check_active_members(cluster, observation)
    if snapshot and settings:
        settings = replace(settings, backup_versions=recorded_kubernetes_versions(backup_metadata, snapshot))
        versions = check_snapshot_version(settings, cluster.inventory, observation.facts_by_host, cluster.distro)
        restored = (facts for name, facts in observation.facts_by_host.items() if name not in left_out)
        bindings = check_snapshot_bindings(cluster.inventory, restored, settings.grants)
        findings += tuple(apply_overrides(finding, overrides) for finding in (*versions, *bindings))
    if snapshot and backup_metadata.strip():
        rollbacks = await find_rollbacks(cluster, observation.facts_by_host)
        metadata_findings = check_metadata(
            backup_metadata, snapshot, cluster.inventory, observation.facts_by_host, rollbacks
        )
        findings = sort_findings((*findings, *(apply_overrides(finding, overrides) for finding in metadata_findings)))
    findings += tuple(check_unexamined_left_out(cluster.inventory, observation.unreachable))
    findings = sort_findings(
        (*findings, *unreachable_host_findings(cluster.inventory, observation.reasons, observation.timed_out))
    )
    if not method.restores_nothing:
        findings += tuple(apply_overrides(finding, overrides) for finding in await _check_hook_executables(cluster))
    return PreflightResult(findings, observation, snapshot)


async def _check_active_members(cluster: Cluster, observation: Observation) -> tuple[Finding, ...]:
    membership = Membership(cluster.inventory, observation.facts_by_host)
    if not (cluster.inventory.left_out and membership.sides):
        return ()
    queries = []
    for name, facts in membership.sides[0].masters.items():
        config, live = facts.member.config, facts.member.live
        if config and live and live.answers_clients:
            queries.append(cluster.query(name, Script(file="observe/active_peers.sh", values=client_values(config))))
    if not queries:
        return ()
    answers = [output.text for output in await asyncio.gather(*queries) if output.exit_code == 0]
    active_ids = {*answer.split() for answer in answers}
    return tuple(check_active_members(membership, active_ids if answers else None))


async def _is_of_this_cluster(
    cluster: Cluster, observation: Observation, snapshot: SnapshotFacts, metadata: bytes
) -> bool:
    observed = observation.facts_by_host
    masters = [observed[host.name] for host in cluster.inventory.masters if host.name in observed]
    queries = origin_queries(snapshot, masters)
    outputs = await asyncio.gather(*(cluster.query(host, query) for host, query in queries.items()))
    return is_own_snapshot(snapshot, masters, {output.text.strip() for output in outputs}, metadata)


async def verify_presumed_lost(cluster: Cluster, plan: Plan) -> None:
    """Recheck the excluded masters that were unreachable during planning. Raises RefusedError or LockedError."""
    if not cluster.presumed_lost:
        return
    cluster.reporter.note(f"verifying that there is no response from {join_names(sorted(cluster.presumed_lost))}")
    observation = await cluster.observe(cluster.presumed_lost)
    refuse_locked(observation, plan.undoes)
    findings = [
        apply_overrides(finding, frozenset(plan.overrides))
        for finding in check_left_out_masters(cluster.inventory, observation.facts_by_host)
    ]
    findings += check_unexamined_left_out(cluster.inventory, observation.unreachable)
    refuse_blocked(findings)
    for finding in findings:
        cluster.reporter.note(f"warning: {finding.host}: {finding.what}")


def find_lasting_blockers(
    cluster: Cluster, observation: Observation, snapshot: SnapshotFacts | None
) -> tuple[Finding, ...]:
    """Return what would block a restore with the default strategy, for the owner to learn before the disaster."""
    method = RestoreMethod(resolve_strategy(cluster, ""))
    return lasting_blockers(cluster.inventory, snapshot, observation.facts_by_host, method)


async def _check_hook_executables(cluster: Cluster) -> tuple[Finding, ...]:
    """Return a blocking finding for each executable that the volumes hook needs, but that cannot be executed.

    The volumes hook is the operator's command that prepares the persistent volumes during a restore.
    """
    policy = cluster.inventory.policies.volumes
    if not isinstance(policy, VolumesHook):
        return ()
    names = tuple(dict.fromkeys(argv[0] for argv in (policy.hook, policy.undo) if argv))
    if policy.on is HookPlace.LAPTOP:
        return tuple(missing_hook_finding("", name) for name in names if not shutil.which(name))
    targets = [(host.name, name) for host in cluster.inventory.masters for name in names]
    queries = (
        cluster.query(host, Script(file="observe/is_program.sh", values={"program": name})) for host, name in targets
    )
    outputs = await asyncio.gather(*queries)
    findings = []
    for (host, name), output in zip(targets, outputs, strict=True):
        if output.exit_code is None and host in cluster.remotes:
            findings.append(
                unchecked(Check.VOLUMES_HOOK, host, f"whether {name} exists: {output.detail}", "check again")
            )
        elif output.exit_code:
            findings.append(missing_hook_finding(host, name))
    return tuple(findings)


def resolve_strategy(cluster: Cluster, name: str) -> StrategyName:
    """Return the named restore strategy, or the distribution's default if ``name`` is empty.

    With "aided", the distribution's own agent restores the data. With "manual", etcd's restore tool does. Raises
    UsageError if the distribution does not support the strategy.
    """
    aided = cluster.distro.etcd.aided
    match name or ("aided" if aided else "manual"):
        case "aided" if aided:
            return "aided"
        case "manual":
            return "manual"
    choices = "aided or manual" if aided else "manual"
    raise UsageError(f"unknown strategy {name} for {cluster.inventory.distribution} (expected {choices})")


def restore_method(name: StrategyName, tool_file: ToolFile | None, takes_over: str = "") -> RestoreMethod:
    """Describe a restore for the checks: its strategy, the etcdutl to upload, and any unfinished run to replace."""
    tool = RestoreTool(ToolLocation.HOST, tool_file.path, tool_file.version) if tool_file else None
    return RestoreMethod(name, brings_tool=bool(tool_file), tool=tool, takes_over=takes_over)


def method_without_tool(cluster: Cluster) -> RestoreMethod:
    """Return a restore method with which the checks do not require etcd's restore tool on the hosts.

    Commands that restore nothing, such as `join`, use this method.
    """
    return RestoreMethod(resolve_strategy(cluster, ""), brings_tool=True)
