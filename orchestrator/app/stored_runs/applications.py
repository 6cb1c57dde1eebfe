"""Forecast what a rollback does to the applications. This changes nothing."""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.app.runs.leaders import gather_evidence
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodCensus
from orchestrator.core.leaders.protection import leaders_after_rollback
from orchestrator.core.leaders.wording import with_leaders
from orchestrator.core.model.applications import Applications
from orchestrator.core.model.plan import Plan


async def forecast_rollback(
    cluster: Cluster, restore: Plan, facts_by_host: Mapping[str, HostFacts], pods: PodCensus
) -> Applications:
    assert restore.applications is not None
    applications = restore.applications.after_rollback()
    if restore.applications.leaders is None or restore.cost is None:
        unknown = "unknown: whether a database has changed its primary, which the restore's plan does not record"
        return applications.model_copy(update={"unknown": (unknown,)})
    masters = [facts_by_host[host.name] for host in cluster.inventory.masters]
    evidence = await gather_evidence(cluster, restore.leaders, restore.cost.prefix, masters, pods.by_host)
    return with_leaders(applications, list(leaders_after_rollback(restore.leaders, evidence)), is_rollback=True)
