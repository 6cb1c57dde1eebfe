"""Which pods a rollback must stop. It does not park any, because it starts etcd on the unmodified old data.

But if the old data came from an earlier restore, it may have parked pods. The rollback releases those.
"""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from copy import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, PodListing
from orchestrator.core.hosts.replaced_pods import must_not_run_twice
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.core.model.plan import Phase, Plan
from orchestrator.core.plans.pod_hints import UID_DIGITS
from orchestrator.core.plans.pods import complete_parking
from orchestrator.core.runs.parked_pods import can_release


def rollback_pod_listing(
    restore: Plan,
    inventory: Inventory,
    facts_by_host: Mapping[str, HostFacts],
    pods_by_host: Mapping[str, Sequence[HostPod]],
    *,
    has_replaced_pods: bool,
) -> PodListing:
    """Return the live pods, and those in the old data: the pods that the plan of the restore found.

    If pods were replaced after that plan, the old data may lack a pod that the plan found, and that the restore has
    started again. Then no pod that must not run twice counts as known.
    """
    if restore.parking is None:  # every worker has recorded its own pods
        return PodListing(pods_by_host, volumes=restore.volumes)
    recreated = set(restore.parking.recreated)
    unbound = set(restore.parking.unbound)
    known_by_node = {}
    stopping: dict[str, tuple[str, ...]] = {}
    for host in (*inventory.hosts_to_stop, *inventory.workers):
        if host.name not in pods_by_host:
            stopping[host.name] = ()
            continue
        pods = pods_by_host[host.name]
        found = restore.parking.pods_by_host.get(host.name, "").split()
        known = {pod.uid for pod in pods if pod.uid[:UID_DIGITS] in found} - unbound
        exclusive = {pod.uid for pod in pods if must_not_run_twice(pod, recreated)}
        if has_replaced_pods:
            known -= exclusive
        known_by_node[host.node] = sorted(known)
        if newer := exclusive - known:
            stopping[host.name] = tuple(sorted(newer))
    pod_listing = PodListing(pods_by_host, known_by_node, restore.volumes, restore.parking.sidecars)
    parked = _with_awaited_hosts(restore.parking.parked_before, inventory, pods_by_host, stopping)
    parking = Parking(pods=parked, stopping=stopping, recreated=restore.parking.recreated)
    return replace(pod_listing, parking=complete_parking(parking, inventory, facts_by_host, pod_listing))


def _with_awaited_hosts(
    parked: Sequence[ParkedPod],
    inventory: Inventory,
    pods_by_host: Mapping[str, Sequence[HostPod]],
    stopping: Mapping[str, Sequence[str]],
) -> tuple[ParkedPod, ...]:
    """Make each pod wait for the hosts that may run its replacement: a pod that stops in the same namespace.

    Each host finds its newer pods itself. A UID is not enough, because a pod that is terminated as a precaution may
    start again.
    """
    hosts = (*inventory.hosts_to_stop, *inventory.workers, *inventory.skipped)
    unobserved = {host.name for host in hosts}.difference(pods_by_host)
    released = {(pod.uid, pod.node) for pod in parked}
    hosts_by_namespace = defaultdict(set)
    for host, uids in stopping.items():
        for pod in pods_by_host.get(host, ()):
            if pod.uid in uids and (pod.uid, inventory.host(host).node) not in released:
                hosts_by_namespace[pod.namespace].add(host)

    def with_hosts(pod: ParkedPod) -> ParkedPod:
        awaited = unobserved | hosts_by_namespace[pod.name.partition("/")[0]]
        return replace(pod, rivals=tuple(ReplacementPod(host=host) for host in sorted(awaited)))

    return tuple(map(with_hosts, parked))


def undo_parking(undone: Plan, phases: Sequence[Phase], parking: Parking | None) -> Parking | None:
    """Return the parking of an abort or a rollback. If it cannot release the old data's parked pods, it lists them."""
    parked = undone.parking.parked_before if undone.parking else ()
    if not parked or can_release(phases):
        return parking
    return replace(parking or Parking(), pods=(), parked_before=parked)
