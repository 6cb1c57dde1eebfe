"""The `restart-workers` command, which resumes a run that still has workers to restart, or else plans a new run."""

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from copy import replace
from dataclasses import dataclass, field
from typing import override

from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.runs.history import RunState, refuse_live_holder, require_run
from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.app.session import checking, refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.confirm import confirm_destroyed, confirm_plan, preview_plan
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.live_nodes import read_live_nodes
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.app.session.session import Session
from orchestrator.app.stored_runs.loading import connect_after_run, load_run
from orchestrator.app.stored_runs.resumable import prepare_resume
from orchestrator.app.stored_runs.resume import continue_run
from orchestrator.core.checks.cluster import with_departed_workers
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.health.budgets import (
    Budget,
    batch_by_node,
    check_budgets,
    read_budget,
    read_budgeted_pod,
    unread_budgets_finding,
)
from orchestrator.core.health.lists import ListError
from orchestrator.core.hosts.completion import complete_inventory, is_node_name_known
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import api_values
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Query
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.restart_time import estimate_restart_s, estimate_workers_s
from orchestrator.core.plans.summary import CLEAN_UP_S
from orchestrator.core.plans.workers import (
    plan_worker_restart,
)
from orchestrator.core.report.plan.overview import PlanPreview, stops_workers_pods
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.runs.api_access import access_finding, evaluate_access
from orchestrator.core.runs.unresumable import KEEP_RUNNING
from orchestrator.core.text import with_advice
from orchestrator.errors import (
    LockedError,
    RefusedError,
    UsageError,
    suggest_command,
    suggest_variant,
)
from orchestrator.etcd.members import ResponseError

_BUDGETS_S = 60.0
"""Listing the pods of a large cluster takes longer, and a warning is not worth that wait."""


@dataclass(frozen=True, slots=True)
class RestartRequest:
    """``policy`` replaces the restart policy of the inventory, unless it is empty."""

    policy: str = ""
    overrides: frozenset[str] = frozenset()
    dry_run: bool = False


async def restart_workers(request: RestartRequest, session: Session) -> CompletedRun | PlanPreview:
    """Resume the run that still has workers to restart, or else restart all workers."""
    cluster = await connect_after_run(session)
    if not request.dry_run:
        await confirm_destroyed(session, cluster.inventory.left_out)
    unfinished = await find_run_awaiting_workers(cluster, request.policy)
    cluster = with_restart_policy(cluster, request.policy)
    if unfinished and request.dry_run:
        cluster.reporter.note(f"run {unfinished.run} is unfinished: only the rest of its plan would run")
        _, plan = await prepare_resume(cluster, unfinished.run)
        return preview_plan(session, plan, suggest_variant("restart-workers"))
    if unfinished:
        return await continue_run(
            session, cluster, unfinished.run, Attempt(needs_verified_api=False, overrides=request.overrides)
        )
    plan = await plan_workers(cluster, request.overrides)
    if request.dry_run:
        return preview_plan(session, plan, suggest_variant("restart-workers"))
    await confirm_plan(session, plan)
    return await run_plan(cluster, plan)


def with_restart_policy(cluster: Cluster, policy: str) -> Cluster:
    """Return the cluster with the given restart policy, or unchanged if ``policy`` is empty. Raises UsageError."""
    if not policy:
        return cluster
    choices = [restart.value for restart in Restart if restart not in (Restart.IF_NEEDED, Restart.NONE)]
    if policy not in choices:
        raise UsageError(f"unknown restart policy {policy} (expected {', '.join(choices)})")
    return replace(cluster, inventory=cluster.inventory.with_restart(Restart(policy)))


async def plan_workers(cluster: Cluster, overrides: frozenset[str] = frozenset()) -> Plan:
    """Build a plan that only restarts the workers. Raises RefusedError if their pods might not start again."""
    overrides |= {Check.QUORUM_HEALTHY, Check.STATE_IN_MEMORY}  # no master stops
    preflight = await checking.run_preflight(cluster, None, overrides, checking.method_without_tool(cluster))
    refusals.refuse_locked(preflight.observation)
    refusals.refuse_blocked(preflight.findings)
    run = new_run_id(cluster.clock)
    facts_by_host = preflight.observation.facts_by_host
    await _resolve_node_names(cluster, facts_by_host)
    phases = plan_worker_restart(cluster.inventory, facts_by_host, cluster.distro, run, laptop_name())
    access = [apply_overrides(finding, overrides) for finding in await _check_api_access(cluster, phases)]
    try:
        refusals.refuse_blocked(access)
    except RefusedError as error:
        raise RefusedError(with_advice(error.message, KEEP_RUNNING), suggest_command("check")) from None
    findings = sort_findings(with_departed_workers((*preflight.findings, *access), cluster.inventory))
    estimate = no_outage_estimate(CLEAN_UP_S + estimate_workers_s(cluster.inventory, facts_by_host))
    estimate = replace(estimate, restart_s=estimate_restart_s(cluster.inventory, facts_by_host))
    plan = assemble_plan(cluster, PlanKind.WORKERS, run, facts_by_host, phases, estimate, findings=findings)
    if not stops_workers_pods(plan):
        return plan
    budgets = await _find_broken_budgets(cluster, plan, facts_by_host)
    return replace(plan, findings=(*findings, *budgets))  # last, so that they stay on the screen


async def _check_api_access(cluster: Cluster, phases: Sequence[Phase]) -> list[Finding]:
    """Query every host that would restart. An unreachable host has its own finding, and is queried before its batch."""

    async def check(query: Query) -> Finding | None:
        assert isinstance(query.call, Script)
        output = await cluster.query_briefly(query.host, query.call)
        if output.failure:
            return None
        fault = evaluate_access(output)
        return access_finding(query.host, fault) if fault else None

    (restart,) = (phase for phase in phases if phase.name is PhaseName.WORKERS)
    connected = (step for step in restart.steps if step.host in cluster.remotes)
    queries = [step.requires.looks[0] for step in connected if step.requires]
    return list(filter(None, await asyncio.gather(*map(check, queries))))


async def _resolve_node_names(cluster: Cluster, facts_by_host: Mapping[str, HostFacts]) -> None:
    """Complete the inventory with the Node name of each worker whose kubelet configuration does not give that name.

    The names are found by matching the workers with the Nodes of the live cluster.
    """
    workers = [host for host in cluster.inventory.workers if host.name in facts_by_host]
    member = newest_serving_member(facts_by_host)
    if member is None or all(is_node_name_known(host, facts_by_host[host.name]) for host in workers):
        return
    try:
        nodes = await read_live_nodes(cluster, member)
    except ResponseError as error:
        cluster.reporter.note(f"cannot read the Nodes ({error}): using the workers' names from the inventory instead")
        return
    cluster.inventory = complete_inventory(
        cluster.inventory, facts_by_host, {node.name: node.address for node in nodes}
    )


async def find_run_awaiting_workers(cluster: Cluster, policy: str) -> RunState | None:
    """Return the unfinished run that has yet to restart its workers, or None if there is no unfinished run.

    Raises LockedError if a process is still executing the run, if the run has not started etcd yet, or if it is a
    `restart-workers` with another restart policy than ``policy``.
    """
    try:
        state = await require_run(cluster, None)
    except UsageError:
        return None
    refuse_live_holder(state)
    plan = (await load_run(cluster, state.run)).plan
    started_steps = {record.step for records in state.records.values() for record in records}
    start_phase = plan.phase(PhaseName.START)
    if start_phase and not any(step.name in started_steps for step in start_phase.steps):
        raise LockedError(f"run {plan.run} has not reached the workers phase yet", suggest_command("resume", plan.run))
    planned = plan.inventory.policies.workers.restart.value
    if plan.kind is PlanKind.WORKERS and policy not in ("", planned):
        message = f"run {plan.run} is unfinished, and restarts the workers with `--restart {planned}`, not {policy}"
        raise LockedError(message, suggest_command("resume", plan.run))
    return state


@dataclass(slots=True)
class _LiveApi(RestoredApi):
    """The API before a run, which has neither checks of the API servers nor a directory on the masters yet."""

    facts_by_host: Mapping[str, HostFacts] = field(default_factory=dict)

    @override
    def page_query(self, host: str, page: str) -> Script:
        values = api_values(self.plan.inventory.host(host), self.facts_by_host[host], self.plan.run)
        return Script(file="observe/list.sh", values={**values, "private": "/run", "page": page})


async def _find_broken_budgets(
    cluster: Cluster, plan: Plan, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
    cluster.reporter.note("reading the PodDisruptionBudgets")
    findings = await optional(_check_budgets_on_any_master(cluster, plan, facts_by_host), _BUDGETS_S)
    if isinstance(findings, Unavailable):
        return (unread_budgets_finding(findings.reason, cluster.kubectl(plan.inventory)),)
    return findings


async def _check_budgets_on_any_master(
    cluster: Cluster, plan: Plan, facts_by_host: Mapping[str, HostFacts]
) -> tuple[Finding, ...]:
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
