"""A pod keeps its UID when it is resized in place. After a restore, kubelet applies the snapshot's resources."""

from collections.abc import Iterator

from orchestrator.core.applications.forecast_input import ForecastInput, Harm
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.model.applications import EffectReason
from orchestrator.core.text import join_names, pluralize
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline


def resize_harms(forecast_input: ForecastInput, groups: PodGroups) -> Iterator[Harm]:
    live = forecast_input.live
    if live is None:
        return
    for workload, group in groups.by_workload.items():
        with forecast_input.failures.examining(workload):
            changes_by_pod = [list(_changes(forecast_input.snapshot, live, name)) for name in group.kept]
            if resized := list(filter(None, changes_by_pod)):
                changes = sorted({*changes for changes in resized})
                what = f"will have the resize of {pluralize(len(resized), 'pod')} reverted: {join_names(changes)}"
                yield Harm(EffectReason.RESIZE_REVERTED, str(workload), what)


def _changes(snapshot: OutlineStore, live: OutlineStore, name: str) -> Iterator[str]:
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
