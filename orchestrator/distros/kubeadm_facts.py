"""Parse the output of `observe/kubeadm_cluster.sh` and `observe/kubeadm_machine.sh`."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

from orchestrator.core.hosts.replacement import KubeadmCluster, KubeadmMachine
from orchestrator.distros.host_yaml import read_documents
from orchestrator.reasons import InvalidValueError

_PRESENCE_CHECKS = ("FileAvailable-", "DirAvailable-")
"""kubeadm's checks for existing files. Ours replace them, because the shared certificates may exist."""


def read_cluster(facts: Mapping[str, str], api_port: int) -> KubeadmCluster:
    """Parse kubeadm's configuration. Raises ValueError if it is not valid."""
    document = next(read_documents(facts.get("configuration", "")), None)
    minor = _minor(str(_lookup(document, "kubernetesVersion")))
    endpoint = str(_lookup(document, "controlPlaneEndpoint") or "")
    if not minor or not re.fullmatch(r"[\w.:\[\]-]*", endpoint):
        raise InvalidValueError("its kubernetesVersion or controlPlaneEndpoint is not valid")
    if endpoint and not re.search(r":\d+$", endpoint):
        endpoint += f":{api_port}"
    defaults = KubeadmCluster(minor, endpoint)
    return KubeadmCluster(
        minor,
        endpoint,
        pki=str(_lookup(document, "certificatesDir") or defaults.pki).rstrip("/"),
        data=str(_lookup(document, "etcd", "local", "dataDir") or defaults.data).rstrip("/"),
        api_flags=_flag_names(_lookup(document, "apiServer", "extraArgs")),
        learner_gate=_lookup(document, "featureGates", "EtcdLearnerMode"),
        nodes=_node_names(facts.get("nodes", "")),
        master_nodes=_node_names(facts.get("master_nodes", "")),
        answering=frozenset(facts.get("answering", "").split()),
    )


def read_machine(facts: Mapping[str, str]) -> KubeadmMachine:
    errors = re.findall(r"\[ERROR ([\w.-]+)\]: (.*)", facts.get("preflight", ""))
    return KubeadmMachine(
        minors={name: minor for name in ("kubeadm", "kubelet") if (minor := _minor(facts.get(name, "")))},
        objections={name: text for name, text in errors if not name.startswith(_PRESENCE_CHECKS)},
        endpoint_addresses=frozenset(re.findall(r"(?m)^\S+", facts.get("endpoint_addresses", ""))),
        reaches_endpoint="reaches_endpoint" in facts,
        paths={path: digest for digest, path in re.findall(r"(?m)^(\w+)  (.+)", facts.get("paths", ""))},
    )


def _lookup(document: Any, *keys: str) -> Any:
    for key in keys:
        document = document.get(key) if isinstance(document, dict) else None
    return document


def _flag_names(arguments: Any) -> frozenset[str]:
    """`extraArgs` is a list since v1beta4, and a mapping before."""
    if isinstance(arguments, list):
        return frozenset(str(_lookup(argument, "name")) for argument in arguments)
    return frozenset(arguments if isinstance(arguments, dict) else ())


def _minor(version: str) -> int:
    match = re.search(r"v1\.(\d{1,3})\.", version)
    return int(match[1]) if match else 0


def _node_names(text: str) -> frozenset[str]:
    return frozenset(name.removeprefix("node/") for name in text.split())
