"""Find the workloads' sidecars, which must stop last. kubelet does not tell a host's runtime which they are."""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.applications.pod_groups import PodGroup, PodGroups, Workload
from orchestrator.core.applications.situation import Situation
from orchestrator.core.applications.workloads import SERVING_KINDS
from orchestrator.kubernetes.outlines import Outline


def find_sidecars(situation: Situation, groups: PodGroups) -> dict[str, str]:
    """Return the sidecars' names, joined with commas, by the start of their pods' `NAMESPACE/NAME`."""
    sidecars = {}
    for workload, group in groups.by_workload.items():
        containers = [container for spec in _specs(situation, workload, group) for container in spec.initContainers]
        names = [container.name for container in containers if container.restartPolicy == "Always"]
        if names:
            sidecars[workload.name] = ",".join(dict.fromkeys(names))
    return sidecars


def _specs(situation: Situation, workload: Workload, group: PodGroup) -> Iterator[Outline]:
    """Yield an older pod's spec, which has the sidecars that a webhook adds, and the template of the newer pods."""
    for name in group.stored[:1]:
        if pod := situation.snapshot.get("Pod", name):
            yield pod.spec
    if group.newer and workload.kind in SERVING_KINDS:
        controller = situation.live_object(*workload) or situation.snapshot.get(*workload)
        if controller:
            yield controller.spec.template.spec
