"""Recognize live objects that come from an earlier restore, whether by a run or a manual one.

Such objects describe the pods of that restore's snapshot. The hosts run other pods until each kubelet has relisted,
which may never happen without a revision bump, or on a worker that cannot reach the API.
"""

from collections.abc import Collection, Iterable, Iterator
from copy import replace

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.hosts.history import was_placed_later
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.pods import HostPod, belongs_to_any
from orchestrator.core.hosts.replaced_pods import must_not_run_twice
from orchestrator.core.model.cost import Cost
from orchestrator.core.model.parking import ParkedPod
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.parked_pods import SCHEDULER, has_lasting_volume, is_parked, is_recreated


def may_be_restored(masters: Iterable[HostFacts], snapshot: SnapshotFacts, cost: Cost) -> bool:
    """Return whether the live data may have been replaced since the snapshot. A join replaces only one member's."""
    if not cost.one_history:
        return True
    with_data = [facts for facts in masters if facts.volume.data_placed_s]
    return bool(with_data) and all(was_placed_later(facts, snapshot) for facts in with_data)


def pods_to_verify(snapshot: OutlineStore, written: Iterable[str], host_pods: Collection[HostPod]) -> Iterator[str]:
    """Yield the updated pods that must not run twice. Only their objects show whether they agree with the hosts."""
    recreated = recreated_deployments(snapshot)
    stateful = {f"{pod.namespace}/{pod.name}" for pod in host_pods if pod.is_stateful}
    running = {f"{pod.namespace}/{pod.name}" for pod in host_pods if pod.containers}
    for name in written:
        if name in stateful or belongs_to_any(name, recreated):
            yield name
        elif name not in running:
            stored = snapshot.get("Pod", name)
            if stored is None or has_lasting_volume(stored):
                yield name


def recreated_deployments(store: OutlineStore) -> set[str]:
    return {name for name, deployment in store.items("Deployment") if is_recreated(deployment)}


def with_earlier_restore(forecast_input: ForecastInput, cost: Cost, open_run: str | None) -> ForecastInput:
    """Add what an earlier restore has left. ``open_run`` is an unfinished run that may have replaced the data."""
    forecast_input = replace(forecast_input, parked_before=tuple(_parked_before(forecast_input)))
    evidence = forecast_input.evidence
    if forecast_input.parked_before:
        evidence = replace(evidence, may_be_restored=True)
        forecast_input = replace(forecast_input, evidence=evidence)
    if evidence.objects is None or not evidence.may_be_restored:
        return forecast_input
    if lag := _describe_lag(forecast_input, cost, open_run):
        return replace(forecast_input, evidence=evidence.outdated(lag))
    return forecast_input


def _describe_lag(forecast_input: ForecastInput, cost: Cost, open_run: str | None) -> str | None:
    if open_run:
        return f"the live objects come from the unfinished run {open_run}"
    if forecast_input.parked_before:
        return "the live objects come from an earlier restore, whose pods are still parked"
    if unbound_running_pods(forecast_input):
        return "the live objects come from an earlier restore, and the hosts still run other pods"
    is_compared = bool(cost.compared_with) and cost.one_history
    if is_compared and "leases" not in forecast_input.changed_resources:
        return "the live objects come from an earlier restore, and no kubelet has reported since"
    return None


def _parked_before(forecast_input: ForecastInput) -> Iterator[ParkedPod]:
    live = forecast_input.live
    if live is None:
        running = {pod.uid for pod in forecast_input.running_pods()}
        for parked in forecast_input.inherited.pods:
            if forecast_input.evidence.may_be_restored and parked.uid not in running:
                yield replace(parked, rivals=())
        return
    scheduler = SCHEDULER.encode()
    for name in live.names("Pod"):
        if scheduler not in live.plain_value("Pod", name):  # decoding every pod would take seconds
            continue
        pod = live.get("Pod", name)
        if pod and is_parked(pod):
            yield ParkedPod(name=name, uid=pod.metadata.uid, node=pod.status.nominatedNodeName)


def unbound_running_pods(forecast_input: ForecastInput) -> list[str]:
    """Return the UIDs of the running pods that must not run twice, unless the live objects bind them to their hosts."""
    if not forecast_input.evidence.may_be_restored:
        return []
    recreated = recreated_deployments(forecast_input.snapshot)
    uids = []
    for node, pods in forecast_input.pods_by_node.items():
        for pod in pods:
            if not pod.containers or not must_not_run_twice(pod, recreated):
                continue
            live = forecast_input.live_object("Pod", f"{pod.namespace}/{pod.name}")
            if live is None or (live.metadata.uid, live.spec.nodeName) != (pod.uid, node):
                uids.append(pod.uid)
    return sorted(uids)
