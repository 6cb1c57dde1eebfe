"""Find the Nodes on which a restart of kubelet cannot take a pod out of its Services.

A new kubelet reports a container with a readiness or startup probe as unready until that probe has passed again
(kubernetes/kubernetes issue 100277). It also kills a running pod that no longer selects its Node (issue 99708).
"""

from collections.abc import Mapping

from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_document, as_mapping
from orchestrator.kubernetes.selectors import selects


def restartable_nodes(snapshot: OutlineStore) -> frozenset[str]:
    """Return the Nodes that have no such pod. An unreadable pod could be on any Node."""
    labels_by_node = {}
    for name in snapshot.names("Node"):
        if (node := snapshot.get("Node", name, "NodeMarks")) is not None:
            labels_by_node[name] = as_mapping(node.metadata.labels)
    for name, pod in snapshot.items("Pod"):
        labels = labels_by_node.get(pod.spec.nodeName)
        if labels is None or pod.status.phase in ("Succeeded", "Failed"):
            continue
        probed = snapshot.get("Pod", name, "PodProbes")
        if probed is None or _is_probed(probed.spec) or not _selects_node(probed.spec, labels):
            del labels_by_node[pod.spec.nodeName]
    return frozenset() if snapshot.unreadable.get("Pod") else frozenset(labels_by_node)


def _is_probed(spec: Outline) -> bool:
    containers = (*spec.containers, *spec.initContainers)
    return any(container.HasField("readinessProbe") or container.HasField("startupProbe") for container in containers)


def _selects_node(spec: Outline, labels: Mapping[str, str]) -> bool:
    if not as_mapping(spec.nodeSelector).items() <= labels.items():
        return False
    terms = spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms
    return not terms or any(_term_matches(term, labels) for term in terms)


def _term_matches(term: Outline, labels: Mapping[str, str]) -> bool:
    """Count a comparison of numbers as a mismatch. `matchFields` has only the Node's name, which cannot change."""
    compares = any(requirement.operator in ("Gt", "Lt") for requirement in term.matchExpressions)
    return not compares and selects(as_document(term), labels)
