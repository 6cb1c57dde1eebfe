"""The steps that make kubelets and kube-proxies relist as soon as the API is ready.

On its own, each of them relists up to 90 s later. Meanwhile, a kube-proxy that has relisted has no endpoint
for a Service whose pods were all replaced, and one that has not routes to terminated pods. So the workers that will
run those pods restart kubelet first, and then every kube-proxy restarts. The steps only save time: if one is skipped or
fails, the workers phase reaches the same state.

1. The kubelets restart for DNS first, then for parked pods, which have their own batches, then on each Service's other
   workers. `if-needed` skips those other workers if they have a stateful pod, which could become unready. A worker's
   kube-proxy restarts with its kubelet if the Service `kubernetes` is unreachable there.
2. The other kube-proxies restart once the restored DNS is ready or, if DNS is unchanged, once all those Services are.
   If the Services cannot start early, the kube-proxies keep running.
3. After a lost quorum, every kubelet has backed off and starts no new pod. It restarts where no Service can notice.
   So has every kube-proxy, which would send that pod no traffic. If no Service's pods change, they restart too.
"""

import math
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from copy import replace
from dataclasses import dataclass
from functools import cached_property

from orchestrator.core import timeouts
from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import PodListing
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.core.model.applications import ChangedService
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Phase, Probe, Query, Step
from orchestrator.core.model.script_header import ScriptValues
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.pod_hints import PodHints
from orchestrator.core.plans.pods import (
    DROP_INS,
    STATELESS_LIMIT_S,
    kubelet_login,
    kubelet_units,
    pod_step,
    stops_service,
)
from orchestrator.core.plans.services import managed_units
from orchestrator.core.plans.workers import pods_ready_query


@dataclass(frozen=True)
class RelistPlanner:
    inventory: Inventory
    facts_by_host: Mapping[str, HostFacts]
    distro: Distro
    run: str
    pod_listing: PodListing

    def add_to(self, phases: Sequence[Phase]) -> tuple[Phase, ...]:
        if self.pod_listing.parking is None or self.inventory.policies.workers.restart is Restart.NONE:
            return tuple(phases)
        return tuple(self._amend(phase) if phase.name is PhaseName.API else phase for phase in phases)

    def _amend(self, phase: Phase) -> Phase:
        paused = [master for master in self.inventory.hosts_to_stop if self._keeps_dns(master, phase)]
        early = (*self._stalled_proxy_steps(), *self._early_steps(paused), *self._steps_on_release())
        if not early or phase.barrier is None:
            return phase
        steps = phase.steps
        for master in paused:
            steps = tuple(self._with_pause(steps, master))
        queries = (*phase.queries, *map(_without_controllers, phase.barrier.looks))
        return replace(phase, steps=steps, pod_steps=(*phase.pod_steps, *early), queries=queries)

    @cached_property
    def _hints(self) -> PodHints:
        return PodHints(self.pod_listing)

    @cached_property
    def _workers(self) -> Mapping[str, Host]:
        return {worker.node: worker for worker in self.inventory.workers if self._can_restart(worker)}

    @cached_property
    def _dns(self) -> list[ChangedService]:
        return [service for service in self.pod_listing.services or () if service.is_dns]

    def _early_steps(self, paused: Sequence[Host]) -> Iterator[Step]:
        services = [*self._dns, *(self.pod_listing.services or ())]
        # A kube-proxy that relists drops the newer pods, which may still serve. Only DNS is worth that.
        awaited = self._dns or services
        first = self._covering_nodes(awaited)
        wanted = [*first, *self._hints.parked_by_node, *self._covering_nodes(services), *self._spare_nodes(services)]
        nodes = dict.fromkeys(wanted)
        steps = [self._relist_step(self._workers[node]) for node in nodes if node in self._workers]
        batch = self.inventory.policies.workers.batch_size(len(self.inventory.workers))
        count = math.ceil(len(first) / batch) * batch
        yield from steps[:count]
        if awaited and _can_start(awaited, {*first, *(host.node for host in self.inventory.hosts_to_stop)}):
            yield from self._proxy_steps(self.inventory.workers)
            yield from map(self._dns_step, paused)
            yield from self._proxy_steps(self.inventory.hosts_to_stop)
        yield from steps[count:]
        for node, worker in self._workers.items():
            if node not in nodes and self._is_stalled(worker):
                yield self._relist_step(worker, is_stalled=True)

    def _stalled_proxy_steps(self) -> Iterator[Step]:
        """Restart no kube-proxy that may route to a newer pod, or that the API may reject.

        Until it has listed the Services, a new kube-proxy fails the health checks of external load balancers.
        """
        listing = self.pod_listing
        if not listing.has_backed_off or listing.services is None or listing.services:
            return
        hosts = [
            host for host in (*self.inventory.workers, *self.inventory.hosts_to_stop) if host.name in listing.by_host
        ]
        nodes = {*(listing.known_by_node or ()), *(worker.node for worker in self.inventory.workers)}
        if nodes.difference(host.node for host in (*hosts, *self.inventory.left_out)):
            return
        if any(facts.is_rebuilt for facts in self.facts_by_host.values()):  # its address or keys may have changed
            return
        title = "restart kube-proxy, which has backed off during the outage"
        for host in hosts:
            has_lost_token = any(pod.name.startswith("kube-proxy-") for pod in listing.newer_pods(host))
            restarts_anyway = stops_service(self.distro, host, host.units.runtime)
            if not has_lost_token and not restarts_anyway:
                values = {**_unit(host), **kubelet_login(host, self.facts_by_host), "stalled": "yes"}
                yield pod_step(StepName.API_PROXY, host.name, title, values, 0)

    def _is_stalled(self, worker: Host) -> bool:
        """Return whether kubelet should restart only so that it notices new pods."""
        listing = self.pod_listing
        if worker.node not in listing.stalled_nodes or not self._is_only_restart(worker):
            return False
        if listing.parking and listing.parking.disk_nodes:  # their disks wait for the workers phase
            return False
        if listing.newer_pods(worker) and (listing.services is None or listing.services):  # they may still serve
            return False
        return not any(pod.is_stateful for pod in listing.by_host[worker.name])

    def _steps_on_release(self) -> Iterator[Step]:
        """Yield the steps for the workers that exchange disks, and so have stateful newer pods of their own.

        Their kubelets may relist a minute apart. The slower one restarts only once a released pod waits for it.
        """
        listing = self.pod_listing
        assert listing.parking is not None
        if listing.parking.disk_nodes:  # their disks wait for the workers phase, which these steps delay
            return
        prompt_hosts = {host.name for host in self.inventory.workers if self._stops_promptly(host)}
        prompt_hosts.update(host.name for host in self.inventory.hosts_to_stop)
        workers = {worker.node: worker for worker in self.inventory.workers if self._can_restart_on_release(worker)}
        arriving = defaultdict(list)
        for pod in listing.parking.pods:
            if pod.node not in workers:
                continue
            origins = {replacement.host for replacement in pod.rivals}
            has_moved_volume = any(replacement.mounts for replacement in pod.rivals)
            if has_moved_volume and origins <= prompt_hosts:
                arriving[pod.node].append(pod.uid)
        title = "if a released pod waits for kubelet to relist: terminate the newer pods, and restart kubelet"
        for node, uids in arriving.items():
            values = {**self._relist_values(workers[node]), "on_release": " ".join(uids)}
            yield pod_step(StepName.API_RELIST, workers[node].name, title, values, self._limit_s)

    def _is_only_restart(self, worker: Host) -> bool:
        """Return whether an early restart saves the one of the workers phase."""
        restart = self.inventory.policies.workers.restart
        has_only_kubelet = managed_units(self.distro, worker) == kubelet_units(self.distro, worker)
        return restart is Restart.IF_NEEDED or (restart is Restart.SERVICES and has_only_kubelet)

    def _can_restart_on_release(self, worker: Host) -> bool:
        if not self._is_only_restart(worker):  # a second would interrupt the released pod
            return False
        has_disks = worker.name in self.pod_listing.disk_hosts
        return has_disks and worker.node not in self._workers and self._stops_promptly(worker)

    def _covering_nodes(self, services: Sequence[ChangedService]) -> list[str]:
        """Return a small set of workers that together give each Service an endpoint.

        One that serves DNS is the last choice.
        """
        nodes: list[str] = []
        for service in services:
            candidates = [node for node in service.nodes if node in self._workers]
            if service.loses_all and candidates and set(candidates).isdisjoint(nodes):
                nodes.append(min(candidates, key=lambda node: len(self._newer_dns_pods(self._workers[node]))))
        return nodes

    def _spare_nodes(self, services: Sequence[ChangedService]) -> Iterator[str]:
        """Yield the workers that add capacity, unless an avoidable restart could mark a database as unready."""
        without_endpoints = [service for service in services if service.loses_all]
        wanted = {*service.nodes for service in without_endpoints}
        is_avoidable = self.inventory.policies.workers.restart is Restart.IF_NEEDED
        for node, worker in self._workers.items():
            has_database = any(pod.is_stateful for pod in self.pod_listing.by_host[worker.name])
            if node in wanted and not (is_avoidable and has_database):
                yield node

    def _can_restart(self, worker: Host) -> bool:
        """Predict what the host will decide from the pods that it runs by then."""
        if self._hints.chosen.get(worker.name) or not self._stops_promptly(worker):
            return False
        return not any(pod.is_stateful for pod in self.pod_listing.newer_pods(worker))

    def _stops_promptly(self, worker: Host) -> bool:
        if worker.name not in self.pod_listing.by_host:
            return False
        if not kubelet_login(worker, self.facts_by_host)["kubeconfig"]:
            return False
        return all(pod.grace_s <= STATELESS_LIMIT_S for pod in self.pod_listing.newer_pods(worker))

    def _relist_values(self, worker: Host) -> dict[str, str]:
        return {
            "drop_ins": DROP_INS,
            "kubelet_units": " ".join(kubelet_units(self.distro, worker)),
            "parked": " ".join(self._hints.parked_by_node.get(worker.node, ())),
            **kubelet_login(worker, self.facts_by_host),
            **self._hints.for_stop(worker),
        }

    def _relist_step(self, worker: Host, *, is_stalled: bool = False) -> Step:
        policy = self.inventory.policies.pods
        values = self._relist_values(worker)
        title = "unless kubelet has relisted: terminate the newer pods, and restart kubelet"
        if is_stalled:
            values["stalled"] = "yes"
            title = "terminate the newer pods, and restart kubelet, which has backed off during the outage"
        step = pod_step(StepName.API_RELIST, worker.name, title, values, policy.grace_limit_s)
        restored = f"{worker.paths.state}/{self.run}/restored"
        kubelet = f"{worker.units.kubelet}.service"
        ready = pods_ready_query(worker, self.facts_by_host, self.run, only=restored, kubelet=kubelet)
        wait_s = min(policy.ready_timeout_s, timeouts.RESTORED_PODS_S)
        return replace(step, awaits=Probe(looks=(ready,), wait_s=wait_s, poll_s=timeouts.PARKED_POLL_S))

    def _proxy_steps(self, hosts: Sequence[Host]) -> Iterator[Step]:
        for host in hosts:
            if host.name in self.pod_listing.by_host:
                yield pod_step(StepName.API_PROXY, host.name, "restart kube-proxy, so that it relists", _unit(host), 0)

    def _newer_dns_pods(self, host: Host) -> list[str]:
        dns = {*service.newer for service in self._dns}
        return [pod.uid for pod in self.pod_listing.by_host.get(host.name, ()) if pod.uid in dns]

    def _keeps_dns(self, master: Host, phase: Phase) -> bool:
        """Return whether a master's newer DNS pods serve until the restored ones on the workers have taken over."""
        names = {step.name for step in phase.steps if step.host == master.name}
        if not names >= {StepName.API_WORKLOADS, StepName.API_START, StepName.API_CONTROLLERS}:
            return False
        if master.node in self._hints.parked_by_node or self.facts_by_host[master.name].is_rebuilt:
            return False  # these need kubelet
        return bool(self._newer_dns_pods(master)) and _can_start(self._dns, self._workers)

    def _with_pause(self, steps: Sequence[Step], master: Host) -> Iterator[Step]:
        """Start the controllers together with the API server, because kubelet stops before that server is ready."""
        controllers = self.distro.control.controllers(master, self.facts_by_host[master.name])
        values: ScriptValues = {
            **_unit(master),
            "seconds": str(timeouts.PAUSE_GUARD_S),
            "components": ("kube-apiserver", *controllers.pods),
        }
        for step in steps:
            name = step.name if step.host == master.name else None
            if name == StepName.API_WORKLOADS:
                spared = {**self._hints.for_stop(master), "spared": " ".join(self._newer_dns_pods(master))}
                yield pod_step(StepName.API_WORKLOADS, master.name, f"{step.title}, except DNS", spared, self._limit_s)
            elif name != StepName.API_WAIT:
                yield step
            if name == StepName.API_CONTROLLERS:
                yield pod_step(StepName.API_PAUSE, master.name, "stop kubelet, so that DNS keeps serving", values, 0)

    def _dns_step(self, master: Host) -> Step:
        values = {**_unit(master), **self._hints.for_stop(master)}
        title = "terminate the newer DNS pods, and start kubelet"
        return pod_step(StepName.API_DNS, master.name, title, values, self._limit_s)

    @property
    def _limit_s(self) -> int:
        return self.inventory.policies.pods.grace_limit_s


def _unit(host: Host) -> dict[str, str]:
    return {"kubelet": f"{host.units.kubelet}.service"}


def _can_start(services: Sequence[ChangedService], nodes: Collection[str]) -> bool:
    """Return whether every Service keeps an endpoint, or gets one on these Nodes."""
    return all(set(service.nodes).intersection(nodes) for service in services if service.loses_all)


def _without_controllers(query: Query) -> Query:
    assert isinstance(query.call, Script)
    values = {name: value for name, value in query.call.values.items() if not name.startswith("controller_")}
    return Query(host=query.host, call=replace(query.call, values=values, question=""))
