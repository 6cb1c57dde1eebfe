"""Nodes, as the API server stores them."""

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass

from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import ObjectError, open_kind
from orchestrator.kubernetes.outlines import Outline, as_mapping, read_outline

_CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
"""The labels that mark a Node with an API server. The second label was used until Kubernetes 1.23."""
_CLUSTER_API = ("cluster.x-k8s.io/cluster-namespace", "cluster.x-k8s.io/cluster-name")
"""Annotations that Cluster API's Machine controller puts on a Node."""


@dataclass(frozen=True, slots=True)
class Node:
    """A v1 Node.

    Attributes:
        ready: The status of its Ready condition: "True", "False", "Unknown", or "" if it has none.
        address: Its first internal address; empty if it has none.
        managed_by: `NAMESPACE/NAME` of the Cluster API cluster that owns the Node; empty if there is none.
    """

    name: str
    ready: str
    address: str = ""
    is_control_plane: bool = False
    managed_by: str = ""
    kubelet_version: str = ""


def read_node(value: bytes) -> Node:
    """Read a Node. Raises ``ObjectError``."""
    node = _read_report(value)
    ready = _first(node.status.conditions, "Ready")
    internal = _first(node.status.addresses, "InternalIP")
    annotations = as_mapping(node.metadata.annotations)
    return Node(
        name=_text(node.metadata.name),
        ready=_text(ready.status) if ready else "",
        address=_text(internal.address) if internal else "",
        is_control_plane=any(label.key in _CONTROL_PLANE for label in node.metadata.labels),
        managed_by="/".join(_text(annotations[key]) for key in _CLUSTER_API if annotations.get(key)),
        kubelet_version=_text(node.status.nodeInfo.kubeletVersion),
    )


def read_heartbeat_s(value: bytes) -> int:
    """Return when kubelet last reported a Node's Ready condition; 0 if it never has. Raises ``ObjectError``.

    The time is in seconds since 1970, by the node's own clock.
    """
    ready = _first(_read_report(value).status.conditions, "Ready")
    return ready.lastHeartbeatTime.seconds if ready else 0


def _read_report(value: bytes) -> Outline:
    open_kind(value, "v1", "Node")  # an outline does not check the kind
    return read_outline("NodeReport", value)


def _first(items: Iterable[Outline], kind: str) -> Outline | None:
    """Return the first condition or address of that type."""
    return next((item for item in items if item.type == kind), None)


def _text(field: str | bytes) -> str:
    """Decode a string that is not UTF-8, which an outline returns as bytes."""
    return field if isinstance(field, str) else field.decode("utf-8", "replace")


class NodesReader:
    """Receives a snapshot's live keys, and collects the readable Nodes in the attribute ``nodes``."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        """Collect the Node in ``pair``, an encoded KeyValue message of etcd. Any other object is ignored."""
        if b"/minions/" in user_key:
            with suppress(ObjectError):  # a custom resource named `minions`, or an encrypted Node
                self.nodes.append(read_node(read_value(pair)))
