"""Connect to the workers of a run, and replan their restart from what they report."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.old_workers import note_strangers, pass_over_departed, skip_departed, skip_strangers
from orchestrator.core.hosts.completion import complete_from_plan, complete_inventory
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Inventory, Role
from orchestrator.core.model.outcome import Failure
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.worker_policy import with_defaults_of
from orchestrator.core.plans.workers import merge_workers, replan_workers, workers_differ
from orchestrator.core.runs.workers import unknown_workers
from orchestrator.engine.observe import Observation
from orchestrator.errors import OrchestratorError, UsageError


async def with_current_workers(cluster: Cluster, plan: Plan) -> Plan:
    """Return the plan of a resumed run, with the workers' restart planned again if the inventory has changed.

    This does not query the workers, because the API may be down. `RunWorkers.examine` does so before the restart.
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
    current = complete_inventory(current, facts_by_host, nodes)
    return merge_workers(plan, with_defaults_of(plan, current, cluster.distro))


async def _replan(cluster: Cluster, plan: Plan, merged: Inventory, worker_facts: Mapping[str, HostFacts]) -> Plan:
    masters = await cluster.observe([host.name for host in plan.inventory.hosts_to_stop], all_must_answer=False)
    return replan_workers(plan, merged, {**worker_facts, **masters.facts_by_host}, cluster.distro, cluster.scripts)


@dataclass(slots=True)
class RunWorkers:
    """The ``ports.Workers`` of one attempt.

    Attributes:
        stored: The plan as the hosts have it.
        recognized: The workers that this command has examined, and has not taken for strangers.
        absent_nodes: The Nodes that the cluster lacked when etcd stopped. It is filled once etcd has started.
        replanned: The plan with what the workers have reported since, if that has changed their steps.
    """

    cluster: Cluster
    stored: Plan
    recognized: set[str] = field(default_factory=set)
    absent_nodes: set[str] = field(default_factory=set)
    replanned: Plan | None = None
    _facts: dict[str, HostFacts] = field(default_factory=dict)

    def role_of(self, host: str) -> Role | None:
        with suppress(UsageError):  # the inventory may have lost a host of the plan
            return self.cluster.inventory.host(host).role
        return None

    def may_have_left(self, host: str) -> bool:
        return self.role_of(host) is Role.WORKER and self.cluster.inventory.host(host).node in self.absent_nodes

    async def connect(self, host: str, *, again: bool) -> None:
        if self.role_of(host) is not Role.WORKER:
            return
        failure = self.cluster.connections.failures.get(host)
        # Repeating a refused login could lock the account.
        may_repeat = again and failure is not None and failure.failure in (Failure.UNREACHABLE, Failure.TIMEOUT)
        connect = self.cluster.connect_again if may_repeat else self.cluster.connect
        with suppress(OrchestratorError):  # a fault in one worker's login settings must not halt the masters
            await connect([host])
        if host in self.cluster.remotes and host not in self.recognized:
            await self._recognize(await self.cluster.peek(host))

    async def _recognize(self, observation: Observation) -> Observation:
        own, strangers = await skip_strangers(self.cluster, observation)
        note_strangers(self.cluster, strangers)
        self.recognized.update(own.facts_by_host)
        return own

    def _skip_without_node(self, observation: Observation) -> None:
        """Skip the workers that have left during the confirmation or the staging. The restored data has their Nodes."""
        failures = (Failure.UNREACHABLE, Failure.TIMEOUT, Failure.HOST_KEY)  # another machine may have its address
        silent = [name for name, output in observation.unreachable.items() if output.failure in failures]
        pass_over_departed(self.cluster, list(filter(self.may_have_left, silent)))

    async def examine(self, hosts: Collection[str]) -> Plan | None:
        workers = [host for host in hosts if self.role_of(host) is Role.WORKER]
        await self.cluster.connect_again(workers)
        observation = await self._recognize(await self.cluster.observe(workers, all_must_answer=False, afresh=True))
        self._skip_without_node(observation)
        await skip_departed(self.cluster, self.stored)
        self._facts |= observation.facts_by_host
        merged = _merged_inventory(self.cluster, self.stored, self._facts)
        # Even with the right units and Node name, the steps of an unknown worker lack kubelet's credentials.
        has_news = not unknown_workers(self.stored).isdisjoint(observation.facts_by_host)
        # An earlier release has planned restarts that do not wait for an API server.
        is_unguarded = any(step.requires is None for step in self.stored.steps_named(StepName.WORKERS_RESTART))
        if not (has_news or is_unguarded or workers_differ(self.stored.inventory, merged)):
            return None
        self.replanned = await _replan(self.cluster, self.stored, merged, self._facts)
        return self.replanned
