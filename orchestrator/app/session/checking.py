"""Run the preflight checks: gather facts from every host once, and evaluate all checks on them.

This changes nothing on the hosts.
"""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from orchestrator.app.session.health import examine
from orchestrator.app.session.refusals import refuse_blocked, refuse_claimed
from orchestrator.core.checks import Method, blockers, check_all
from orchestrator.core.checks.cluster import hook_missing
from orchestrator.core.checks.diagnosis import Diagnosis, diagnose
from orchestrator.core.checks.hosts import no_answer
from orchestrator.core.hosts.completion import NodeAddresses, complete
from orchestrator.core.hosts.etcd_tools import Tool, ToolPlace
from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding, in_order, overridden, unchecked
from orchestrator.core.text import pluralize
from orchestrator.engine.observe import Seen
from orchestrator.errors import NextStep, RefusedError, UsageError, suggest_command

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.core.inventory.inventory import Inventory
    from orchestrator.core.model.plan import StrategyName, ToolFile
    from orchestrator.etcd.snapshot import SnapshotFacts


@dataclass(frozen=True, slots=True)
class Checked:
    """The findings of the preflight checks, and the facts about the hosts and the snapshot that they are based on."""

    findings: tuple[Finding, ...]
    seen: Seen
    snapshot: SnapshotFacts | None

    def refuse(self, inventory: Inventory, taken_over: str = "", next_step: NextStep | None = None) -> None:
        """Raise OrchestratorError if another run holds a host, a master is unreachable, or a check blocks.

        ``next_step`` replaces the command that is suggested for a blocking check.
        """
        refuse_claimed(self.seen, taken_over)
        self.seen.refuse_silent(inventory)
        try:
            refuse_blocked(self.findings)
        except RefusedError as error:
            error.next_step = next_step or error.next_step
            raise


async def check(
    cluster: Cluster,
    snapshot: SnapshotFacts | None,
    overrides: frozenset[str],
    method: Method | None = None,
    *,
    kept_facts: bytes = b"",
    nodes: NodeAddresses | None = None,
    all_must_answer: bool = True,
) -> Checked:
    """Gather facts from all hosts, and run every check for a restore.

    ``method`` defaults to the distribution's own strategy. ``backup_metadata`` is the content of the metadata file
    that is stored with the snapshot, and ``nodes`` are the snapshot's Nodes.

    An unreachable master raises OrchestratorError if ``all_must_answer`` is true, and is a finding otherwise.
    """
    method = method or Method(known_strategy(cluster, ""))
    if all_must_answer:
        cluster.refuse_silent_masters()
    cluster.reporter.note(f"checking {pluralize(len(cluster.opened.hosts), 'host')}")
    observation = await cluster.observe(all_must_answer=all_must_answer)
    cluster.inventory = complete(cluster.inventory, observation.views, nodes or {})
    findings = check_all(cluster.inventory, snapshot, observation.views, overrides, method)
    if snapshot and kept_facts.strip():
        from orchestrator.core.checks.backup_facts import check_metadata  # `check` must start fast

        metadata_findings = check_metadata(kept_facts, snapshot, cluster.inventory, observation.views)
        findings = in_order((*findings, *(overridden(finding, overrides) for finding in metadata_findings)))
    findings = in_order((*findings, *no_answer(cluster.inventory, observation.reasons, observation.slow)))
    if "volumes-policy" not in overrides:  # commands that restore nothing override this check, and run no hook
        findings += tuple(overridden(finding, overrides) for finding in await _check_hook_executables(cluster))
    return Checked(findings, observation, snapshot)


async def diagnosed(
    cluster: Cluster, preflight: Checked, options: Sequence[str], *, compare_data: bool
) -> tuple[Checked, Diagnosis]:
    """Add the health checks of the serving members, and diagnose the cluster.

    ``options`` are the command-line options for a suggested `plan` command. If there are none, it is not suggested.
    """
    health_findings = await examine(cluster, preflight.seen.views, compare_data=compare_data)
    preflight = replace(preflight, findings=in_order((*preflight.findings, *health_findings)))
    if options and any(finding.name == "quorum-healthy" for finding in blockers(preflight.findings)):
        options = (*options, "--override", "quorum-healthy")
    plan_command = suggest_command("plan", *options) if options else None
    return preflight, diagnose(cluster.inventory, preflight.seen.views, preflight.findings, plan_command)


async def _check_hook_executables(cluster: Cluster) -> tuple[Finding, ...]:
    """Return a blocker for each executable of the volumes policy that is missing or cannot be executed."""
    policy = cluster.inventory.policies.volumes
    if not isinstance(policy, VolumesHook):
        return ()
    names = tuple(dict.fromkeys(argv[0] for argv in (policy.hook, policy.undo) if argv))
    if policy.on is HookPlace.LAPTOP:
        return tuple(hook_missing("", name) for name in names if not shutil.which(name))
    targets = [(host.name, name) for host in cluster.inventory.masters for name in names]
    queries = (
        cluster.query(host, Script(file="observe/is_program.sh", values={"program": name})) for host, name in targets
    )
    outputs = await asyncio.gather(*queries)
    findings = []
    for (host, name), output in zip(targets, outputs, strict=True):
        if output.exit_code is None and host in cluster.remotes:
            findings.append(unchecked("volumes-hook", host, f"whether {name} exists: {output.detail}", "check again"))
        elif output.exit_code:
            findings.append(hook_missing(host, name))
    return tuple(findings)


def known_strategy(cluster: Cluster, name: str) -> StrategyName:
    """Return the named strategy, or the distribution's default if ``name`` is empty.

    Raises UsageError if the distribution does not support the strategy.
    """
    aided = cluster.distro.aided
    match name or ("aided" if aided else "manual"):
        case "aided" if aided:
            return "aided"
        case "manual":
            return "manual"
    choices = "aided or manual" if aided else "manual"
    raise UsageError(f"unknown strategy {name} for {cluster.inventory.distribution} (expected {choices})")


def method_of(name: StrategyName, tool_file: ToolFile | None, takes_over: str = "") -> Method:
    """Describe a restore for the checks: its strategy, the tool to upload, and the run that it takes over."""
    tool = Tool(ToolPlace.HOST, tool_file.path, tool_file.version) if tool_file else None
    return Method(name, brings_tool=bool(tool_file), tool=tool, takes_over=takes_over)


def without_tool(cluster: Cluster) -> Method:
    """Return the method for checks that precede no restore, and therefore must not require etcd's restore tool."""
    return Method(known_strategy(cluster, ""), brings_tool=True)
