"""Plan the rolling restart of the worker nodes, either for `restart-workers` or as part of a resumed restore."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace

from orchestrator.app.runs.history import RunState, load_run, refuse_live_holder, require_run
from orchestrator.app.session import checking, refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop_name, new_run_id
from orchestrator.app.session.live_keys import read_live_nodes
from orchestrator.app.session.plan_header import assemble_plan, no_outage_estimate
from orchestrator.core.cost.live_keys import newest_serving_member
from orchestrator.core.hosts.completion import complete_from_plan, complete_inventory, is_node_name_known
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.call import Script
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, apply_overrides, sort_findings
from orchestrator.core.model.outcome import Failure
from orchestrator.core.model.plan import Phase, Plan, PlanKind, Query
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.restart_time import estimate_restart_s, estimate_workers_s
from orchestrator.core.plans.summary import CLEAN_UP_S
from orchestrator.core.plans.workers import merge_workers, plan_worker_restart, replan_workers, workers_differ
from orchestrator.core.runs.api_access import access_finding, judge_access
from orchestrator.core.runs.way_out import KEEP_RUNNING
from orchestrator.core.runs.workers import unknown_workers
from orchestrator.core.text import with_advice
from orchestrator.errors import LockedError, OrchestratorError, RefusedError, UsageError, suggest_command
from orchestrator.etcd.members import ResponseError


def with_restart_policy(cluster: Cluster, policy: str) -> Cluster:
    """Return the cluster with the given restart policy, or unchanged if ``policy`` is empty. Raises UsageError."""
    if not policy:
        return cluster
    choices = [restart.value for restart in Restart if restart is not Restart.NONE]
    if policy not in choices:
        raise UsageError(f"unknown restart {policy} (expected {', '.join(choices)})")
    return replace(cluster, inventory=cluster.inventory.with_restart(Restart(policy)))


async def plan_workers(cluster: Cluster, overrides: frozenset[str] = frozenset()) -> Plan:
    """Build a plan that only restarts the workers. Raises RefusedError if their pods might not start again."""
    overrides |= {Check.QUORUM_HEALTHY, Check.VOLUMES_POLICY, Check.STATE_IN_MEMORY}  # no master stops
    preflight = await checking.run_preflight(cluster, None, overrides, checking.method_without_tool(cluster))
    refusals.refuse_claimed(preflight.observation)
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
    findings = sort_findings((*preflight.findings, *access))
    estimate = no_outage_estimate(CLEAN_UP_S + estimate_workers_s(cluster.inventory, facts_by_host))
    estimate = estimate.model_copy(update={"restart_s": estimate_restart_s(cluster.inventory, facts_by_host)})
    return assemble_plan(cluster, PlanKind.WORKERS, run, facts_by_host, phases, estimate, findings=findings)


async def _check_api_access(cluster: Cluster, phases: Sequence[Phase]) -> list[Finding]:
    """Ask every host that would restart. A silent one has its own finding, and is asked before its batch."""

    async def check(query: Query) -> Finding | None:
        assert isinstance(query.call, Script)
        output = await cluster.query_briefly(query.host, query.call)
        fault = None if output.failure else judge_access(output)
        return access_finding(query.host, fault) if fault else None

    (restart,) = (phase for phase in phases if phase.name is PhaseName.WORKERS)
    queries = [step.requires.looks[0] for step in restart.steps if step.requires and step.host in cluster.remotes]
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


async def with_current_workers(cluster: Cluster, plan: Plan) -> Plan:
    """Return the plan of a resumed run, with the workers' restart planned again if the inventory has changed.

    This asks no worker, because the API may be down. `RunWorkers.examine` does so before the restart.
    """
    if plan.phase(PhaseName.WORKERS) is None:
        return plan
    merged = _merged_inventory(cluster, plan, {})
    if not workers_differ(plan.inventory, merged):
        return plan
    cluster.reporter.note("the workers differ from those of the plan: planning their restart again")
    return await _replan(cluster, plan, merged, {})


def _merged_inventory(cluster: Cluster, plan: Plan, facts_by_host: Mapping[str, HostFacts]) -> Inventory:
    nodes = dict.fromkeys(plan.snapshot.nodes if plan.snapshot else (), "")
    current = complete_from_plan(cluster.inventory, plan.inventory, facts_by_host)
    return merge_workers(plan, complete_inventory(current, facts_by_host, nodes))


async def _replan(cluster: Cluster, plan: Plan, merged: Inventory, worker_facts: Mapping[str, HostFacts]) -> Plan:
    masters = await cluster.observe([host.name for host in plan.inventory.hosts_to_stop], all_must_answer=False)
    return replan_workers(plan, merged, {**worker_facts, **masters.facts_by_host}, cluster.distro, cluster.scripts)


@dataclass(slots=True)
class RunWorkers:
    """The ``ports.Workers`` of one attempt.

    Attributes:
        stored: The plan as the hosts have it.
        replanned: The plan with what the workers have reported since, if that has changed their steps.
    """

    cluster: Cluster
    stored: Plan
    replanned: Plan | None = None
    _facts: dict[str, HostFacts] = field(default_factory=dict)
    _names: set[str] = field(init=False)

    def __post_init__(self) -> None:
        self._names = {host.name for host in self.cluster.inventory.workers}

    async def connect(self, host: str, *, again: bool) -> None:
        if host not in self._names:
            return
        failure = self.cluster.connections.failures.get(host)
        # Repeating a refused login could lock the account.
        may_repeat = again and failure is not None and failure.failure in (Failure.UNREACHABLE, Failure.TIMEOUT)
        connect = self.cluster.connect_again if may_repeat else self.cluster.connect
        with suppress(OrchestratorError):  # a fault in one worker's login settings must not halt the masters
            await connect([host])

    async def examine(self, hosts: Collection[str]) -> Plan | None:
        workers = [host for host in hosts if host in self._names]
        await self.cluster.connect_again(workers)
        observation = await self.cluster.observe(workers, all_must_answer=False)
        self._facts |= observation.facts_by_host
        merged = _merged_inventory(self.cluster, self.stored, self._facts)
        # Even with the right units and Node name, the steps of an unknown worker lack kubelet's login.
        has_news = not unknown_workers(self.stored).isdisjoint(observation.facts_by_host)
        # An earlier release has planned restarts that do not wait for an API server.
        is_unguarded = any(step.requires is None for step in self.stored.steps_named(StepName.WORKERS_RESTART))
        if not (has_news or is_unguarded or workers_differ(self.stored.inventory, merged)):
            return None
        self.replanned = await _replan(self.cluster, self.stored, merged, self._facts)
        return self.replanned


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
        raise LockedError(f"run {plan.run} has not reached its workers yet", suggest_command("resume", plan.run))
    planned = plan.inventory.policies.workers.restart.value
    if plan.kind is PlanKind.WORKERS and policy not in ("", planned):
        message = f"run {plan.run} is unfinished, and restarts the workers with `--restart {planned}`, not {policy}"
        raise LockedError(message, suggest_command("resume", plan.run))
    return state
