"""The actions of the `fleet` command that connect to a cluster's hosts.

This module is imported only when one of these actions runs, because the SSH libraries are slow to load.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.stores.codec import make_codec_options
from orchestrator.app.backups.take import back_up
from orchestrator.app.fleet.task import ClusterOutcome, FleetHandler, find_newest_backup
from orchestrator.app.runs import history
from orchestrator.app.session import checking
from orchestrator.app.session.cluster import Cluster, open_cluster
from orchestrator.app.sources.locations import open_backup_store
from orchestrator.core.backups.locations import parse_destination
from orchestrator.core.inventory.fleet import BackupPolicy
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.report.findings import findings_footer
from orchestrator.core.report.fleet import FleetAction
from orchestrator.core.report.run_status import summarize_status
from orchestrator.core.runs.timeline import find_outage
from orchestrator.core.text import format_duration, format_size
from orchestrator.errors import HaltedError, RefusedError, UsageError, suggest_command


def _with_connection(operation: Callable[[Cluster, BackupPolicy], Awaitable[ClusterOutcome]]) -> FleetHandler:
    """Return an action that connects to the cluster's hosts and then calls ``operation``."""

    async def connect_and_run(inventory: Inventory, policy: BackupPolicy) -> ClusterOutcome:
        async with open_cluster(inventory, QuietReporter()) as cluster:
            return await operation(cluster, policy)

    return lambda inventory, task: asyncio.run(connect_and_run(inventory, task.policy))


async def _check(cluster: Cluster, _: BackupPolicy) -> ClusterOutcome:
    preflight = await checking.run_preflight(cluster, None, frozenset(), all_must_answer=False)
    preflight.require_passed(cluster.inventory)
    return ClusterOutcome(findings_footer(preflight.findings, tuple(preflight.observation.facts_by_host)))


async def _back_up(cluster: Cluster, policy: BackupPolicy) -> ClusterOutcome:
    if not policy.backups:
        raise UsageError(f"the fleet file does not specify where to store backups of {cluster.inventory.cluster}")
    packing = make_codec_options(policy.compress or "", policy.encrypt_to)
    store_context = open_backup_store(parse_destination(policy.backups), private=bool(policy.encrypt_to))
    async with store_context as (store, spool):
        backup = await back_up(
            cluster, store, spool, all_masters=False, keep_count=policy.keep, keep_days=None, packing=packing
        )
    return ClusterOutcome(f"{backup.path}, {format_size(backup.metadata.file.size_bytes)}", cluster.clock.time())


async def _status(cluster: Cluster, policy: BackupPolicy) -> ClusterOutcome:
    """Report an unfinished run, such as an interrupted restore, or else the age of the newest backup."""
    cluster.require_masters_connected()
    if state := await history.lookup_run(cluster, None):
        plan, now_s = await state.read_likely_plan(cluster), cluster.clock.time()
        assessment = summarize_status(
            plan, state.records, state.claims, state.undone_by, find_outage(plan, state.events), now_s
        )
        raise HaltedError(f"run {state.run}: {assessment.sentence}", suggest_command("status"))
    _, backup = await find_newest_backup(cluster.inventory, policy, cluster)
    if cluster.clock.time() - backup.taken_at_s > policy.max_age:
        error = RefusedError(f"the newest good backup is older than {format_duration(policy.max_age)}: {backup.file}")
        return ClusterOutcome(error.message, backup.taken_at_s, error)
    return ClusterOutcome(f"no open run; newest backup: {backup.file}", backup.taken_at_s)


ACTIONS: Mapping[FleetAction, FleetHandler] = {
    "check": _with_connection(_check),
    "backup": _with_connection(_back_up),
    "status": _with_connection(_status),
}
"""The function that implements each action, by the action's name."""
