"""Read the status that database operators and Patroni report after a restore or a rollback. This changes nothing."""

from __future__ import annotations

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
from orchestrator.core.health.lists import Item, ListError, Object
from orchestrator.core.health.statuses import WorkloadName
from orchestrator.core.health.workloads import Hosts, PodOutlook


async def find_database_problems(
    api: RestoredApi, workloads: Collection[WorkloadName], hosts: Hosts
) -> dict[WorkloadName, tuple[PodOutlook, str]]:
    leaders = [leader for leader in api.plan.leaders if any(key in workloads for key in workloads_of(leader))]
    leases = {}
    for system in OPERATOR_LEASES.keys() & {leader.system for leader in leaders}:
        leases[system] = await _read(api, "/apis/coordination.k8s.io/v1/leases", OPERATOR_LEASES[system], read_lease)
    problems: dict[WorkloadName, tuple[PodOutlook, str]] = {}
    for leader in leaders:
        group, resource, name = report_location(leader)
        path = f"{group}/namespaces/{quote(leader.namespace, safe='')}/{resource}"
        reports = await _read(api, path, name, partial(read_report, leader.system))
        if problem := evaluate_report(leader, next(iter(reports), None), leases.get(leader.system, ()), hosts):
            problems |= dict.fromkeys(workloads_of(leader), problem)
    return problems


async def _read(api: RestoredApi, path: str, name: str, read_item: Callable[[Object], Item]) -> list[Item]:
    try:
        return await api.read_all(path, read_item, fieldSelector=f"metadata.name={name}")
    except ListError:  # the database is then reported as unconfirmed
        return []
