"""Read the status that database operators and Patroni report after a run, and reset a delayed failover."""

from collections.abc import Callable, Collection
from functools import partial
from urllib.parse import quote

from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.core.health.databases import (
    OPERATOR_LEASES,
    evaluate_report,
    read_lease,
    read_report,
    report_location,
    workloads_of,
)
from orchestrator.core.health.lists import ListError, Object
from orchestrator.core.health.statuses import WorkloadName
from orchestrator.core.health.workloads import Hosts, PodOutlook
from orchestrator.core.hosts.api_calls import MERGE_PATCH, ApiRequest
from orchestrator.core.leaders.system import FAILOVER_DELAY_S
from orchestrator.core.model.leaders import Leader, LeaderState


async def find_database_problems(
    api: RestoredApi, workloads: Collection[WorkloadName], hosts: Hosts
) -> dict[WorkloadName, tuple[PodOutlook, str]]:
    leaders = [leader for leader in api.plan.leaders if any(key in workloads for key in workloads_of(leader))]
    leases = {}
    for system in OPERATOR_LEASES.keys() & {leader.system for leader in leaders}:
        leases[system] = await _read(api, "/apis/coordination.k8s.io/v1/leases", OPERATOR_LEASES[system], read_lease)
    problems: dict[WorkloadName, tuple[PodOutlook, str]] = {}
    for leader in leaders:
        reports = await _read(api, *locate_report(leader), partial(read_report, leader.system))
        problem = evaluate_report(leader, next(iter(reports), None), leases.get(leader.system, ()), hosts)
        if leader.is_at_risk and leader.state is LeaderState.UNKNOWN and api.plan.restores_snapshot:
            problem = problem or (PodOutlook.UNKNOWN, "its primary was unknown, so check that it has the latest writes")
        if leader.is_at_risk and leader.state is LeaderState.CHANGED and api.plan.is_undo:
            problem = problem or (
                PodOutlook.UNKNOWN,
                "its primary was reverted, so check that it has the latest writes",
            )
        if problem:
            problems |= dict.fromkeys(workloads_of(leader), problem)
    return problems


async def reset_failover_delay(api: RestoredApi, leader: Leader) -> bool:
    """Return whether the restore's delay is gone. The operator's webhook rejects the change until it is ready."""
    path, name = locate_report(leader)
    delays_s = await _read(api, path, name, lambda cluster: cluster["spec"].get("failoverDelay", 0))
    if delays_s != [FAILOVER_DELAY_S]:  # an earlier attempt or the user has changed it
        return bool(delays_s)
    patch = {"spec": {"failoverDelay": leader.old_failover_delay_s}}
    response = await api.send(ApiRequest("PATCH", f"{path}/{quote(name, safe='')}", patch, MERGE_PATCH))
    return response.is_success


def locate_report(leader: Leader) -> tuple[str, str]:
    group, resource, name = report_location(leader)
    return f"{group}/namespaces/{quote(leader.namespace, safe='')}/{resource}", name


async def _read[Item](api: RestoredApi, path: str, name: str, read_item: Callable[[Object], Item]) -> list[Item]:
    try:
        return await api.read_all(path, read_item, fieldSelector=f"metadata.name={name}")
    except ListError:  # the database is then reported as unconfirmed
        return []
