"""Find the Nodes on which a restart of kubelet harms no pod.

    a pod on the Node                             a new kubelet                     versions          upstream issue
    is a Service's endpoint, and has a probe      reports it as unready for a time  before 1.35.4     100277
    has a sidecar with a startup probe            never restarts its containers     1.35.0 to 1.35.3  136910
    no longer selects the Node                    kills it                          all               99708

From 1.35 on, kubelet keeps a pod's readiness, unless the gate `ChangeContainerStatusOnKubeletRestart` is on. An unknown
version may be any version. The issues are those of kubernetes/kubernetes. The host itself tests for disk pressure.
"""

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.text import join_names
from orchestrator.etcd.versions import split_version
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import Outline, as_document, as_mapping
from orchestrator.kubernetes.parked_pods import has_ended
from orchestrator.kubernetes.selectors import selects

_FIRST_WITH_SIDECAR_BUG = (1, 35, 0)
_FIRST_HARMLESS = (1, 35, 4)


def kubelets_by_node(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> dict[str, Kubelet]:
    return {host.node: facts_by_host[host.name].kubelet for host in inventory.workers if host.name in facts_by_host}


def restartable_nodes(snapshot: OutlineStore, kubelets: Mapping[str, Kubelet]) -> frozenset[str]:
    """Return the Nodes that have no such pod. An unreadable pod could be on any Node."""
    labels_by_node = {}
    for name in kubelets:
        if (node := snapshot.get("Node", name, "NodeMarks")) is not None:
            labels_by_node[name] = as_mapping(node.metadata.labels)
    endpoints = _endpoint_pods(snapshot)
    for name, pod in snapshot.items("Pod"):
        node_name = pod.spec.nodeName
        if node_name not in labels_by_node or has_ended(pod):
            continue
        probed = snapshot.get("Pod", name, "PodProbes")
        is_endpoint = endpoints is None or name in endpoints
        if probed is None or _is_harmed(probed.spec, labels_by_node[node_name], kubelets[node_name], is_endpoint):
            del labels_by_node[node_name]
    return frozenset() if snapshot.unreadable.get("Pod") else frozenset(labels_by_node)


def check_sidecars(
    snapshot: OutlineStore, inventory: Inventory, facts_by_host: Mapping[str, HostFacts]
) -> Iterator[Finding]:
    """Warn if the workers phase restarts a kubelet with the sidecars' bug beside running pods."""
    if inventory.policies.workers.restart is not Restart.SERVICES:
        return
    nodes = {node for node, kubelet in kubelets_by_node(inventory, facts_by_host).items() if _has_sidecar_bug(kubelet)}
    if not nodes:
        return
    names = []
    for name, pod in snapshot.items("Pod"):
        if pod.spec.nodeName in nodes and not has_ended(pod):
            probed = snapshot.get("Pod", name, "PodProbes")
            if probed is not None and _has_probed_sidecar(probed.spec):
                names.append(name)
    if names:
        what = (
            f"after its restart, kubelet 1.35.0 to 1.35.3 will not restart a crashed container of {join_names(names)}"
        )
        yield warn(Check.KUBELET_RESTART, "", what, "recreate these pods after the run")


def _endpoint_pods(snapshot: OutlineStore) -> set[str] | None:
    """Return None if they are unknown. An unready endpoint counts, because it may have become ready since."""
    if snapshot.unreadable.get("EndpointSlice") or not snapshot.names("EndpointSlice"):  # none before Kubernetes 1.18
        return None
    pods: set[str] = set()
    for name, endpoint_slice in snapshot.items("EndpointSlice"):
        namespace = name.partition("/")[0]
        pods.update(f"{namespace}/{endpoint.targetRef.name}" for endpoint in endpoint_slice.endpoints)
    return pods


def _is_harmed(spec: Outline, labels: Mapping[str, str], kubelet: Kubelet, is_endpoint: bool) -> bool:
    if is_endpoint and _is_probed(spec) and not _keeps_readiness(kubelet):
        return True
    may_have_bug = _has_sidecar_bug(kubelet) or split_version(kubelet.version) is None
    if may_have_bug and _has_probed_sidecar(spec):
        return True
    return not _selects_node(spec, labels)


def _keeps_readiness(kubelet: Kubelet) -> bool:
    version = split_version(kubelet.version)
    if version is None or not kubelet.is_current:
        return False
    return version >= _FIRST_HARMLESS and not kubelet.may_reset_status


def _has_sidecar_bug(kubelet: Kubelet) -> bool:
    version = split_version(kubelet.version)
    return version is not None and _FIRST_WITH_SIDECAR_BUG <= version < _FIRST_HARMLESS


def _is_probed(spec: Outline) -> bool:
    containers = (*spec.containers, *spec.initContainers)
    return any(container.HasField("readinessProbe") or container.HasField("startupProbe") for container in containers)


def _has_probed_sidecar(spec: Outline) -> bool:
    """Look at all init containers, because only a sidecar among them can have a probe."""
    return any(container.HasField("startupProbe") for container in spec.initContainers)


def _selects_node(spec: Outline, labels: Mapping[str, str]) -> bool:
    if not as_mapping(spec.nodeSelector).items() <= labels.items():
        return False
    terms = spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution.nodeSelectorTerms
    return not terms or any(_term_matches(term, labels) for term in terms)


def _term_matches(term: Outline, labels: Mapping[str, str]) -> bool:
    """Count a comparison of numbers as a mismatch. `matchFields` has only the Node's name, which cannot change."""
    compares = any(requirement.operator in ("Gt", "Lt") for requirement in term.matchExpressions)
    return not compares and selects(as_document(term), labels)
