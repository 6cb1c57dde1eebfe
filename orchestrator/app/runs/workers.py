"""Plan the rolling restart of the worker nodes, either for `restart-workers` or as part of a resumed restore."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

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
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.restart_time import estimate_restart_s, estimate_workers_s
from orchestrator.core.plans.summary import CLEAN_UP_S
from orchestrator.core.plans.workers import merge_workers, plan_worker_restart, replan_workers, workers_differ
from orchestrator.errors import LockedError, UsageError, suggest_command
from orchestrator.etcd.members import ResponseError


def with_restart_policy(cluster: Cluster, policy: str) -> Cluster:
    """Return the cluster with the given restart policy, or unchanged if ``policy`` is empty. Raises UsageError."""
    if not policy:
        return cluster
    choices = [restart.value for restart in Restart if restart is not Restart.NONE]
    if policy not in choices:
        raise UsageError(f"unknown restart {policy} (expected {', '.join(choices)})")
    return replace(cluster, inventory=cluster.inventory.with_restart(Restart(policy)))


async def plan_workers(cluster: Cluster) -> Plan:
    """Build a plan that only restarts the workers."""
    overrides = frozenset((Check.QUORUM_HEALTHY, Check.VOLUMES_POLICY, Check.STATE_IN_MEMORY))  # no master stops
    preflight = await checking.run_preflight(cluster, None, overrides, checking.method_without_tool(cluster))
    refusals.refuse_claimed(preflight.observation)
    refusals.refuse_blocked(preflight.findings)
    run = new_run_id(cluster.clock)
    facts_by_host = preflight.observation.facts_by_host
    await _resolve_node_names(cluster, facts_by_host)
    phases = plan_worker_restart(cluster.inventory, facts_by_host, cluster.distro, run, laptop_name())
    estimate = no_outage_estimate(CLEAN_UP_S + estimate_workers_s(cluster.inventory, facts_by_host))
    estimate = estimate.model_copy(update={"restart_s": estimate_restart_s(cluster.inventory, facts_by_host)})
    return assemble_plan(cluster, PlanKind.WORKERS, run, facts_by_host, phases, estimate, findings=preflight.findings)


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
    """Return the plan of a resumed run, with the workers' restart planned again if the workers have changed."""
    if plan.phase(PhaseName.WORKERS) is None:
        return plan
    observation = await cluster.observe([host.name for host in cluster.inventory.workers], all_must_answer=False)
    nodes = dict.fromkeys(plan.snapshot.nodes if plan.snapshot else (), "")
    current = complete_inventory(
        complete_from_plan(cluster.inventory, plan.inventory, observation.facts_by_host),
        observation.facts_by_host,
        nodes,
    )
    merged = merge_workers(plan, current)
    if not workers_differ(plan.inventory, merged):
        return plan
    cluster.reporter.note("the workers differ from those of the plan: planning their restart again")
    master_observation = await cluster.observe(
        [host.name for host in plan.inventory.hosts_to_stop], all_must_answer=False
    )
    return replan_workers(
        plan, merged, observation.facts_by_host | master_observation.facts_by_host, cluster.distro, cluster.scripts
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
        raise LockedError(f"run {plan.run} has not reached its workers yet", suggest_command("resume", plan.run))
    planned = plan.inventory.policies.workers.restart.value
    if plan.kind is PlanKind.WORKERS and policy not in ("", planned):
        message = f"run {plan.run} is unfinished, and restarts the workers with `--restart {planned}`, not {policy}"
        raise LockedError(message, suggest_command("resume", plan.run))
    return state
