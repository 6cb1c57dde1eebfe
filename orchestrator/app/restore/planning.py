"""The `plan` command: check every host and build the plan of a restore, without changing anything."""

from __future__ import annotations

import asyncio
import hashlib
from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.etcd_tool import tool_version
from orchestrator.app.restore.cost import ReadSnapshot, find_cost, read_snapshot
from orchestrator.app.restore.relay_links import find_relay
from orchestrator.app.runs.takeover import find_predecessor, refuse_open_run, take_over_from
from orchestrator.app.session.checking import Checked, check, known_strategy, method_of
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_run
from orchestrator.app.session.local_snapshot import Located
from orchestrator.app.session.plan_header import plan_with_header
from orchestrator.app.session.refusals import refuse_blocked
from orchestrator.core.checks.bump import bump_amount
from orchestrator.core.checks.machines import other_machines
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.cost import ResourceCost
from orchestrator.core.model.plan import Plan, StrategyName, ToolFile
from orchestrator.core.plans.manual import token_of
from orchestrator.core.plans.master import masters_of
from orchestrator.core.plans.restore import Restore, strategy_of
from orchestrator.core.plans.summary import estimate, lost, never_start, restored_members, tenants_lost
from orchestrator.core.transfer.relay import Relay
from orchestrator.errors import UsageError, suggest_external
from orchestrator.etcd.details import bumped


@dataclass(frozen=True, slots=True)
class Planned:
    """A restore plan together with its detailed cost.

    Attributes:
        rows: The cost by resource and namespace, with the requested object names. It is shown but not saved.
    """

    plan: Plan
    rows: tuple[ResourceCost, ...]


async def make_plan(
    cluster: Cluster,
    source: Located,
    overrides: frozenset[str],
    inventory_path: Path | str = "",
    *,
    strategy: str = "",
    tool: Path | None = None,
    every_name: bool = False,
    take_over: str = "",
) -> Planned:
    """Check the cluster and build the plan of a restore.

    ``take_over`` names an unfinished run that this restore replaces. Raises OrchestratorError if no plan can be made.
    """
    strategy_name = known_strategy(cluster, strategy)
    uploaded_tool = tool_file(tool) if tool else None
    scan = read_snapshot(cluster, source.path, overrides)
    predecessor = await find_predecessor(cluster, take_over) if take_over else None
    method = method_of(strategy_name, uploaded_tool, take_over)
    preflight = await check(cluster, scan.facts, overrides, method, kept_facts=source.facts, nodes=scan.nodes)
    await refuse_open_run(cluster, preflight.seen, take_over)
    options = check_options(cluster.inventory, source.address, overrides, take_over)
    refuse_blocked(preflight.findings, options, method_options(strategy_name if strategy else "", uploaded_tool))
    # A master that is left out may have responded, but its data must not count toward the cost.
    masters = {host.name: preflight.seen.views[host.name] for host in cluster.inventory.masters}
    relay, costing = await asyncio.gather(
        find_relay(cluster, masters), find_cost(cluster, scan, masters, every_name=every_name)
    )
    plan = _plan_restore(cluster, source, scan, preflight, strategy_name, uploaded_tool, relay)
    if predecessor:
        plan = take_over_from(predecessor, plan, cluster, preflight.seen.views)
    fields = {"overrides": tuple(sorted(overrides)), "inventory_path": str(inventory_path), "cost": costing.cost}
    return Planned(plan.model_copy(update=fields), costing.rows)


def check_options(inventory: Inventory, snapshot: str, overrides: Iterable[str], take_over: str) -> list[str]:
    """Return the command-line options that select this snapshot and these hosts for `check`, `plan` or `restore`."""
    options = ["--snapshot", snapshot, *(word for name in sorted(overrides) for word in ("--override", name))]
    options += [word for host in (*inventory.left_out, *inventory.skipped) for word in ("--without", host.name)]
    options += [word for name in inventory.gone for word in ("--gone", name)]
    return [*options, "--take-over", take_over] if take_over else options


def method_options(strategy: str, tool: ToolFile | None) -> list[str]:
    """Return the command-line options that select this strategy and tool for `plan` or `restore`."""
    return [*(("--strategy", "manual") if strategy == "manual" else ()), *(("--etcdutl", tool.path) if tool else ())]


def _plan_restore(
    cluster: Cluster,
    source: Located,
    scan: ReadSnapshot,
    preflight: Checked,
    strategy: StrategyName,
    tool: ToolFile | None,
    relay: Relay,
) -> Plan:
    inventory, facts_by_host, run = cluster.inventory, preflight.seen.views, new_run(cluster.clock)
    masters = masters_of(inventory, facts_by_host, run)
    amount = bump_amount(inventory, facts_by_host, method_of(strategy, tool), scan.facts)
    bump = bumped(scan.keys, amount) if amount else None
    strategy_plan = strategy_of(strategy, scan.facts, masters, cluster.distro, run, tool, source.origin, bump)
    members = restored_members(inventory, facts_by_host, strategy)
    return plan_with_header(
        cluster,
        "restore",
        run,
        facts_by_host,
        Restore(inventory, facts_by_host, cluster.distro, strategy_plan, run, laptop(), relay).phases(),
        estimate(inventory, scan.facts, facts_by_host, strategy, origin=source.origin, relay=relay),
        strategy=strategy,
        token=token_of(run) if strategy == "manual" else "",
        tool=tool,
        bump=bump,
        members=members,
        relay=relay,
        snapshot=scan.facts,
        snapshot_path=source.address,
        findings=(*preflight.findings, *other_machines(inventory, scan.contents)),
        lost=(
            *lost(scan.facts, facts_by_host),
            *tenants_lost(scan.contents.tenants),
            *never_start(inventory, strategy, members),
        ),
        volumes=scan.contents.volumes,
    )


def tool_file(path: Path) -> ToolFile:
    """Describe a local binary that will be uploaded: its path, sha256, size and version. Raises UsageError."""
    try:
        with path.open("rb") as file:
            return ToolFile(
                path=str(path.absolute()),
                sha256=hashlib.file_digest(file, "sha256").hexdigest(),
                size_bytes=path.stat().st_size,
                version=tool_version(path),
            )
    except OSError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}", suggest_external("ls", "-l", str(path))) from error
