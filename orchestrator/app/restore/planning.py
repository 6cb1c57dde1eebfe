"""`plan`: checks every host, and makes the plan of a restore. Changes nothing."""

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
    """A plan and its cost in detail. ``rows`` has the cost per namespace, with all wanted names; it is shown, not
    saved."""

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
    """The plan of a restore, which may take over from another run. Raises OrchestratorError if none can be made."""
    name = known_strategy(cluster, strategy)
    brought = tool_file(tool) if tool else None
    read = read_snapshot(cluster, source.path, overrides)
    predecessor = await find_predecessor(cluster, take_over) if take_over else None
    method = method_of(name, brought, take_over)
    checked = await check(cluster, read.facts, overrides, method, kept_facts=source.facts, nodes=read.nodes)
    await refuse_open_run(cluster, checked.seen, take_over)
    options = check_options(cluster.inventory, source.address, overrides, take_over)
    refuse_blocked(checked.findings, options, method_options(name if strategy else "", brought))
    # A left-out master may answer, too: the cost does not count it.
    masters = {host.name: checked.seen.views[host.name] for host in cluster.inventory.masters}
    relay, costing = await asyncio.gather(
        find_relay(cluster, masters), find_cost(cluster, read, masters, every_name=every_name)
    )
    plan = _plan_restore(cluster, source, read, checked, name, brought, relay)
    if predecessor:
        plan = take_over_from(predecessor, plan, cluster, checked.seen.views)
    given = {"overrides": tuple(sorted(overrides)), "inventory_path": str(inventory_path), "cost": costing.cost}
    return Planned(plan.model_copy(update=given), costing.rows)


def check_options(inventory: Inventory, snapshot: str, overrides: Iterable[str], take_over: str) -> list[str]:
    """The options with which `check`, `plan` and `restore` mean the same snapshot and hosts."""
    options = ["--snapshot", snapshot, *(word for name in sorted(overrides) for word in ("--override", name))]
    options += [word for host in (*inventory.left_out, *inventory.skipped) for word in ("--without", host.name)]
    options += [word for name in inventory.gone for word in ("--gone", name)]
    return [*options, "--take-over", take_over] if take_over else options


def method_options(strategy: str, tool: ToolFile | None) -> list[str]:
    """The options with which `plan` and `restore` use the same strategy and tool."""
    return [*(("--strategy", "manual") if strategy == "manual" else ()), *(("--etcdutl", tool.path) if tool else ())]


def _plan_restore(
    cluster: Cluster,
    source: Located,
    read: ReadSnapshot,
    checked: Checked,
    strategy: StrategyName,
    tool: ToolFile | None,
    relay: Relay,
) -> Plan:
    inventory, views, run = cluster.inventory, checked.seen.views, new_run(cluster.clock)
    masters = masters_of(inventory, views, run)
    amount = bump_amount(inventory, views, method_of(strategy, tool), read.facts)
    bump = bumped(read.keys, amount) if amount else None
    strategy_plan = strategy_of(strategy, read.facts, masters, cluster.distro, run, tool, source.origin, bump)
    members = restored_members(inventory, views, strategy)
    return plan_with_header(
        cluster,
        "restore",
        run,
        views,
        Restore(inventory, views, cluster.distro, strategy_plan, run, laptop(), relay).phases(),
        estimate(inventory, read.facts, views, strategy, origin=source.origin, relay=relay),
        strategy=strategy,
        token=token_of(run) if strategy == "manual" else "",
        tool=tool,
        bump=bump,
        members=members,
        relay=relay,
        snapshot=read.facts,
        snapshot_path=source.address,
        findings=(*checked.findings, *other_machines(inventory, read.contents)),
        lost=(
            *lost(read.facts, views),
            *tenants_lost(read.contents.tenants),
            *never_start(inventory, strategy, members),
        ),
        volumes=read.contents.volumes,
    )


def tool_file(path: Path) -> ToolFile:
    """Hash a binary that the operator brings. Raises UsageError."""
    try:
        with path.open("rb") as file:
            return ToolFile(
                path=_absolute(path),
                sha256=hashlib.file_digest(file, "sha256").hexdigest(),
                size_bytes=path.stat().st_size,
                version=tool_version(path),
            )
    except OSError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}", suggest_external("ls", "-l", str(path))) from error


def _absolute(path: Path) -> str:
    return str(path.absolute())
