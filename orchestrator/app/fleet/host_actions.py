"""What `fleet` asks the hosts of one cluster. Loaded only for that: to log in needs large libraries."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores.packed import packing_of
from orchestrator.app.backups.take import back_up
from orchestrator.app.fleet.task import Action, Found, newest
from orchestrator.app.runs import history
from orchestrator.app.session import checking
from orchestrator.app.session.cluster import Cluster, open_cluster
from orchestrator.app.sources.locations import open_store
from orchestrator.core.backups.locations import parse_destination
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.report.findings import findings_footer
from orchestrator.core.report.fleet import FleetAction
from orchestrator.core.report.outlook import outlook
from orchestrator.core.runs.timeline import outage
from orchestrator.core.text import format_duration, format_size
from orchestrator.errors import HaltedError, RefusedError, UsageError, suggest_command


def _asking(ask: Callable[[Cluster, BackupPolicy], Awaitable[Found]]) -> Action:
    """An action that logs in to the hosts."""

    async def work(inventory: Inventory, policy: BackupPolicy) -> Found:
        async with open_cluster(inventory, QuietReporter()) as cluster:
            return await ask(cluster, policy)

    return lambda inventory, task: asyncio.run(work(inventory, task.policy))


async def _check(cluster: Cluster, _: BackupPolicy) -> Found:
    checked = await checking.check(cluster, None, frozenset(), all_must_answer=False)
    checked.refuse(cluster.inventory)
    return Found(findings_footer(checked.findings, tuple(checked.seen.views)))


async def _back_up(cluster: Cluster, policy: BackupPolicy) -> Found:
    if not policy.backups:
        raise UsageError(f"the fleet file says nothing about where to store backups of {cluster.inventory.cluster}")
    packing = packing_of(policy.compress or "", policy.encrypt_to)
    opened = open_store(parse_destination(policy.backups), private=bool(policy.encrypt_to))
    async with opened as (store, spool):
        made = await back_up(cluster, store, spool, every=False, most=policy.keep, days=None, packing=packing)
    return Found(f"{made.path}, {format_size(made.facts.file.size_bytes)}", cluster.clock.time())


async def _status(cluster: Cluster, policy: BackupPolicy) -> Found:
    cluster.refuse_silent_masters()
    if state := await history.open_run(cluster, None):
        plan, now_s = await state.plan(cluster), cluster.clock.time()
        found = outlook(plan, state.records, state.claims, state.undone_by, outage(plan, state.events), now_s)
        raise HaltedError(f"run {state.run}: {found.sentence}", suggest_command("status"))
    _, backup = await newest(cluster.inventory, policy, cluster)
    if cluster.clock.time() - backup.taken_at_s > policy.max_age:
        error = RefusedError(f"the newest good backup is older than {format_duration(policy.max_age)}: {backup.file}")
        return Found(error.message, backup.taken_at_s, error)
    return Found(f"no open run; newest backup: {backup.file}", backup.taken_at_s)


ACTIONS: Mapping[FleetAction, Action] = {
    "check": _asking(_check),
    "backup": _asking(_back_up),
    "status": _asking(_status),
}
