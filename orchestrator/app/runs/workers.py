"""The rolling restart of the workers: as a run of its own, and in a resumed run."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace

from orchestrator.app.runs.history import RunState, find_run, load_run, refuse_held
from orchestrator.app.session import checking, refusals
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import laptop, new_run
from orchestrator.app.session.live_keys import read_live_nodes
from orchestrator.app.session.plan_header import brief, plan_with_header
from orchestrator.core.cost.live_keys import member_to_ask
from orchestrator.core.hosts.completion import as_planned, complete, names_its_node
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.workers import merge_workers, restart_workers, with_workers, workers_differ
from orchestrator.errors import LockedError, UsageError, suggest_command
from orchestrator.etcd.members import AnswerError


def with_restart(cluster: Cluster, how: str) -> Cluster:
    """The cluster with this policy for restarts, unless ``how`` is empty. Raises UsageError."""
    if not how:
        return cluster
    known = [it.value for it in Restart if it is not Restart.NONE]
    if how not in known:
        raise UsageError(f"unknown restart {how} (expected {', '.join(known)})")
    return replace(cluster, inventory=cluster.inventory.with_restart(Restart(how)))


async def plan_workers(cluster: Cluster) -> Plan:
    """The plan of a rolling restart alone."""
    checked = await checking.check(
        cluster, None, frozenset(("quorum-healthy", "volumes-policy")), checking.without_tool(cluster)
    )
    refusals.refuse_claimed(checked.seen)
    refusals.refuse_blocked(checked.findings)
    run, views = new_run(cluster.clock), checked.seen.views
    await _find_nodes(cluster, views)
    phases = restart_workers(cluster.inventory, views, cluster.distro, run, laptop())
    estimate = brief(len(cluster.inventory.workers) * 60)
    return plan_with_header(cluster, "workers", run, views, phases, estimate, findings=checked.findings)


async def _find_nodes(cluster: Cluster, views: Mapping[str, HostFacts]) -> None:
    """Match the workers whose kubelet does not name its Node with the live cluster's Nodes."""
    workers = [host for host in cluster.inventory.workers if host.name in views]
    member = member_to_ask(views)
    if member is None or all(names_its_node(host, views[host.name]) for host in workers):
        return
    try:
        nodes = await read_live_nodes(cluster, member)
    except AnswerError as error:
        cluster.reporter.note(f"cannot read the Nodes ({error}): the workers' names in the inventory stand for them")
        return
    cluster.inventory = complete(cluster.inventory, views, {node.name: node.address for node in nodes})


async def with_current_workers(cluster: Cluster, plan: Plan) -> Plan:
    """Return a resumed run's plan with the workers as the inventory and their hosts describe them today."""
    if plan.phase(PhaseName.WORKERS) is None:
        return plan
    seen = await cluster.observe([host.name for host in cluster.inventory.workers], all_must_answer=False)
    nodes = dict.fromkeys(plan.snapshot.nodes if plan.snapshot else (), "")
    current = complete(as_planned(cluster.inventory, plan.inventory, seen.views), seen.views, nodes)
    merged = merge_workers(plan, current)
    if not workers_differ(plan.inventory, merged):
        return plan
    cluster.reporter.note("the workers differ from those of the plan: planning their restart again")
    masters = await cluster.observe([host.name for host in plan.inventory.stopped], all_must_answer=False)
    return with_workers(plan, merged, seen.views | masters.views, cluster.distro, cluster.scripts)


async def open_workers_run(cluster: Cluster) -> RunState | None:
    """The open run that still has to restart its workers, if there is one."""
    try:
        state = await find_run(cluster, None)
    except UsageError:
        return None
    refuse_held(state)
    plan = (await load_run(cluster, state.run)).plan
    begun = {record.step for records in state.records.values() for record in records}
    api = plan.phase(PhaseName.START)
    if api and not any(step.name in begun for step in api.steps):
        raise LockedError(f"run {plan.run} has not reached its workers yet", suggest_command("resume", plan.run))
    return state
