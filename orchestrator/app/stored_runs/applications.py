"""Forecast what a rollback does to the applications. This changes nothing."""

from collections.abc import Mapping
from copy import replace

from orchestrator.app.runs.leaders import gather_evidence
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.live_keys import read_live_directory
from orchestrator.core.applications.services import services_after_rollback, with_rollback_effects
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.leaders.protection import leaders_after_rollback
from orchestrator.core.leaders.wording import with_leaders
from orchestrator.core.model.applications import Applications
from orchestrator.core.model.plan import Plan
from orchestrator.etcd.members import ResponseError
from orchestrator.kubernetes.outline_store import OutlineStore


async def with_services(
    cluster: Cluster, restore: Plan, facts_by_host: Mapping[str, HostFacts], pods: PodListing
) -> PodListing:
    """Add the Services whose pods a rollback replaces, if the live EndpointSlices can be read."""
    member = newest_serving_member(facts_by_host)
    if member is None or restore.cost is None or restore.parking is None:
        return pods
    empty = OutlineStore(restore.cost.prefix.encode())
    try:
        live = empty.with_changes(await read_live_directory(cluster, member, empty.etcd_key("EndpointSlice", "")))
    except ResponseError:
        return pods
    services = services_after_rollback(live, pods.known_by_node or {}, restore.parking.service_nodes)
    return pods if live.unreadable else replace(pods, services=services)


async def forecast_rollback(
    cluster: Cluster, restore: Plan, facts_by_host: Mapping[str, HostFacts], pods: PodListing
) -> Applications:
    assert restore.applications is not None
    applications = with_rollback_effects(restore.applications.after_rollback(), pods.services)
    if restore.applications.leaders is None or restore.cost is None:
        unknown = "unknown: whether a database has changed its primary, which the restore's plan does not record"
        return replace(applications, unknown=(unknown, *applications.unknown))
    masters = [facts_by_host[host.name] for host in cluster.inventory.masters]
    evidence = await gather_evidence(cluster, restore.leaders, restore.cost.prefix, masters, pods.by_host)
    return with_leaders(applications, list(leaders_after_rollback(restore.leaders, evidence)), is_rollback=True)
