"""Read the PodDisruptionBudgets and their pods before a restart of the workers. This changes nothing."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import override

from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.core.health.budgets import (
    Budget,
    batch_by_node,
    check_budgets,
    read_budget,
    read_budgeted_pod,
    unread_budgets_finding,
)
from orchestrator.core.health.lists import ListError
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import api_values
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Finding
from orchestrator.core.model.plan import Plan

_LIMIT_S = 60.0
"""Listing the pods of a large cluster takes longer, and a warning is not worth that wait."""


@dataclass(slots=True)
class _LiveApi(RestoredApi):
    """The API before a run, which has neither checks of the API servers nor a directory on the masters yet."""

    facts_by_host: Mapping[str, HostFacts] = field(default_factory=dict)

    @override
    def page_query(self, host: str, page: str) -> Script:
        values = api_values(self.plan.inventory.host(host), self.facts_by_host[host], self.plan.run)
        return Script(file="observe/list.sh", values={**values, "private": "/run", "page": page})


async def find_broken_budgets(
    cluster: Cluster, plan: Plan, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    cluster.reporter.note("reading the PodDisruptionBudgets")
    findings = await optional(_ask_any_master(cluster, plan, facts_by_host), _LIMIT_S)
    if isinstance(findings, Unavailable):
        return (unread_budgets_finding(findings.reason, cluster.kubectl(plan.inventory)),)
    return findings


async def _ask_any_master(cluster: Cluster, plan: Plan, facts_by_host: Mapping[str, HostFacts]) -> tuple[Finding, ...]:
    reason = "no host has an API server"
    for host in plan.inventory.hosts_to_stop:
        if host.name not in facts_by_host or not facts_by_host[host.name].api.is_installed:
            continue
        api = _LiveApi(cluster, plan, [host.name], facts_by_host=facts_by_host)
        try:
            budgets = await _read_budgets(api)
            pods = await api.read_all("/api/v1/pods", read_budgeted_pod) if budgets else []
        except ListError as error:
            reason = str(error)
            continue
        return tuple(check_budgets(budgets, pods, batch_by_node(plan)))
    return (unread_budgets_finding(reason, cluster.kubectl(plan.inventory)),)


async def _read_budgets(api: RestoredApi) -> list[Budget]:
    try:
        return await api.read_all("/apis/policy/v1/poddisruptionbudgets", read_budget)
    except ListError:  # policy/v1 is new in Kubernetes 1.21
        with suppress(ListError):
            budgets = await api.read_all("/apis/policy/v1beta1/poddisruptionbudgets", read_budget)
            return [budget for budget in budgets if budget.selector]  # there, an empty selector selects nothing
        raise
