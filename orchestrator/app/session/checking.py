"""`check`: looks at every host once and runs every check. Changes nothing."""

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
    """All findings, and the answers of the hosts that they are based on."""

    findings: tuple[Finding, ...]
    seen: Seen
    snapshot: SnapshotFacts | None

    def refuse(self, inventory: Inventory, taken_over: str = "", following: NextStep | None = None) -> None:
        """Raises OrchestratorError if another run holds a host, a master does not answer, or a check blocks."""
        refuse_claimed(self.seen, taken_over)
        self.seen.refuse_silent(inventory)
        try:
            refuse_blocked(self.findings)
        except RefusedError as error:
            error.next_step = following or error.next_step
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
    """One observe round and every check, for a restore in the distribution's own way if no other is named.

    ``kept_facts`` is the text of the facts stored with the snapshot, ``nodes`` are the snapshot's Nodes. Raises
    OrchestratorError if a master does not answer and ``all_must_answer``; otherwise that is a finding.
    """
    method = method or Method(known_strategy(cluster, ""))
    if all_must_answer:
        cluster.refuse_silent_masters()
    cluster.reporter.note(f"checking {pluralize(len(cluster.opened.hosts), 'host')}")
    seen = await cluster.observe(all_must_answer=all_must_answer)
    cluster.inventory = complete(cluster.inventory, seen.views, nodes or {})
    findings = check_all(cluster.inventory, snapshot, seen.views, overrides, method)
    if snapshot and kept_facts.strip():
        from orchestrator.core.checks.backup_facts import check_metadata  # `check` must start fast

        changed = check_metadata(kept_facts, snapshot, cluster.inventory, seen.views)
        findings = in_order((*findings, *(overridden(finding, overrides) for finding in changed)))
    findings = in_order((*findings, *no_answer(cluster.inventory, seen.reasons, seen.slow)))
    if "volumes-policy" not in overrides:  # without a restore no hook runs
        findings += tuple(overridden(finding, overrides) for finding in await _missing_hooks(cluster))
    return Checked(findings, seen, snapshot)


async def diagnosed(
    cluster: Cluster, checked: Checked, options: Sequence[str], *, compare_data: bool
) -> tuple[Checked, Diagnosis]:
    """Examine the serving members, too, and diagnose the cluster. ``options`` are those for `plan`, if any."""
    more = await examine(cluster, checked.seen.views, compare_data=compare_data)
    checked = replace(checked, findings=in_order((*checked.findings, *more)))
    if options and any(finding.name == "quorum-healthy" for finding in blockers(checked.findings)):
        options = (*options, "--override", "quorum-healthy")
    plan = suggest_command("plan", *options) if options else None
    return checked, diagnose(cluster.inventory, checked.seen.views, checked.findings, plan)


async def _missing_hooks(cluster: Cluster) -> tuple[Finding, ...]:
    """Blockers for programs of the volumes policy that are missing or not executable. Changes nothing."""
    policy = cluster.inventory.policies.volumes
    if not isinstance(policy, VolumesHook):
        return ()
    names = tuple(dict.fromkeys(argv[0] for argv in (policy.hook, policy.undo) if argv))
    if policy.on is HookPlace.LAPTOP:
        return tuple(hook_missing("", name) for name in names if not shutil.which(name))
    places = [(host.name, name) for host in cluster.inventory.masters for name in names]
    looks = (
        cluster.query(host, Script(file="observe/is_program.sh", values={"program": name})) for host, name in places
    )
    outputs = await asyncio.gather(*looks)
    findings = []
    for (host, name), output in zip(places, outputs, strict=True):
        if output.exit_code is None and host in cluster.remotes:
            findings.append(unchecked("volumes-hook", host, f"whether {name} exists: {output.detail}", "check again"))
        elif output.exit_code:
            findings.append(hook_missing(host, name))
    return tuple(findings)


def known_strategy(cluster: Cluster, name: str) -> StrategyName:
    """The strategy of that name, or the distribution's own. Raises UsageError."""
    aided = cluster.distro.aided
    match name or ("aided" if aided else "manual"):
        case "aided" if aided:
            return "aided"
        case "manual":
            return "manual"
    known = "aided or manual" if aided else "manual"
    raise UsageError(f"unknown strategy {name} for {cluster.inventory.distribution} (expected {known})")


def method_of(name: StrategyName, brought: ToolFile | None, takes_over: str = "") -> Method:
    """The options of a restore by that strategy, with the tool that the operator brings."""
    tool = Tool(ToolPlace.HOST, brought.path, brought.version) if brought else None
    return Method(name, brings_tool=bool(brought), tool=tool, takes_over=takes_over)


def without_tool(cluster: Cluster) -> Method:
    """The options for a check without a restore: it does not need etcd's tool."""
    return Method(known_strategy(cluster, ""), brings_tool=True)
