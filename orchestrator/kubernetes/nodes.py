"""Nodes and their leases, as the API server stores them.

The field numbers are from ``generated.proto`` in these directories below staging/src/k8s.io in kubernetes/kubernetes:
apimachinery/pkg/runtime (Unknown, TypeMeta), apimachinery/pkg/apis/meta/v1 (ObjectMeta, MicroTime), api/coordination/v1
(Lease, LeaseSpec), api/core/v1 (Node, NodeStatus, NodeCondition, NodeAddress, NodeSystemInfo).
A field's number never changes there.
"""

from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime

from orchestrator.etcd import wire
from orchestrator.etcd.live import read_value
from orchestrator.kubernetes.fields import (
    KIND,
    METADATA,
    NAME,
    PROTOBUF_PREFIX,
    SPEC,
    STATUS,
    Field,
    Message,
    ObjectError,
    get_map_keys,
    get_message,
    get_messages,
    get_number,
    get_text,
    open_envelope,
    open_object,
)

_CONTROL_PLANE = ("node-role.kubernetes.io/control-plane", "node-role.kubernetes.io/master")
"""The labels that mark a Node with an API server. The second label was used until Kubernetes 1.23."""
_CLUSTER_API = ("cluster.x-k8s.io/cluster-namespace", "cluster.x-k8s.io/cluster-name")
"""Annotations that Cluster API's Machine controller puts on a Node."""
_ANNOTATIONS, _KEY, _VALUE = Field(12, "annotations"), Field(1, "key"), Field(2, "value")
_LABELS, _HOLDER, _RENEW_TIME = Field(11, "labels"), Field(1, "holderIdentity"), Field(4, "renewTime")
_CONDITIONS, _ADDRESSES = Field(4, "conditions"), Field(5, "addresses")  # lists, whose entries have these fields:
_TYPE, _CONDITION, _ADDRESS = Field(1, "type"), Field(2, "status"), Field(2, "address")


@dataclass(frozen=True, slots=True)
class Lease:
    """A coordination.k8s.io/v1 Lease; a kubelet renews the one named after its node."""

    name: str
    holder: str
    renewed_at_utc: datetime | None  # None: never renewed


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


def read_lease(value: bytes) -> Lease:
    """Read a Lease. Raises ``ObjectError``."""
    lease = _open(value, "coordination.k8s.io/v1", "Lease")
    spec = get_message(lease, SPEC)
    return Lease(get_text(lease, METADATA, NAME), get_text(spec, _HOLDER), _read_time(spec, _RENEW_TIME))


def read_lease_expiry(value: bytes) -> float:
    """Return when a Lease expires unless it is renewed, in seconds since 1970. Raises ``ObjectError``."""
    spec = get_message(_open(value, "coordination.k8s.io/v1", "Lease"), SPEC)
    renewed = _read_time(spec, _RENEW_TIME)
    return renewed.timestamp() + get_number(spec, Field(2, "leaseDurationSeconds")) if renewed else 0


def read_node(value: bytes) -> Node:
    """Read a Node. Raises ``ObjectError``."""
    node = _open(value, "v1", "Node")
    status = get_message(node, STATUS)
    return Node(
        name=get_text(node, METADATA, NAME),
        ready=_first(status, _CONDITIONS, "Ready", _CONDITION),
        address=_first(status, _ADDRESSES, "InternalIP", _ADDRESS),
        is_control_plane=any(label in _CONTROL_PLANE for label in get_map_keys(get_message(node, METADATA), _LABELS)),
        managed_by="/".join(filter(None, (_annotation(node, key) for key in _CLUSTER_API))),
        kubelet_version=get_text(status, Field(7, "nodeInfo"), Field(7, "kubeletVersion")),
    )


def read_heartbeat(value: bytes) -> datetime | None:
    """Return when kubelet last reported a Node's Ready condition, by the node's own clock. Raises ``ObjectError``."""
    for condition in get_messages(get_message(_open(value, "v1", "Node"), STATUS), _CONDITIONS):
        if get_text(condition, _TYPE) == "Ready":
            return _read_time(condition, Field(3, "lastHeartbeatTime"))
    return None


def _annotation(message: Message, key: str) -> str:
    metadata = get_message(message, METADATA)
    if isinstance(metadata, dict):
        return get_text(metadata, _ANNOTATIONS, Field(0, key))
    return next(
        (get_text(entry, _VALUE) for entry in get_messages(metadata, _ANNOTATIONS) if get_text(entry, _KEY) == key), ""
    )


def _open(value: bytes, api_version: str, kind: str) -> Message:
    """Return the object's top-level message. Raises ``ObjectError`` if the object is of another kind."""
    message: Message
    if value.startswith(PROTOBUF_PREFIX):
        wanted = f"{api_version} {kind}"
        got, message = open_envelope(value)
    else:
        message = open_object(value)
        wanted, got = kind, get_text(message, KIND) or "another value"
    if got != wanted:
        raise ObjectError(f"expected {wanted}, got {got}")
    return message


def _first(status: Message, repeated: Field, kind: str, value: Field) -> str:
    """Return the value of the first condition or address of that type; empty if there is none."""
    return next((get_text(item, value) for item in get_messages(status, repeated) if get_text(item, _TYPE) == kind), "")


def read_creation_time(value: bytes) -> datetime | None:
    """Return when an object of any kind was created. Raises ``ObjectError``."""
    return _read_time(get_message(open_object(value), METADATA), Field(8, "creationTimestamp"))


def _read_time(message: Message, field: Field) -> datetime | None:
    if isinstance(message, memoryview):
        return _micro_time(get_message(message, field))
    return _timestamp(get_text(message, field))


def _micro_time(message: Message) -> datetime | None:
    """Read a MicroTime, whose fields are seconds since 1970 (1) and nanoseconds (2). Raises ``ObjectError``."""
    if not message or not isinstance(message, memoryview):
        return None
    try:
        return wire.timestamp(message)
    except wire.WireError as error:
        raise ObjectError(f"the object is damaged: {error}") from error
    except OverflowError as error:
        raise ObjectError(f"the time {wire.integer(message, 1)} s after 1970 is out of range") from error


def _timestamp(text: str) -> datetime | None:
    """Parse a JSON timestamp, or return None if it is empty. Raises ``ObjectError`` if invalid or without a zone."""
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
    """Receives a snapshot's live keys, and collects the readable Nodes in the attribute ``nodes``."""

    def __init__(self) -> None:
        self.nodes: list[Node] = []

    def add(self, user_key: bytes, pair: memoryview, _mod_revision: int) -> None:
        """Collect the Node in ``pair``, an encoded KeyValue message of etcd. Any other object is ignored."""
        if b"/minions/" in user_key:
            with suppress(ObjectError):  # a custom resource named `minions`, or an encrypted Node
                self.nodes.append(read_node(read_value(pair)))
