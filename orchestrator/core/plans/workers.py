"""The workers phase, which restarts the workers in batches. A batch waits for the previous batch's Nodes and pods.

No host restarts unless its kubelet reaches a ready API server (see `core.runs.api_access`).

A restore lowers etcd's revision, unless it bumps the revision past the old one. Without a bump, every client that
watches the cluster must restart, not only the kubelets. Such a client remembers a newer revision than the cluster has,
gets no error, and misses changes (see `core.checks.bump`). So this phase also restarts those containers on the masters
that kept running through the restore. kubelet stays up meanwhile, so no Node becomes NotReady and no pod is evicted.

After a bump, a worker's restart waits until kubelet has terminated its newer pods. Any other pod that the restart would
kill stops first, with its grace period. All that happens in one action, so a laptop that dies cannot leave kubelet
down.

If the operator corrects the inventory and then resumes a run, this module replans the phase. The new plan is valid only
for that `resume` command, and the plan that is stored on the hosts does not change. The steps keep their names, under
which each worker records its restart, so no worker is restarted twice.
"""

from collections.abc import Iterator, Mapping
from copy import replace
from dataclasses import dataclass, field

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.hosts.queries import api_values, client_values
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import UNCONTACTED_ROLES, Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.plan import Action, Evaluator, Order, Phase, Plan, PlanKind, Probe, Query, Reboot, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.pod_hints import HINT_NAMES, NO_PODS, PodHints
from orchestrator.core.plans.pods import DROP_INS, kubelet_login, kubelet_units
from orchestrator.core.plans.restart_time import estimate_restart_s, poll_interval_s
from orchestrator.core.plans.services import managed_units
from orchestrator.core.plans.steps import claim_phase, make_phase, query_script, release_step
from orchestrator.core.runs.phases import PHASES
from orchestrator.core.scripts import scripts_used_by

RESTART_STEP = StepName.WORKERS_RESTART
"""The name of the step that restarts or reboots one worker."""
REBOOT_TITLE = "reboot the workers, without a drain"
_API_SCRIPT = "workers/is_api_reachable.sh"


@dataclass(frozen=True, slots=True)
class WorkerRestartPlanner:
    """The planner for restarting a cluster's workers.

    Attributes:
        with_masters: Whether to also restart the masters' containers that kept running through the restore.
        watches_are_stale: Whether the cluster's revision has decreased, so that existing watches miss changes.
        is_bumped: Whether the kubelets will see the restored data by themselves.
        hints: What each host must know of its pods (see `core.plans.pod_hints`).
    """

    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    run: str
    with_masters: bool
    watches_are_stale: bool = False
    is_bumped: bool = False
    hints: Mapping[str, Mapping[str, str]] = field(default_factory=dict)
    parking: Parking | None = None

    def phase(self) -> Phase:
        """Return the phase, with one step per host.

        The agent vendor's documentation says that after a restore, "worker nodes also will need to be restarted".
        """
        policy = self.inventory.policies.workers
        workers = self._in_order()
        note = ""
        if policy.restart is Restart.NONE:
            note = "your policy does not restart the workers: their watches will be stale until you restart them"
        elif not workers:
            has_skipped = self.inventory.skipped or self.inventory.passed_over
            note = "every worker is skipped" if has_skipped else "no workers in the inventory"
        steps = () if note else tuple(self._restart_step(worker) for worker in workers)
        return Phase(
            name=PhaseName.WORKERS,
            title=REBOOT_TITLE if steps and policy.restart is Restart.REBOOT else PHASES[PhaseName.WORKERS].title,
            steps=(*self._master_container_steps(), *steps),
            order=Order.ROLLING,
            batch=policy.batch_size(len(workers)),
            max_failures=policy.max_failures,
            destructive=True,
            note=note,
        )

    def _in_order(self) -> list[Host]:
        """Return the workers, first those whose restart helps a parked pod."""
        parked = self.parking.pods if self.parking else ()
        awaited_nodes = {pod.node for pod in parked}
        with_replacements = {replacement.host for pod in parked for replacement in pod.rivals}
        disk_nodes = set(self.parking.disk_nodes if self.parking else ())

        def turn(worker: Host) -> int:
            if worker.name not in self.facts_by_host:
                return 4  # its failure must not keep the others from restarting
            if worker.node in disk_nodes:
                return -1  # another batch would wait in vain for the pod that needs its disk
            has_to_wait = self.is_bumped and self.hints.get(worker.name, {}).get("newer", NO_PODS) != NO_PODS
            if worker.node in awaited_nodes and not has_to_wait:
                return 0  # the restart ends a pause of up to a minute, in which kubelet would not start a released pod
            if worker.name in with_replacements:
                return 1  # if kubelet fails to terminate a replacement pod, the restart does
            return 3 if has_to_wait else 2

        return sorted(self.inventory.workers, key=turn)

    def _sidecars(self, host: Host) -> dict[str, str]:
        words = self.hints.get(host.name, {}).get("sidecars")
        return {"sidecars": words} if words else {}

    def _master_container_steps(self) -> Iterator[Step]:
        """Yield a step for each control plane host that restarts the containers which predate the restore."""
        if not self.with_masters:
            return
        for host in self.inventory.hosts_to_stop:
            renewed = query_script(
                "workers/is_renewed.sh", {"state": host.paths.state}, "no container is older than etcd"
            )
            yield Step(
                id=f"{StepName.WORKERS_PODS}/{host.name}",
                host=host.name,
                title="stop the containers that predate the restore; kubelet will restart them",
                act=Script(
                    file="workers/pods.sh",
                    values={"limit_s": str(self._grace_s), **self._sidecars(host)},
                    timeout_s=self._grace_s + timeouts.STOP_PODS_S,
                ),
                requires=self._api_probe(host),
                done_if=Probe(looks=(Query(host=host.name, call=renewed),), wait_s=timeouts.SMALL_WRITE_S),
                rerunnable=True,
            )

    @property
    def _grace_s(self) -> int:
        """The time that a host's containers get to exit. They stop in parallel, each within its pod's grace period."""
        return self.inventory.policies.pods.grace_limit_s

    def _restart_step(self, worker: Host) -> Step:
        policy = self.inventory.policies.workers
        restarted = query_script(
            "workers/is_restarted.sh",
            {
                "restarts": f"{worker.paths.state}/{self.run}/steps/{RESTART_STEP}",
                "how": self._restart_mode(worker).value,
                "kubelet": f"{worker.units.kubelet}.service",
            },
        )
        poll_s = poll_interval_s(policy.batch_size(len(self.inventory.workers)))
        title, action = self._title_and_action(worker)
        return Step(
            id=f"{RESTART_STEP}/{worker.name}",
            host=worker.name,
            title=title,
            act=action,
            requires=self._api_probe(worker),
            done_if=Probe(
                looks=(Query(host=worker.name, call=restarted), *self._node_queries(worker)),
                judge=Evaluator.NODE,
                wait_s=policy.ready_timeout_s,
                poll_s=poll_s,
            ),
            awaits=self._pods_probe(worker, poll_s),
            rerunnable=True,
        )

    def with_api_probe(self, step: Step) -> Step:
        """Return the step with its precondition, which the plan of an earlier release lacks."""
        probe = step.requires or self._api_probe(self.inventory.host(step.host))
        return replace(step, requires=probe)

    def _api_probe(self, host: Host) -> Probe:
        values = {"kubelet": f"{host.units.kubelet}.service", **kubelet_login(host, self.facts_by_host)}
        call = query_script(_API_SCRIPT, values, "its kubelet reaches a ready API server")
        return Probe(looks=(Query(host=host.name, call=call),), wait_s=timeouts.REACH_API_S)

    def _pods_probe(self, worker: Host, poll_s: float) -> Probe:
        query = pods_ready_query(worker, self.facts_by_host, self.run)
        return Probe(looks=(query,), wait_s=self.inventory.policies.pods.ready_timeout_s, poll_s=poll_s)

    def _node_queries(self, worker: Host) -> Iterator[Query]:
        """Yield the queries that check whether the worker's Node is Ready.

        A plan has these queries for each worker, so it does not query every master. It queries a majority, which every
        quorum overlaps, and at least four, so that two may be down before one decides alone.
        """
        masters = [host for host in self.inventory.masters if host.name in self.facts_by_host]
        masters.sort(key=lambda host: not self.facts_by_host[host.name].api.is_installed)
        unasked = {host.name for host in masters[max(4, len(masters) // 2 + 1) :]}
        for host in self.inventory.hosts_to_stop:
            facts = self.facts_by_host.get(host.name)
            if facts is None or host.name in unasked:
                continue
            member = client_values(facts.member.config) if facts.member.config else {}
            values = {
                "node": worker.node,
                "prefix": facts.api.etcd_prefix,
                **member,
                **api_values(host, facts, self.run),
            }
            yield Query(host=host.name, call=query_script("workers/is_node_ready.sh", values))

    def _restart_mode(self, worker: Host) -> Restart:
        """Return how to restart this worker. This is normally what the policy says.

        Some distributions rely on a restart of the container runtime to stop containers with stale watches. If this
        worker's runtime is not restarted, the step stops the containers itself.
        """
        restart = self.inventory.policies.workers.restart
        containers_survive = f"{worker.units.runtime}.service" not in managed_units(self.distro, worker)
        must_stop = self.watches_are_stale and self.distro.restart_ends_pods and containers_survive
        return Restart.PODS if restart.is_kubelet_only and must_stop else restart

    def _title_and_action(self, worker: Host) -> tuple[str, Action]:
        mode = self._restart_mode(worker)
        values: dict[str, str | tuple[str, ...]] = {
            "limit_s": str(self._grace_s),
            "drop_ins": DROP_INS,
            "kubelet_units": " ".join(kubelet_units(self.distro, worker)),
        }
        timeout_s = self._grace_s + timeouts.STOP_UNIT_S
        if mode is Restart.REBOOT:
            values.update(self._sidecars(worker))
            script = Script(file="workers/reboot.sh", values=values, timeout_s=timeout_s, leaves_daemon=True)
            return "reboot, without a drain, once its pods have terminated", Reboot(script=script)
        values.update(kubelet_login(worker, self.facts_by_host), pods="", units=managed_units(self.distro, worker))
        values.update(self.hints.get(worker.name, {}))
        title = "restart services"
        if self.is_bumped:
            title = "wait until kubelet has terminated the newer pods, and restart services"
            values["patience_s"] = str(timeouts.RELIST_S)
            timeout_s += timeouts.RELIST_S + self._grace_s
        if self.is_bumped and mode is Restart.IF_NEEDED:
            title = "wait for kubelet to resync, and restart it only if it does not"
            values["if_needed"] = "yes"
        if mode is Restart.PODS:
            title += ", then every container of its pods"
            values["pods"] = "yes"
            timeout_s += self._grace_s
        return title, Script(file="workers/restart.sh", values=values, timeout_s=timeout_s, leaves_daemon=True)


def pods_ready_query(worker: Host, facts_by_host: Mapping[str, HostFacts], run: str, **more: str) -> Query:
    values = {"private": f"{worker.paths.state}/{run}", "since": run, **kubelet_login(worker, facts_by_host), **more}
    return Query(host=worker.name, call=query_script("workers/are_pods_ready.sh", values, "its pods are ready"))


def containers_outlive_run(inventory: Inventory, distro: Distro) -> bool:
    """Return whether containers on the masters keep running through a run, because their runtime is not stopped."""
    return any(f"{host.units.runtime}.service" not in managed_units(distro, host) for host in inventory.hosts_to_stop)


def workers_phase(
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    distro: Distro,
    run: str,
    pod_listing: PodListing,
    *,
    is_bumped: bool,
) -> Phase:
    return WorkerRestartPlanner(
        inventory,
        facts_by_host,
        distro,
        run,
        with_masters=not is_bumped and containers_outlive_run(inventory, distro),
        watches_are_stale=not is_bumped,
        is_bumped=is_bumped,
        hints=hints_by_host(inventory, pod_listing),
        parking=pod_listing.parking,
    ).phase()


def hints_by_host(inventory: Inventory, pod_listing: PodListing) -> dict[str, dict[str, str]]:
    hints = PodHints(pod_listing)
    return {host.name: hints.for_restart(host) for host in (*inventory.hosts_to_stop, *inventory.workers)}


def _planned_hints(plan: Plan) -> dict[str, dict[str, str]]:
    hints = {}
    for step in plan.steps_named(RESTART_STEP):
        call = step.act.call if isinstance(step.act, Reboot) else step.act
        if isinstance(call, Script):
            hints[step.host] = {name: str(value) for name, value in call.values.items() if name in HINT_NAMES}
    return hints


def with_rollback_restart(inventory: Inventory) -> Inventory:
    """Return the inventory with the worker restart policy that a rollback needs.

    A plain rollback cannot bump the revision. Restarting only the services would leave every pod with stale watches, so
    the pods restart too.
    """
    return inventory.with_restart(Restart.PODS) if inventory.policies.workers.restart.is_kubelet_only else inventory


def plan_worker_restart(
    inventory: Inventory, facts_by_host: Mapping[str, HostFacts], distro: Distro, run: str, laptop: str
) -> tuple[Phase, ...]:
    """Return the phases of a standalone rolling restart.

    The run locks the masters, so that no other run changes the cluster meanwhile. The restart policy `pods` also
    applies to the masters, where a hanging runtime may have left old containers.
    """
    masters = build_masters(inventory, facts_by_host, run)
    with_masters = inventory.policies.workers.restart is Restart.PODS
    return (
        claim_phase(masters, laptop),
        WorkerRestartPlanner(inventory, facts_by_host, distro, run, with_masters=with_masters).phase(),
        make_phase(PhaseName.RELEASE, tuple(release_step(master) for master in masters)),
    )


_WORKER_ROLES = (Role.WORKER, *UNCONTACTED_ROLES)


def merge_workers(plan: Plan, current: Inventory) -> Inventory:
    """Return the plan's inventory, with its workers and their restart policy taken from the ``current`` inventory.

    A worker is marked as skipped if the plan already skips it, or if the current inventory lacks it.
    """
    planned = plan.inventory
    others = tuple(host for host in planned.hosts if host.role not in _WORKER_ROLES)
    taken = {host.name for host in others}
    current_workers = [host for host in current.hosts if host.role in _WORKER_ROLES]
    listed = {host.name: host for host in current_workers if host.name not in taken}
    dropped = [host for host in planned.workers if host.name not in listed] + list(planned.skipped)
    workers = listed | {host.name: replace(host, role=Role.SKIPPED) for host in dropped}
    merged = replace(planned, hosts=(*others, *workers.values()))
    return merged.with_worker_policy(current.policies.workers)


def workers_differ(planned: Inventory, merged: Inventory) -> bool:
    """Return whether the two inventories lead to different worker steps. Login settings do not affect the steps."""

    def essentials(inventory: Inventory) -> object:
        workers = {host.name: (host.node, host.units, host.paths.state) for host in inventory.workers}
        return workers, inventory.policies.workers

    return essentials(planned) != essentials(merged)


def disrupts_more(planned: Inventory, merged: Inventory) -> bool:
    """Return whether ``merged`` adds workers or restarts them more harshly. If so, the operator must confirm again."""
    order = (Restart.NONE, Restart.IF_NEEDED, Restart.SERVICES, Restart.PODS, Restart.REBOOT)
    is_harsher = order.index(merged.policies.workers.restart) > order.index(planned.policies.workers.restart)
    added = {host.name for host in merged.workers} - {host.name for host in planned.workers}
    return is_harsher or bool(added)


def replan_workers(
    plan: Plan, merged: Inventory, facts_by_host: Mapping[str, HostFacts], distro: Distro, scripts: Mapping[str, str]
) -> Plan:
    """Return the plan with new steps for the workers of ``merged``, which is the result of ``merge_workers``.

    ``scripts`` has the text of this release's host scripts, by file name.
    """
    if plan.leaves_no_quorum:
        return replace(plan, inventory=merged)
    rewinds = plan.kind is PlanKind.ROLLBACK and not plan.bump
    inventory = with_rollback_restart(merged) if rewinds else merged
    is_stale = plan.restores_snapshot and not plan.bump
    planner = WorkerRestartPlanner(
        inventory,
        facts_by_host,
        distro,
        plan.run,
        with_masters=False,
        watches_are_stale=is_stale,
        is_bumped=plan.restores_snapshot and not is_stale,
        hints=_planned_hints(plan),
        parking=plan.parking,
    )
    restarts = planner.phase()
    phases = list(plan.phases)
    for index, phase in enumerate(phases):
        if phase.name is PhaseName.WORKERS:
            on_masters = [planner.with_api_probe(step) for step in phase.steps if step.name == StepName.WORKERS_PODS]
            phases[index] = replace(restarts, steps=(*on_masters, *restarts.steps))
        elif phase.name is PhaseName.DOWN:  # a worker that is no longer restarted is only released
            touched = {step.host for step in (*phase.steps, *restarts.steps)}
            pod_steps = tuple(step for step in phase.pod_steps if step.host in touched)
            phases[index] = replace(phase, pod_steps=pod_steps)
    # The masters' steps keep their own scripts, which fit their values.
    files = plan.files | scripts_used_by((restarts,), scripts) | {_API_SCRIPT: scripts[_API_SCRIPT]}
    estimate = replace(plan.estimate, restart_s=estimate_restart_s(inventory, facts_by_host))
    return replace(plan, inventory=merged, phases=tuple(phases), files=files, estimate=estimate)
