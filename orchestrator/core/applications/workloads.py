"""What happens to the workloads that are meant to keep running."""

from collections import Counter
from collections.abc import Iterator, Mapping

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast_input import RECREATED, ForecastInput, Harm
from orchestrator.core.applications.jobs import describe_cut
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.applications import EffectReason, ReadyWorkload
from orchestrator.core.text import join_names, pluralize
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, is_terminating, qualified_kind, short_kind, true_conditions

SERVING_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
Readiness = Mapping[tuple[str, str], ReadyWorkload]
"""Ready workloads by kind and `NAMESPACE/NAME`."""
_REMOVED = "will be deleted, because it is not in the snapshot"


def ready_workloads(store: OutlineStore, failures: ForecastFailures, known: Readiness | None = None) -> Readiness:
    """Return the workloads that have ready pods and are meant to keep them. The ``known`` ones are not decoded."""
    terminating = {name for name, namespace in store.items("Namespace") if is_terminating(namespace)}
    known = known or {}
    ready = {}
    for kind in SERVING_KINDS:
        for name in store.names(kind):
            with failures.examining(f"{kind} {name}"):
                workload = known.get((kind, name)) or _read_ready(store, kind, name)
                if workload and workload.namespace not in terminating:
                    ready[kind, name] = workload
    return ready


def other_ready_workloads(
    snapshot: OutlineStore, groups: PodGroups, doubts: Mapping[Workload, str], failures: ForecastFailures
) -> Iterator[ReadyWorkload]:
    """Count the ready pods of other controllers, such as a database's, whose own status cannot be read."""
    counts: Counter[tuple[str, str, str]] = Counter()
    doubt_by_owner = {}
    for workload, group in groups.by_workload.items():
        if workload.kind in (*SERVING_KINDS, "Job", "Pod"):
            continue
        for name in group.stored:
            with failures.examining(f"Pod {name}"):
                pod = snapshot.get("Pod", name)
                if pod and _is_serving(pod):
                    owner = next(owner for owner in pod.metadata.ownerReferences if owner.controller)
                    kind = short_kind(qualified_kind(owner.kind, owner.apiVersion))
                    key = (kind, name.partition("/")[0], owner.name)
                    counts[key] += 1
                    doubt_by_owner[key] = doubts.get(workload)
    for (kind, namespace, name), replicas in counts.items():
        doubt = doubt_by_owner[kind, namespace, name]
        yield ReadyWorkload(kind=kind, namespace=namespace, name=name, replicas=replicas, doubt=doubt)


def _is_serving(pod: Outline) -> bool:
    return pod.spec.restartPolicy == "Always" and "Ready" in true_conditions(pod) and not is_terminating(pod)


def _read_ready(store: OutlineStore, kind: str, full_name: str) -> ReadyWorkload | None:
    workload = store.get(kind, full_name)
    replicas = _ready_count(kind, workload)
    if not replicas or is_terminating(workload):
        return None
    namespace, _, name = full_name.partition("/")
    return ReadyWorkload(kind=kind, namespace=namespace, name=name, replicas=replicas)


def _ready_count(kind: str, workload: Outline | None) -> int:
    if workload is None:
        return 0
    if kind == "DaemonSet":
        return int(workload.status.numberReady)
    return int(min(workload.status.readyReplicas, workload.spec.replicas))  # a rollout has more for a while


def workload_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    workloads = {workload for workload in groups.by_workload if workload.kind != "Job"}
    for kind in SERVING_KINDS:
        workloads.update(Workload(kind, name) for name in forecast_input.snapshot.names(kind))
        for name in forecast_input.created(kind):
            workloads.discard(Workload(kind, name))
            yield Harm(EffectReason.OBJECT_DELETED, f"{kind} {name}", _REMOVED)
    for workload in workloads:
        with forecast_input.failures.examining(workload):
            group = groups.by_workload[workload]
            if workload.kind == "Pod" and workload.name not in forecast_input.snapshot.names("Pod"):
                yield Harm(EffectReason.OBJECT_DELETED, str(workload), _REMOVED)
            elif _has_changed(forecast_input, workload, group):
                yield from _changed_workload_harms(forecast_input, groups, workload)


def _has_changed(forecast_input: ForecastInput, workload: Workload, group: PodGroup) -> bool:
    if group.gone or group.newer:
        return True
    return forecast_input.live is not None and not forecast_input.live.shares(forecast_input.snapshot, *workload)


def _changed_workload_harms(forecast_input: ForecastInput, groups: PodGroups, workload: Workload) -> Iterator[Harm]:
    group = groups.by_workload[workload]
    subject = str(workload)
    names = group.stored
    pod = forecast_input.snapshot.get("Pod", names[0]) if names else None
    if pod and pod.spec.restartPolicy in ("Never", "OnFailure"):
        if group.gone:
            yield Harm(EffectReason.RUN_REPEATS, subject, "may run again, because it had not finished in the snapshot")
        if group.newer:
            yield Harm(EffectReason.RUN_INTERRUPTED, subject, describe_cut(group))
        return
    images = _describe_images(forecast_input, groups, workload)
    change = _describe_replicas(forecast_input, workload, group)
    if change is None and workload.kind in SERVING_KINDS and forecast_input.is_replaced(*workload):
        change = EffectReason.RECREATED, RECREATED
    sources = _volume_sources(pod, group)
    if images and sources:
        images += ", but its volumes will keep their current data"
    # Agents mount a host's directory for its logs or sockets, so that alone is less serious than a database's volume.
    if not workload.is_stateful_set:
        sources.discard("hostPath")
    if images and sources:
        yield Harm(EffectReason.OLDER_IMAGE, subject, images)
        images = None
    if change:
        reason, what = change
        yield Harm(reason, subject, f"{what}; it {images}" if images else what)


def _describe_replicas(
    forecast_input: ForecastInput, workload: Workload, group: PodGroup
) -> tuple[EffectReason, str] | None:
    staying = len(group.kept) + len(group.unknown)
    stopping = len(group.newer)
    if workload.kind in SERVING_KINDS:
        if forecast_input.is_deleted(*workload):
            return EffectReason.RECREATED, "will be recreated"
        # This also counts the pods on unreachable hosts.
        stopping = max(stopping, _ready_count(workload.kind, forecast_input.live_object(*workload)) - staying)
    if not stopping:
        return (
            (EffectReason.RECREATED, f"will have {pluralize(len(group.gone), 'pod')} recreated") if group.gone else None
        )
    if group.kept:
        return EffectReason.SOME_PODS_STOP, f"will lose {pluralize(stopping, 'newer pod')} and keep {len(group.kept)}"
    if group.unknown:
        return EffectReason.ALL_PODS_REPLACED, "may lose all its pods at once; only newer pods are known to run"
    if not group.gone:
        return EffectReason.STAYS_STOPPED, "will stop, because it has no pods in the snapshot"
    if stopping == 1:
        return EffectReason.ALL_PODS_REPLACED, "will have its only pod replaced; it is down until that is ready"
    pods = "both pods" if stopping == 2 else f"all {stopping} pods"
    return EffectReason.ALL_PODS_REPLACED, f"will have {pods} replaced at once; it is down until one is ready"


def _volume_sources(pod: Outline | None, group: PodGroup) -> set[str]:
    """Return the types of the volumes that outlast a pod."""
    if any(newer.volumes for newer in group.newer):
        return {"persistentVolumeClaim"}
    if pod is None:
        return set()
    return {field.name for volume in pod.spec.volumes for field, _ in volume.inlined.ListFields()}


def _describe_images(forecast_input: ForecastInput, groups: PodGroups, workload: Workload) -> str | None:
    """Describe the first image that is reverted. Pods are compared too, in case the snapshot was taken mid-rollout.

    A runtime may report an image by any of its tags, or by its digest. So the names in the objects take precedence.
    """
    live_object = forecast_input.live_object(*workload) if workload.kind in SERVING_KINDS else None
    if live_object and (stored := forecast_input.snapshot.get(*workload)):
        for _, new, old in _pair_images(_images(live_object.spec.template.spec), stored.spec.template.spec):
            if new != old:
                return f"will revert from image {new} to {old}"
    group = groups.by_workload[workload]
    names = group.stored
    if not names:  # there is no older pod to compare with
        return None
    for newer in group.newer:
        name = f"{newer.namespace}/{newer.name}"
        older = name if name in forecast_input.snapshot.names("Pod") else names[0]
        if workload.kind == "Deployment" and older.rpartition("-")[0] == name.rpartition("-")[0]:
            continue  # one ReplicaSet created both
        if change := _describe_pod_images(forecast_input, newer, groups.running[newer.uid], older, live_object):
            return change
    return None


def _describe_pod_images(
    forecast_input: ForecastInput, newer: HostPod, node: str, older: str, controller: Outline | None
) -> str | None:
    pod = forecast_input.snapshot.get("Pod", older)
    if pod is None:
        return None
    declared = _declared_images(forecast_input, newer, controller)
    for container, reported, old in _pair_images(newer.images, pod.spec):
        if not _is_other_image(reported, old):
            continue
        new = _short_name(declared.get(container, reported))
        if _is_other_image(new, old) and new not in _other_names(forecast_input, older, container, old, node):
            return f"will revert from image {new} to {old}"
    return None


def _declared_images(forecast_input: ForecastInput, newer: HostPod, controller: Outline | None) -> Mapping[str, str]:
    live_object = forecast_input.live_object("Pod", f"{newer.namespace}/{newer.name}")
    if live_object and live_object.metadata.uid == newer.uid:
        return _images(live_object.spec)
    if controller and forecast_input.evidence.has_last_writes:
        return _images(controller.spec.template.spec)
    return {}


def _other_names(
    forecast_input: ForecastInput, pod_name: str, container: str, image: str, node_name: str
) -> Iterator[str]:
    """Yield what the runtimes called a container's image at the time of the snapshot."""
    if pod := forecast_input.snapshot.get("Pod", pod_name, view="PodImages"):
        for status in (*pod.status.containerStatuses, *pod.status.initContainerStatuses):
            if status.name == container:
                yield _short_name(status.image)
    if node := forecast_input.snapshot.get("Node", node_name, view="NodeImages"):
        for stored in node.status.images:
            names = [_short_name(name) for name in stored.names]
            if image in names:
                yield from names


def _pair_images(new_images: Mapping[str, str], old_spec: Outline) -> Iterator[tuple[str, str, str]]:
    for container, old in _images(old_spec).items():
        yield container, _short_name(new_images.get(container, old)), _short_name(old)


def _images(spec: Outline) -> dict[str, str]:
    return {container.name: str(container.image) for container in (*spec.containers, *spec.initContainers)}


def _short_name(image: str) -> str:
    """Omit the registry, and add the default tag, because a runtime reports a name in full."""
    name = image.rpartition("/")[2]
    return name if ":" in name else f"{name}:latest"


def _is_other_image(new: str, old: str) -> bool:
    """Compare a runtime's name with a pod's. A runtime may report the same image by its digest alone."""
    new_tag, _, new_digest = new.partition("@")
    old_tag, _, old_digest = old.partition("@")
    if new_digest and old_digest:
        return new_digest != old_digest
    has_only_digest = ":" not in new_tag or ":" not in old_tag or new_tag.startswith("sha256:")
    return not has_only_digest and new_tag != old_tag


def resize_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    """Find the pods that were resized in place. They keep their UID, and kubelet applies the snapshot's resources."""
    live = forecast_input.live
    if live is None:
        return
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            changes_by_pod = [list(_resource_changes(forecast_input.snapshot, live, name)) for name in group.kept]
            if resized := list(filter(None, changes_by_pod)):
                changes = sorted({*changes for changes in resized})
                what = f"will have the resize of {pluralize(len(resized), 'pod')} reverted: {join_names(changes)}"
                yield Harm(EffectReason.RESIZE_REVERTED, str(workload), what)


def _resource_changes(snapshot: OutlineStore, live: OutlineStore, name: str) -> Iterator[str]:
    if live.has_same_value(snapshot, "Pod", name):
        return
    stored_pod = snapshot.get("Pod", name, "PodResources")
    live_pod = live.get("Pod", name, "PodResources")
    if not (stored_pod and live_pod) or stored_pod.metadata.uid != live_pod.metadata.uid:
        return
    stored = _quantities(stored_pod.spec)
    current = _quantities(live_pod.spec)
    for subject in stored.keys() | current.keys():
        if stored.get(subject) != current.get(subject):
            yield f"{subject} from {current.get(subject, 'none')} to {stored.get(subject, 'none')}"


def _quantities(spec: Outline) -> dict[str, str]:
    by_owner = {container.name: container.resources for container in (*spec.initContainers, *spec.containers)}
    by_owner["the pod"] = spec.resources
    quantities: dict[str, str] = {}
    for owner, resources in by_owner.items():
        quantities |= {f"{owner}'s {entry.key} limit": entry.value.string for entry in resources.limits}
        quantities |= {f"{owner}'s {entry.key} request": entry.value.string for entry in resources.requests}
    return quantities
