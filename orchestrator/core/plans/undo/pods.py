"""Which pods a rollback must stop. It parks none, because it starts etcd on the old data exactly as that was."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, PodCensus, belongs_to_any
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.plan import Plan
from orchestrator.core.plans.pod_hints import UID_DIGITS
from orchestrator.core.plans.pods import complete_parking


def rollback_census(
    restore: Plan,
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    pods_by_host: Mapping[str, Sequence[HostPod]],
    *,
    has_replaced_pods: bool,
) -> PodCensus:
    """Return today's pods, and those that the old data knows: the pods that the plan of the restore found.

    If pods were replaced after that plan, the old data may lack a pod that the plan found, and that the restore has
    started again. Then no pod that must not run twice counts as known.
    """
    if restore.parking is None:  # every worker has recorded its own pods
        return PodCensus(pods_by_host, volumes=restore.volumes)
    recreated = set(restore.parking.recreated)
    known_by_node = {}
    stopping: dict[str, tuple[str, ...]] = {}
    for host in (*inventory.hosts_to_stop, *inventory.workers):
        if host.name not in pods_by_host:
            stopping[host.name] = ()
            continue
        pods = pods_by_host[host.name]
        found = restore.parking.pods_by_host.get(host.name, "").split()
        known = {pod.uid for pod in pods if pod.uid[:UID_DIGITS] in found}
        exclusive = {pod.uid for pod in pods if _must_not_run_twice(pod, recreated)}
        if has_replaced_pods:
            known -= exclusive
        known_by_node[host.node] = sorted(known)
        if newer := exclusive - known:
            stopping[host.name] = tuple(sorted(newer))
    census = PodCensus(pods_by_host, known_by_node, restore.volumes, restore.parking.sidecars)
    parking = Parking(stopping=stopping, recreated=restore.parking.recreated)
    return replace(census, parking=complete_parking(parking, inventory, facts_by_host, census))


def _must_not_run_twice(pod: HostPod, recreated: set[str]) -> bool:
    return pod.is_stateful or belongs_to_any(f"{pod.namespace}/{pod.name}", recreated)
