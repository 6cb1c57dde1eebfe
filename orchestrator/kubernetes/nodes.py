"""Nodes and their leases, as the API server stores them.

Source, each a ``generated.proto`` below staging/src/k8s.io in kubernetes/kubernetes: apimachinery/pkg/runtime
(Unknown, TypeMeta), apimachinery/pkg/apis/meta/v1 (ObjectMeta, MicroTime), api/coordination/v1 (Lease, LeaseSpec),
api/core/v1 (Node, NodeStatus, NodeCondition, NodeAddress). A field's number never changes there.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from orchestrator.etcd import wire
from orchestrator.etcd.live import value_of
from orchestrator.kubernetes.fields import (
    KIND,
    METADATA,
    NAME,
    PREFIX,
    SPEC,
    STATUS,
    Field,
    ObjectError,
    Part,
    names,
    open_envelope,
    open_object,
    part,
    parts,
    text,
)

NODES = "/registry/minions/"  # + node name
NODE_LEASES = "/registry/leases/kube-node-lease/"  # + node name

_CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
"""Labels of Nodes with an API server; the second one until Kubernetes 1.23."""
_CLUSTER_API = ("cluster.x-k8s.io/cluster-namespace", "cluster.x-k8s.io/cluster-name")
"""Annotations that Cluster API's Machine controller puts on a Node."""
_ANNOTATIONS, _KEY, _VALUE = Field(12, "annotations"), Field(1, "key"), Field(2, "value")
_LABELS, _HOLDER, _RENEW_TIME = Field(11, "labels"), Field(1, "holderIdentity"), Field(4, "renewTime")
_CONDITIONS, _ADDRESSES = Field(4, "conditions"), Field(5, "addresses")  # each has a type and a value
_TYPE, _CONDITION, _ADDRESS = Field(1, "type"), Field(2, "status"), Field(2, "address")


@dataclass(frozen=True, slots=True)
class Lease:
    """A coordination.k8s.io/v1 Lease; a kubelet renews the one named after its node."""

    name: str
    holder: str
    renewed_at_utc: datetime | None  # None: never renewed


@dataclass(frozen=True, slots=True)
class Node:
    """A v1 Node; ``ready`` is its Ready condition: "True", "False", "Unknown", or "" if it has none.

    ``address`` is its first internal address, empty if it has none. ``managed_by`` is `NAMESPACE/NAME` of the Cluster
    API cluster that owns it.
    """

    name: str
    ready: str
    address: str = ""
    is_control_plane: bool = False
    managed_by: str = ""


def read_lease(value: bytes) -> Lease:
    """Read a Lease. Raises ``ObjectError``."""
    lease = _open(value, "coordination.k8s.io/v1", "Lease")
    spec = part(lease, SPEC)
    if isinstance(spec, memoryview):
        renewed_at = _micro_time(part(spec, _RENEW_TIME))
    else:
        renewed_at = _timestamp(text(spec, _RENEW_TIME))
    return Lease(text(lease, METADATA, NAME), text(spec, _HOLDER), renewed_at)


def read_node(value: bytes) -> Node:
    """Read a Node. Raises ``ObjectError``."""
    node = _open(value, "v1", "Node")
    status = part(node, STATUS)
    return Node(
        name=text(node, METADATA, NAME),
        ready=_first(status, _CONDITIONS, "Ready", _CONDITION),
        address=_first(status, _ADDRESSES, "InternalIP", _ADDRESS),
        is_control_plane=any(label in _CONTROL_PLANE for label in names(part(node, METADATA), _LABELS)),
        managed_by="/".join(filter(None, (_annotation(node, key) for key in _CLUSTER_API))),
    )


def _annotation(message: Part, key: str) -> str:
    metadata = part(message, METADATA)
    if isinstance(metadata, dict):
        return text(metadata, _ANNOTATIONS, Field(0, key))
    return next((text(entry, _VALUE) for entry in parts(metadata, _ANNOTATIONS) if text(entry, _KEY) == key), "")


def _open(value: bytes, api_version: str, kind: str) -> Part:
    """Return the object's top-level message. Raises ``ObjectError`` if the object is of another kind."""
    message: Part
    if value.startswith(PREFIX):
        wanted = f"{api_version} {kind}"
        got, message = open_envelope(value)
    else:
        message = open_object(value)
        wanted, got = kind, text(message, KIND) or "another value"
    if got != wanted:
        raise ObjectError(f"expected {wanted}, got {got}")
    return message


def _first(status: Part, repeated: Field, kind: str, value: Field) -> str:
    """Return the value of the first condition or address of that type; empty if there is none."""
    return next((text(item, value) for item in parts(status, repeated) if text(item, _TYPE) == kind), "")


def _micro_time(message: Part) -> datetime | None:
    """Read a MicroTime: seconds = 1 since 1970, nanos = 2; it keeps microseconds only. Raises ``ObjectError``."""
    if not message or not isinstance(message, memoryview):
        return None
    try:
        return wire.timestamp(message)
    except wire.WireError as error:
        raise ObjectError(f"the object is damaged: {error}") from error
    except OverflowError as error:
        raise ObjectError(f"the time {wire.integer(message, 1)} s after 1970 is out of range") from error


def _timestamp(text: str) -> datetime | None:
    """Read a time in JSON; none if it is empty. Raises ``ObjectError``, also without a time zone."""
    if not text:
        return None
    try:
        moment = datetime.fromisoformat(text)
        moment_utc = moment.astimezone(UTC)
    except (ValueError, OverflowError) as error:
        raise ObjectError(f"lease renewTime {text!r} is not a timestamp") from error
    if moment.tzinfo is None:
        raise ObjectError(f"lease renewTime {text!r} has no time zone")
    return moment_utc


class NodesReader:
    """Collects the readable Nodes among a snapshot's live keys in ``nodes``."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        """Keep the object if it is a Node."""
        if b"/minions/" in user_key:
            with suppress(ObjectError):  # a custom resource of that name, or an encrypted one
                self.nodes.append(read_node(value_of(pair)))
