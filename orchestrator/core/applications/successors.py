"""Which pod of the snapshot a newer pod of a ReplicaSet or a DaemonSet replaces. Their names do not tell."""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.moved_pods import has_same_spec, pod_template, without_affinity
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, is_terminating, qualified_kind
from orchestrator.kubernetes.parked_pods import has_ended, has_lasting_volume, is_recreated
from orchestrator.kubernetes.pod_names import generated_prefix, may_serve_dns, prefix_of_pods

_NodeByPod = dict[str, str]


def possible_successors(
    snapshot: OutlineStore, created: Iterable[str], deleted: Iterable[str], changed: Collection[str] = ()
) -> list[str]:
    """Return the newer pods whose names fit such an owner, and their changed siblings, which may have ended.

    Those of DNS come first, because every application needs them.
    """
    with_place = {generated_prefix(name) for name in (*deleted, *changed)}
    wanted = with_place.intersection(map(prefix_of_pods, snapshot.names("ReplicaSet")))
    wanted.update(map(prefix_of_pods, snapshot.names("DaemonSet")))  # on a newer Node, its pod replaces none
    newer = [name for name in created if generated_prefix(name) in wanted]
    with_newer = {generated_prefix(name) for name in newer}
    siblings = [name for name in changed if generated_prefix(name) in with_newer]
    return sorted((*newer, *siblings), key=lambda name: (not may_serve_dns(name), name))


def vacated_places(forecast_input: ForecastInput, live: OutlineStore) -> list[str]:
    """Return the snapshot's pods that were deleted or have ended. The object of an evicted pod stays, as Failed."""
    snapshot = forecast_input.snapshot
    names = forecast_input.deleted("Pod")
    for name in snapshot.names("Pod"):
        pod = None if live.shares(snapshot, "Pod", name) else live.get("Pod", name)
        if pod and (has_ended(pod) or is_terminating(pod)):
            names.append(name)
    return names


def workload_of(snapshot: OutlineStore, name: str, pod: Outline) -> tuple[str, str]:
    """Return the kind and the name of a pod's controller, or of its ReplicaSet's. A pod without one is its own."""
    kind, owner = controller_of(name, pod) or ("Pod", name)
    replica_set = snapshot.get(kind, owner) if kind == "ReplicaSet" else None
    if replica_set is None:
        return kind, owner
    return controller_of(owner, replica_set) or (kind, owner)


def match_successors(
    forecast_input: ForecastInput,
    live: OutlineStore,
    created: Iterable[str],
    may_stay: Callable[[str, Outline], bool],
    is_like: Callable[[str, str], bool],
) -> dict[str, str | None]:
    """Return the pods that stay, each with the pod that it replaces. A DaemonSet's on a newer Node replaces none."""
    snapshot = forecast_input.snapshot
    newer = _by_owner(live, created, may_stay)
    gone = _by_owner(snapshot, vacated_places(forecast_input, live) if newer else ())
    kept: dict[str, str | None] = {}
    for owner, pods in newer.items():
        if not _is_replaceable(snapshot, live, *owner):
            continue
        places = gone.get(owner, {})
        by_node = defaultdict(list)
        for name, node in places.items():
            by_node[node].append(name)
        for name, node in pods.items():
            if by_node[node] and is_like(name, by_node[node][-1]):
                kept[name] = by_node[node].pop()
        others = [name for name in pods if name not in kept]
        if owner[0] == "DaemonSet":
            kept |= dict.fromkeys(_on_newer_nodes(forecast_input, live, {name: pods[name] for name in others}))
            continue
        # A pod whose Node has left would not start, so its place is taken first. A pending one has no endpoint.
        free = [*names for names in by_node.values()]
        free.sort(key=lambda name: (bool(places[name]), forecast_input.may_be_gone(places[name])))
        for name in others:
            if free and is_like(name, free[-1]):
                kept[name] = free.pop()
            elif free:  # a webhook may have changed only that one
                free.insert(0, free.pop())
    return kept


def _by_owner(
    store: OutlineStore, names: Iterable[str], is_wanted: Callable[[str, Outline], bool] = lambda *_: True
) -> dict[tuple[str, str], _NodeByPod]:
    groups: dict[tuple[str, str], _NodeByPod] = defaultdict(dict)
    for name in sorted(names):
        pod = store.get("Pod", name)
        if pod is None or has_ended(pod) or is_terminating(pod) or has_lasting_volume(pod):
            continue
        owner = controller_of(name, pod)
        if owner and owner[0] in ("ReplicaSet", "DaemonSet") and is_wanted(name, pod):
            groups[owner][name] = pod.spec.nodeName
    return groups


def controller_of(name: str, one: Outline) -> tuple[str, str] | None:
    for owner in one.metadata.ownerReferences:
        if owner.controller:
            return qualified_kind(owner.kind, owner.apiVersion), f"{name.partition('/')[0]}/{owner.name}"
    return None


def _is_replaceable(snapshot: OutlineStore, live: OutlineStore, kind: str, name: str) -> bool:
    """Return False for a `Recreate` Deployment, and for a workload whose template the restore reverts."""
    workload = snapshot.get(kind, name)
    if workload and kind == "ReplicaSet":
        kind, name = controller_of(name, workload) or (kind, name)
        if kind != "Deployment":  # only the pods' specs can be compared
            return True
        workload = snapshot.get(kind, name)
    if workload is None or (kind == "Deployment" and is_recreated(workload)):
        return False
    with suppress(ObjectError):
        return pod_template(kind, snapshot.plain_value(kind, name)) == pod_template(kind, live.plain_value(kind, name))
    return False


def _on_newer_nodes(forecast_input: ForecastInput, live: OutlineStore, pods: _NodeByPod) -> Iterator[str]:
    """Yield a DaemonSet's pods that equal a sibling, on the Nodes whose names the snapshot lacks."""
    placement = forecast_input.placement
    nodes = set(placement.kept_nodes).difference(placement.rejoined_nodes) if placement else set()
    names = {node: name for name, node in pods.items() if node in nodes}.values()
    if not names:
        return
    prefix = generated_prefix(next(iter(names)))
    snapshot = forecast_input.snapshot
    sibling = next((name for name in snapshot.names("Pod") if generated_prefix(name) == prefix), None)
    if sibling is None:
        return
    for name in names:
        with suppress(ObjectError):
            values = (snapshot.plain_value("Pod", sibling), live.plain_value("Pod", name))
            if has_same_spec(*map(without_affinity, values)):
                yield name


def heirs_of_endpoints(forecast_input: ForecastInput, kept: Mapping[str, str | None]) -> dict[str, str]:
    """Map pods to those that get their endpoints. On a newer Node, a DaemonSet's pod gets a departed sibling's."""
    heirs = {old: name for name, old in kept.items() if old}
    spare = defaultdict(list)
    for name, old in kept.items():
        if old is None:
            spare[generated_prefix(name)].append(name)
    if not spare:
        return heirs
    for name in forecast_input.deleted("Pod"):
        siblings = spare.get(generated_prefix(name))
        if not siblings or name in heirs:
            continue
        pod = forecast_input.snapshot.get("Pod", name)
        if pod and forecast_input.has_left(pod.spec.nodeName):
            heirs[name] = siblings.pop()
    return heirs
