"""The workers phase: restart all workers in batches. The next batch starts when the workers are Ready again.

Without a revision bump, whatever watches the cluster must end, not kubelets alone: it remembers newer revisions than
the cluster has, gets no error, and misses changes (`core.checks.bump`). So containers of pods that outlive the restore
on masters end here too. kubelet stays up meanwhile, so no Node becomes NotReady and no pod is evicted.

Plans the workers of a resumed run again, if the operator has corrected the inventory since.

The plan on the hosts stays as it is. The result is valid for one attempt; a worker's markers keep their names, so a
worker that is done stays done.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.queries import api_values, client_values
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Action, Judge, Order, Phase, Plan, Probe, Query, Reboot, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.leave_out import fit_quorum
from orchestrator.core.plans.master import masters_of
from orchestrator.core.plans.services import units_of
from orchestrator.core.plans.steps import claim_phase, look, make_phase, release_step
from orchestrator.core.plans.strategy import Strategy
from orchestrator.core.runs.phases import PHASES
from orchestrator.core.scripts import used_by

STEP = StepName.WORKERS_RESTART
REBOOT_TITLE = "reboot the workers, without a drain"


@dataclass(frozen=True, slots=True)
class Workers:
    """Plans the restart of one cluster's workers; ``with_masters``: and of what outlives a restore on its masters.
    ``watches_are_stale``: the cluster's revision has gone back."""

    inventory: Inventory
    views: Mapping[str, HostFacts]
    distro: Distro
    run: str
    with_masters: bool
    watches_are_stale: bool = False

    def phase(self) -> Phase:
        """One step per host. Vendor's page: after a restore "worker nodes also will need to be restarted"."""
        policy = self.inventory.policies.workers
        # A worker that did not answer comes last: its failure must not keep the others from their restart.
        workers = sorted(self.inventory.workers, key=lambda worker: worker.name not in self.views)
        note = ""
        if policy.restart is Restart.NONE:
            note = "the policy leaves the workers alone: their watches are stale until you restart them"
        elif not workers:
            note = "every worker is skipped" if self.inventory.skipped else "no workers in the inventory"
        steps = () if note else tuple(self._restart(worker) for worker in workers)
        return Phase(
            name=PhaseName.WORKERS,
            title=REBOOT_TITLE if steps and policy.restart is Restart.REBOOT else PHASES[PhaseName.WORKERS].title,
            steps=(*self._masters_pods(), *steps),
            order=Order.ROLLING,
            batch=policy.batch_size(len(workers)),
            max_failures=policy.max_failures,
            destructive=True,
            note=note,
        )

    def _masters_pods(self) -> Iterator[Step]:
        """A step for each master and API host."""
        if not self.with_masters:
            return
        for host in self.inventory.stopped:
            renewed = look("workers/is_renewed.sh", {"state": host.paths.state}, "no container is older than etcd")
            yield Step(
                id=f"{StepName.WORKERS_PODS}/{host.name}",
                host=host.name,
                title="end the containers that have outlived the restore; kubelet starts them again",
                act=Script(file="workers/pods.sh", timeout_s=self._grace_s),
                done_if=Probe(looks=(Query(host=host.name, call=renewed),), wait_s=timeouts.MARK_S),
                rerunnable=True,
            )

    @property
    def _grace_s(self) -> float:
        """How long the containers of a host may take to end, all at once: each has its pod's own grace."""
        return self.inventory.policies.workers.ready_timeout_s

    def _restart(self, worker: Host) -> Step:
        policy = self.inventory.policies.workers
        restarted = look(
            "workers/is_restarted.sh",
            {
                "restarts": f"{worker.paths.state}/{self.run}/steps/{STEP}",
                "how": self._how(worker).value,
                "kubelet": f"{worker.units.kubelet}.service",
            },
        )
        batch = policy.batch_size(len(self.inventory.workers))
        poll_s = max(timeouts.WORKER_POLL_S, timeouts.WORKER_POLL_EACH_S * batch)
        title, act = self._act(worker)
        return Step(
            id=f"{STEP}/{worker.name}",
            host=worker.name,
            title=title,
            act=act,
            done_if=Probe(
                looks=(Query(host=worker.name, call=restarted), *self._node_looks(worker)),
                judge=Judge.NODE,
                wait_s=policy.ready_timeout_s,
                poll_s=poll_s,
            ),
            rerunnable=True,
        )

    def _node_looks(self, worker: Host) -> Iterator[Query]:
        for host in self.inventory.stopped:
            view = self.views.get(host.name)
            if view is None:
                continue
            member = client_values(view.member.config) if view.member.config else {}
            values = {"node": worker.node, "prefix": view.api.etcd_prefix, **member, **api_values(host, view, self.run)}
            yield Query(host=host.name, call=look("workers/is_node_ready.sh", values))

    def _how(self, worker: Host) -> Restart:
        """The policy. If the distribution relies on the runtime to end containers with old watches, and this worker's
        runtime would not, the step ends them."""
        restart = self.inventory.policies.workers.restart
        survive = f"{worker.units.runtime}.service" not in units_of(self.distro, worker)
        must_end = self.watches_are_stale and self.distro.restart_ends_pods and survive
        return Restart.PODS if restart is Restart.SERVICES and must_end else restart

    def _act(self, worker: Host) -> tuple[str, Action]:
        if self._how(worker) is Restart.REBOOT:
            return "reboot, without a drain", Reboot()
        units, ends_pods = units_of(self.distro, worker), self._how(worker) is Restart.PODS
        return (
            "restart services, then every container of its pods" if ends_pods else "restart services",
            Script(
                file="workers/restart.sh",
                values={"pods": "yes" if ends_pods else "", "units": units},
                timeout_s=timeouts.STOP_UNIT_S + (self._grace_s if ends_pods else 0),
                leaves_daemon=True,
            ),
        )


def outlives(inventory: Inventory, distro: Distro) -> bool:
    """Whether other containers live on through a run on its masters, because it does not stop their runtime."""
    return any(f"{host.units.runtime}.service" not in units_of(distro, host) for host in inventory.stopped)


def workers_phase(
    inventory: Inventory, views: Mapping[str, HostFacts], distro: Distro, run: str, strategy: Strategy
) -> Phase:
    """The phase of a restore by that strategy."""
    is_bumped = strategy.expected.revision > strategy.snapshot.revision
    with_masters = not is_bumped and outlives(inventory, distro)
    return Workers(inventory, views, distro, run, with_masters, watches_are_stale=not is_bumped).phase()


def for_rollback(inventory: Inventory) -> Inventory:
    """Return the inventory with the restart policy of a rollback.

    A rollback cannot bump the revision: that takes a new restore, and the data would no longer be what is proven
    unchanged. So a restart of the services alone would leave every pod with the watches of the restored cluster.
    """
    return inventory.with_restart(Restart.PODS) if inventory.policies.workers.restart is Restart.SERVICES else inventory


def restart_workers(
    inventory: Inventory, views: Mapping[str, HostFacts], distro: Distro, run: str, laptop: str
) -> tuple[Phase, ...]:
    """The phases of a rolling restart alone. It claims the masters, so that no other run changes the cluster. A runtime
    that hung may have left containers on masters."""
    masters = masters_of(inventory, views, run)
    with_masters = inventory.policies.workers.restart is Restart.PODS
    return (
        claim_phase(masters, laptop),
        Workers(inventory, views, distro, run, with_masters=with_masters).phase(),
        make_phase(PhaseName.RELEASE, tuple(release_step(master) for master in masters)),
    )


_WORKERS = (Role.WORKER, Role.SKIPPED)


def merge_workers(plan: Plan, current: Inventory) -> Inventory:
    """Return the plan's inventory with the current workers and their policy.

    A worker that the plan skips, or that the current inventory lacks, is skipped.
    """
    planned = plan.inventory
    others = tuple(host for host in planned.hosts if host.role not in _WORKERS)
    taken = {host.name for host in others}
    listed = {host.name: host for host in current.hosts if host.role in _WORKERS and host.name not in taken}
    dropped = [host for host in planned.workers if host.name not in listed] + list(planned.skipped)
    workers = listed | {host.name: host.model_copy(update={"role": Role.SKIPPED}) for host in dropped}
    policy = current.policies.workers
    if plan.kind == "workers":  # `restart-workers --restart` may have overridden the inventory
        policy = policy.model_copy(update={"restart": planned.policies.workers.restart})
    policies = planned.policies.model_copy(update={"workers": policy})
    return planned.model_copy(update={"hosts": (*others, *workers.values()), "policies": policies})


def workers_differ(planned: Inventory, merged: Inventory) -> bool:
    """Return whether the steps of the workers would differ. How the laptop logs in is not part of a step."""

    def essentials(inventory: Inventory) -> object:
        workers = {host.name: (host.node, host.units, host.paths.state) for host in inventory.workers}
        return workers, inventory.policies.workers

    return essentials(planned) != essentials(merged)


def disrupts_more(planned: Inventory, merged: Inventory) -> bool:
    """Return whether the operator must confirm again: there are new workers, or a harsher restart."""
    order = (Restart.NONE, Restart.SERVICES, Restart.PODS, Restart.REBOOT)
    is_harsher = order.index(merged.policies.workers.restart) > order.index(planned.policies.workers.restart)
    return is_harsher or not {host.name for host in merged.workers} <= {host.name for host in planned.workers}


def with_workers(
    plan: Plan, merged: Inventory, views: Mapping[str, HostFacts], distro: Distro, scripts: Mapping[str, str]
) -> Plan:
    """Return the plan with new steps for the workers of the merged inventory."""
    inventory = for_rollback(merged) if plan.kind == "rollback" else merged
    is_stale = plan.kind == "restore" and not plan.bump
    restarts = Workers(inventory, views, distro, plan.run, with_masters=False, watches_are_stale=is_stale).phase()
    phases = list(plan.phases)
    for index, phase in enumerate(phases):
        if phase.name is PhaseName.WORKERS:
            on_masters = tuple(step for step in phase.steps if step.name == StepName.WORKERS_PODS)
            phases[index] = restarts.model_copy(update={"steps": (*on_masters, *restarts.steps)})
    files = plan.files | used_by((restarts,), scripts)
    fitted = fit_quorum(plan.kind, merged, tuple(phases))
    return plan.model_copy(update={"inventory": merged, "phases": fitted, "files": files})
