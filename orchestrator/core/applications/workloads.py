"""What happens to the workloads that are meant to keep running."""

from collections import Counter
from collections.abc import Iterator, Mapping

from orchestrator.core.applications.failures import ForecastFailures
from orchestrator.core.applications.forecast_input import RECREATED, ForecastInput, Harm
from orchestrator.core.applications.images import describe_images
from orchestrator.core.applications.jobs import describe_cut
from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.model.applications import EffectReason, ReadyWorkload
from orchestrator.core.text import pluralize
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
    images = describe_images(forecast_input, groups, workload)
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
