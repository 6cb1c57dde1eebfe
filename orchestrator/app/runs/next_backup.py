"""Suggest what the scheduled backups need after a run: a first backup, or their schedule on new masters."""

import asyncio
from collections.abc import Sequence

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.sources.catalog import query_schedules, query_schedules_if_possible
from orchestrator.core.backups.cluster_schedule import MissingSchedule, find_missing_schedule, installed_settings
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.plans.steps import query_script
from orchestrator.core.timeouts import reading_s
from orchestrator.errors import NextStep, suggest_command


async def suggest_backup(cluster: Cluster, plan: Plan, up_at_s: float | None) -> NextStep | None:
    """Return the command that takes a scheduled backup, if a restored master archives its WAL.

    A restored member begins a new WAL, which continues no older backup. ``up_at_s`` is when the outage ended.
    """
    if plan.snapshot is None or plan.leaves_no_quorum:
        return None
    name = plan.inventory.cluster
    masters = [host for host in plan.inventory.masters if host.name not in cluster.late]
    queries = [
        query_script("observe/existing.sh", {"paths": (f"{host.paths.state}/wal-{name}.sh",)}) for host in masters
    ]
    outputs = await asyncio.gather(*map(cluster.query, (host.name for host in masters), queries, strict=True))
    answers = zip(masters, outputs, strict=True)
    archivers = [host.name for host, output in answers if output.exit_code == 0 and output.text.strip()]
    if not archivers or await _has_backup_since(cluster, archivers, up_at_s):
        return None
    return suggest_on_host(archivers[0], [f"systemctl start orchestrator-backup-{name}.service"], plan.inventory)


async def _has_backup_since(cluster: Cluster, masters: Sequence[str], up_at_s: float | None) -> bool:
    """Look only if an earlier attempt has ended the outage. Ages are compared, because the clocks may differ."""
    if up_at_s is None or up_at_s >= cluster.started_s:
        return False
    restored_ago_s = cluster.clock.steady_time() - up_at_s
    answer = await optional(query_schedules(cluster, masters), reading_s(0))
    if isinstance(answer, Unavailable):
        return False
    schedules, _ = answer
    ages_s = [schedule.now_s - schedule.good_s for schedule in schedules.values() if schedule.good_s]
    return any(age_s < restored_ago_s for age_s in ages_s)


async def look_for_missing_schedule(cluster: Cluster, plan: Plan) -> MissingSchedule | None:
    is_rebuild = plan.kind is PlanKind.RESTORE and plan.rebuild is not None
    if not is_rebuild and plan.kind is not PlanKind.JOIN:
        return None
    answer = await query_schedules_if_possible(cluster)
    if answer is None:
        return None
    schedules, unread = answer
    if is_rebuild and not unread and installed_settings(cluster.inventory, schedules) is None:
        # An archive has the schedule's settings only since the schedule's format 6.
        return MissingSchedule(tuple(schedules), suggest_command("backup schedule"))
    return find_missing_schedule(cluster.inventory, schedules)
