"""Which image of a workload is reverted.

A runtime may report an image by any of its tags, or by its digest. So the names in the objects take precedence.
"""

from collections.abc import Iterator, Mapping

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.applications.pod_groups import PodGroups, Workload
from orchestrator.core.hosts.pods import HostPod
from orchestrator.kubernetes.outlines import Outline

_TEMPLATE_KINDS = ("Deployment", "StatefulSet", "DaemonSet")


def describe_images(forecast_input: ForecastInput, groups: PodGroups, workload: Workload) -> str | None:
    """Describe the first image that is reverted. Pods are compared too, in case the snapshot was taken mid-rollout."""
    live_object = forecast_input.live_object(*workload) if workload.kind in _TEMPLATE_KINDS else None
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
