"""Find the Nodes on which a restart of kubelet cannot take a pod out of its Services.

A new kubelet reports a container with a readiness or startup probe as unready until that probe has passed again
(kubernetes/kubernetes issue 100277).
"""

from orchestrator.kubernetes.outline_store import OutlineStore


def nodes_without_probes(snapshot: OutlineStore) -> frozenset[str]:
    """Return the Nodes that have no pod with such a probe. An unreadable pod could be on any Node."""
    nodes = set(snapshot.names("Node"))
    for name, pod in snapshot.items("Pod"):
        if (
            pod.spec.nodeName in nodes
            and pod.status.phase not in ("Succeeded", "Failed")
            and _is_probed(snapshot, name)
        ):
            nodes.remove(pod.spec.nodeName)
    return frozenset() if snapshot.unreadable.get("Pod") else frozenset(nodes)


def _is_probed(snapshot: OutlineStore, name: str) -> bool:
    pod = snapshot.get("Pod", name, "PodProbes")
    if pod is None:
        return True
    containers = (*pod.spec.containers, *pod.spec.initContainers)
    return any(container.HasField("readinessProbe") or container.HasField("startupProbe") for container in containers)
