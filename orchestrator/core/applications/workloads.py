"""What happens to the workloads that are meant to keep running."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping

from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.applications.situation import Harm, Situation
from orchestrator.core.model.applications import EffectKind, ReadyWorkload
from orchestrator.core.text import pluralize
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, is_terminating, qualified_kind, short_kind, true_conditions

SERVING_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
Readiness = Mapping[tuple[str, str], ReadyWorkload]
"""Ready workloads by kind and `NAMESPACE/NAME`."""
_REMOVED = "stops and is removed: the snapshot does not have it"


def ready_workloads(store: OutlineStore, known: Readiness | None = None) -> Readiness:
    """Return the workloads that have ready pods and are meant to keep them. The ``known`` ones are not decoded."""
    terminating = {name for name, namespace in store.items("Namespace") if is_terminating(namespace)}
    known = known or {}
    ready = {}
    for kind in SERVING_KINDS:
        for name in store.names(kind):
            workload = known.get((kind, name)) or _read_ready(store, kind, name)
            if workload and workload.namespace not in terminating:
                ready[kind, name] = workload
    return ready


def other_ready_workloads(snapshot: OutlineStore, groups: PodGroups) -> Iterator[ReadyWorkload]:
    """Count the ready pods of other controllers, such as a database's, whose own status cannot be read."""
    counts: Counter[tuple[str, str, str]] = Counter()
    for workload, group in groups.by_workload.items():
        if workload.kind in (*SERVING_KINDS, "Job", "Pod"):
            continue
        for name in group.stored:
            pod = snapshot.get("Pod", name)
            if pod and _is_serving(pod):
                owner = next(owner for owner in pod.metadata.ownerReferences if owner.controller)
                kind = short_kind(qualified_kind(owner.kind, owner.apiVersion))
                counts[kind, name.partition("/")[0], owner.name] += 1
    for (kind, namespace, name), replicas in counts.items():
        yield ReadyWorkload(kind=kind, namespace=namespace, name=name, replicas=replicas)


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


def workload_harms(situation: Situation, groups: PodGroups) -> Iterator[Harm]:
    workloads = {workload for workload in groups.by_workload if workload.kind != "Job"}
    for kind in SERVING_KINDS:
        workloads.update(Workload(kind, name) for name in situation.snapshot.names(kind))
        for name in situation.created(kind):
            workloads.discard(Workload(kind, name))
            yield Harm(EffectKind.REMOVED, f"{kind} {name}", _REMOVED)
    for workload in workloads:
        group = groups.by_workload[workload]
        if workload.kind == "Pod" and workload.name not in situation.snapshot.names("Pod"):
            yield Harm(EffectKind.REMOVED, str(workload), _REMOVED)
        elif _has_changed(situation, workload, group):
            yield from _changed_workload_harms(situation, workload, group)


def _has_changed(situation: Situation, workload: Workload, group: PodGroup) -> bool:
    if group.gone or group.newer:
        return True
    return situation.live is not None and not situation.live.shares(situation.snapshot, *workload)


def _changed_workload_harms(situation: Situation, workload: Workload, group: PodGroup) -> Iterator[Harm]:
    subject = str(workload)
    names = group.stored
    pod = situation.snapshot.get("Pod", names[0]) if names else None
    if pod and pod.spec.restartPolicy in ("Never", "OnFailure"):
        if group.gone:
            yield Harm(EffectKind.RUNS_AGAIN, subject, "may run again: it had not ended in the snapshot")
        return
    images = _describe_images(situation, workload, group, pod)
    change = _describe_replicas(situation, workload, group)
    sources = _volume_sources(pod, group)
    if images and sources:
        images += ", on today's files"
    # Agents mount a host's directory for its logs or sockets, so that alone does not rank with a database.
    if workload.kind != "StatefulSet":
        sources.discard("hostPath")
    if images and sources:
        yield Harm(EffectKind.OLDER_IMAGE, subject, images)
        images = None
    if change:
        kind, what = change
        yield Harm(kind, subject, f"{what}; it {images}" if images else what)


def _describe_replicas(situation: Situation, workload: Workload, group: PodGroup) -> tuple[EffectKind, str] | None:
    staying = len(group.kept) + len(group.unknown)
    stopping = len(group.newer)
    if workload.kind in SERVING_KINDS:
        if situation.is_deleted(*workload):
            return EffectKind.RETURNS, "comes back"
        # This also counts the pods on hosts that have not answered.
        stopping = max(stopping, _ready_count(workload.kind, situation.live_object(*workload)) - staying)
    if not stopping:
        return (EffectKind.RETURNS, f"starts {pluralize(len(group.gone), 'pod')} again") if group.gone else None
    if group.kept:
        return EffectKind.SOME_REPLICAS_STOP, f"loses {pluralize(stopping, 'newer pod')}, and keeps {len(group.kept)}"
    if group.unknown:
        return EffectKind.ALL_REPLICAS_STOP, "may lose all its pods at once: only newer ones are known to run"
    if not group.gone:
        return EffectKind.ALL_REPLICAS_STOP, "stops: it has no pod in the snapshot"
    if stopping == 1:
        return EffectKind.ALL_REPLICAS_STOP, "loses its only pod, until the older one is ready"
    return EffectKind.ALL_REPLICAS_STOP, f"loses all {stopping} pods at once, until the older ones are ready"


def _volume_sources(pod: Outline | None, group: PodGroup) -> set[str]:
    """Return the types of the volumes that outlast a pod."""
    if any(newer.volumes for newer in group.newer):
        return {"persistentVolumeClaim"}
    if pod is None:
        return set()
    return {field.name for volume in pod.spec.volumes for field, _ in volume.inlined.ListFields()}


def _describe_images(situation: Situation, workload: Workload, group: PodGroup, pod: Outline | None) -> str | None:
    """Name the first image that goes back. Pods are compared too: the snapshot may be from the middle of a rollout."""
    if workload.kind in SERVING_KINDS:
        stored = situation.snapshot.get(*workload)
        today = situation.live_object(*workload)
        if stored and today:
            for new, old in _pair_images(_images(today.spec.template.spec), stored.spec.template.spec):
                if new != old:
                    return f"goes back from {new} to {old}"
    if pod is None:
        return None
    for newer in group.newer:
        for new, old in _pair_images(newer.images, pod.spec):
            if _is_other_image(new, old):
                return f"goes back from {new} to {old}"
    return None


def _pair_images(new_images: Mapping[str, str], old_spec: Outline) -> Iterator[tuple[str, str]]:
    for container, old in _images(old_spec).items():
        yield _short_name(new_images.get(container, old)), _short_name(old)


def _images(spec: Outline) -> dict[str, str]:
    return {container.name: str(container.image) for container in (*spec.containers, *spec.initContainers)}


def _short_name(image: str) -> str:
    """Leave out the registry, and add the default tag, because a runtime reports a name in full."""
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
