"""Parse what hosts and snapshots report about a cluster that kubeadm manages, and about its new machines."""

import json
import re
from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.flags import MAX_FLAGS, FlagPairs, extract_flags
from orchestrator.core.hosts.join.kubeadm import KubeadmCluster, KubeadmMachine
from orchestrator.core.hosts.join.node_marks import NodeMarks, Taint
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.hosts.network import is_address, parse_names
from orchestrator.core.hosts.parse_host import parse_disk
from orchestrator.distros.host_yaml import read_documents
from orchestrator.distros.pod import ManifestError
from orchestrator.distros.static_pods import read_static_pod
from orchestrator.etcd.versions import kubernetes_minor, printed_version
from orchestrator.kubernetes.bindings import Grant
from orchestrator.reasons import InvalidValueError

_PRESENCE_CHECKS = ("FileAvailable-", "DirAvailable-")
"""kubeadm's checks for existing files. Ours replace them, because the shared certificates may exist."""


def read_cluster(facts: Mapping[str, str], api_port: int) -> KubeadmCluster:
    """Parse kubeadm's configuration. Raises ValueError if it is not valid."""
    document = next(read_documents(facts.get("configuration", "")), None)
    minor = kubernetes_minor(str(lookup(document, "kubernetesVersion")))
    endpoint = str(lookup(document, "controlPlaneEndpoint") or "")
    if not minor or not re.fullmatch(r"[\w.:\[\]-]*", endpoint):
        raise InvalidValueError("its kubernetesVersion or controlPlaneEndpoint is not valid")
    if endpoint and not re.search(r":\d+$", endpoint):
        endpoint += f":{api_port}"
    services = str(lookup(document, "networking", "serviceSubnet") or "")
    defaults = KubeadmCluster(minor, endpoint)
    return KubeadmCluster(
        minor,
        endpoint,
        pki=str(lookup(document, "certificatesDir") or defaults.pki).rstrip("/"),
        data=str(lookup(document, "etcd", "local", "dataDir") or defaults.data).rstrip("/"),
        services=services if re.fullmatch(r"[\w.:/,]*", services) else "",
        rendered=_rendered_pods(facts),
        render_error=facts.get("render_error", "").strip()[:200],
        allows_swap="false" in facts.get("fail_swap_on", ""),
        learner_gate=lookup(document, "featureGates", "EtcdLearnerMode"),
        nodes=_node_names(facts.get("nodes", "")),
        master_nodes=_master_nodes(facts.get("master_nodes", "")),
        answering=frozenset(facts.get("answering", "").split()),
        topology_keys=frozenset(facts.get("topology_keys", "").split()),
        grants=_grants(facts.get("grants", "")),
    )


def read_routes(facts: Mapping[str, str]) -> dict[str, str]:
    sources = parse_names(facts.get("routes", ""))
    return {target: addresses[0] for target, addresses in sources.items() if is_address(addresses[0])}


def read_machine(facts: Mapping[str, str]) -> KubeadmMachine:
    errors = re.findall(r"\[ERROR ([\w.-]+)\]: (.*)", facts.get("preflight", ""))
    return KubeadmMachine(
        minors={name: minor for name in ("kubeadm", "kubelet") if (minor := kubernetes_minor(facts.get(name, "")))},
        kubeadm_version=printed_version(facts.get("kubeadm", "")),
        objections={name: text for name, text in errors if not name.startswith(_PRESENCE_CHECKS)},
        was_checked="Running pre-flight checks" in facts.get("preflight", ""),
        has_kubectl=bool(facts.get("kubectl", "").strip()),
        interfaces=frozenset(facts.get("interfaces", "").split()),
        has_swap=bool(facts.get("swaps", "").strip()),
        kubelet_flags=_extra_flags(facts.get("kubelet_extra_args", "")),
        data_disk=parse_disk(facts.get("data_disk", "")),
        endpoint_addresses=frozenset(re.findall(r"(?m)^\S+", facts.get("endpoint_addresses", ""))),
        reaches_endpoint="reaches_endpoint" in facts,
        paths={path: digest for digest, path in re.findall(r"(?m)^(\w+)  (.+)", facts.get("paths", ""))},
    )


def lookup(document: Any, *keys: str) -> Any:
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document


def _rendered_pods(facts: Mapping[str, str]) -> tuple[StaticPod, ...]:
    try:
        return tuple(read_static_pod(name, text) for name, text in facts.items() if name.startswith("rendered_"))
    except ManifestError:
        return ()


def _extra_flags(assignments: str) -> FlagPairs:
    value = assignments.rpartition("KUBELET_EXTRA_ARGS=")[2]
    return extract_flags(re.sub("[\"']", "", value).split()[:MAX_FLAGS])


def _master_nodes(text: str) -> dict[str, NodeMarks]:
    """Parse lines with a Node's name, labels and taints. Raises ValueError."""
    nodes = {}
    for name, labels, taints in re.findall(r"(?m)^(\S+)\t([^\t\n]+)\t?(.*)", text):
        try:
            pairs = {key: str(value) for key, value in json.loads(labels).items()}
            nodes[name] = NodeMarks(pairs, tuple(map(read_taint, json.loads(taints or "[]"))))
        except (AttributeError, TypeError, RecursionError) as error:
            raise InvalidValueError("a Node's labels or taints are not valid") from error
    return nodes


def _grants(text: str) -> frozenset[Grant]:
    """Parse lines with a role and its subjects."""
    grants = set()
    for line in text.splitlines():
        role, *subjects = line.split("\t")
        for subject in subjects:
            kind, _, name = subject.partition(" ")
            grants.add(Grant(role, kind, name))
    return frozenset(grants)


def read_taint(entry: Mapping[str, object]) -> Taint:
    return Taint(*(str(entry.get(key, "")) for key in Taint._fields))


def _node_names(text: str) -> frozenset[str]:
    return frozenset(name.removeprefix("node/") for name in text.split())
