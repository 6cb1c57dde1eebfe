"""Collect the control plane's settings during the one pass over a snapshot."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from orchestrator.adapters.objects.kubernetes_schema import read_schema
from orchestrator.core.hosts.kubelet import StaticPod
from orchestrator.core.settings.snapshot import SnapshotSettings
from orchestrator.distros.host_yaml import write_document
from orchestrator.distros.static_pods import read_static_pod
from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.bindings import Grant, read_grants
from orchestrator.kubernetes.fields import ENCRYPTED_PREFIX, ObjectError
from orchestrator.kubernetes.mirror_pods import MIRROR_ANNOTATION, read_mirror_pod
from orchestrator.kubernetes.nodes import Node, read_node
lazy from orchestrator.app.session.cluster import Cluster
lazy from orchestrator.app.session.encryption_keys import collect_master_keys

_SYSTEM_PODS = b"/pods/kube-system/"
_NODES = b"/minions/"
_BINDINGS = b"/clusterrolebindings/"
_COMPONENT_WORDS = (b"apiserver", b"controller-manager", b"scheduler", b"etcd")
"""Some installers give every worker a static pod, such as a proxy. Those are not worth decoding."""


class SettingsReader:
    """Receives a snapshot's live keys."""

    def __init__(self) -> None:
        self._pods: dict[str, list[StaticPod]] = {}
        self._nodes: dict[str, Node] = {}
        self._grants: set[Grant] = set()
        self._encrypted: dict[bytes, memoryview] = {}

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        if _SYSTEM_PODS not in user_key and _NODES not in user_key and _BINDINGS not in user_key:
            return
        value = read_value(pair)
        if value.startswith(ENCRYPTED_PREFIX):
            self._encrypted[user_key] = pair
        else:
            self.add_value(user_key, value)

    def add_value(self, key: bytes, value: bytes) -> None:
        """Take a Node, a pod or a binding. One that cannot be read is left out, so it counts as not compared."""
        with suppress(ObjectError, ValueError):
            if _NODES in key:
                node = read_node(value)
                self._nodes[node.name] = node
            elif _BINDINGS in key:
                self._grants.update(read_grants(value))
            elif MIRROR_ANNOTATION.encode() in value and any(word in value for word in _COMPONENT_WORDS):
                self._add_pod(value)

    def _add_pod(self, value: bytes) -> None:
        if mirror := read_mirror_pod(read_schema().decode(value).value):
            pod = read_static_pod("", write_document(mirror.sent or mirror.manifest))
            if pod.component:
                self._pods.setdefault(mirror.node, []).append(replace(pod, mirror=mirror))

    @property
    def needs_keys(self) -> bool:
        """Whether any of these objects are encrypted at rest."""
        return bool(self._encrypted)

    def decrypt_with(self, decrypt: Callable[[bytes, bytes], bytes]) -> None:
        """Take the encrypted objects too. ``decrypt`` gets a value and its key, and may raise ObjectError."""
        while self._encrypted:
            key, pair = self._encrypted.popitem()
            with suppress(ObjectError):
                self.add_value(key, decrypt(read_value(pair), key))

    def result(self, etcd_version: str = "") -> SnapshotSettings:
        return SnapshotSettings(
            {node: tuple(pods) for node, pods in self._pods.items()},
            dict(self._nodes),
            etcd_version,
            grants=frozenset(self._grants),
        )


async def decrypt_settings(reader: SettingsReader, cluster: Cluster) -> None:
    """Give the reader the masters' keys, in the rare cluster that encrypts pods or Nodes at rest."""
    if reader.needs_keys:
        reader.decrypt_with((await collect_master_keys(cluster)).decrypt)
