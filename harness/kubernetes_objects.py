"""Kubernetes objects as the API server stores them in etcd: ``k8s\\0`` and Protocol Buffers.

This file uses only the standard library and imports nothing of this project, so that it can be copied to other
machines. Field numbers: the ``generated.proto`` files of apimachinery (runtime, meta/v1), coordination/v1 and
core/v1.
"""

from datetime import UTC, datetime

PREFIX = b"k8s\0"
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

AMBIGUOUS_YAML = (
    *(
        "y",
        "Y",
        "n",
        "N",
        "on",
        "null",
        "~",
        "",
        "=",
        "08",
        "1e3",
        "1.e3",
        "1_0e3",
        "0o17",
        "0X1F",
        "0B1",
        "+.5",
        "-_1",
    ),
    *(".inf", "-.Inf", ".NaN", "12:30:45", "2020-1-1", "a\x85b", "a\u2028b", "a\nb\u2029c\x85", "\x1b[31m", "\ufeffa"),
)
"""Strings that some YAML parsers misread unless they are quoted."""


def lease_bytes(
    name: str, holder: str, renew_time: datetime, namespace: str = "kube-node-lease", uid: str = ""
) -> bytes:
    """Return a coordination.k8s.io/v1 Lease of 40 s, acquired and renewed at the timezone-aware ``renew_time``."""
    time = _micro_time(renew_time)
    spec = _text(1, holder) + _number(2, 40) + _message(3, time) + _message(4, time)
    return _stored("coordination.k8s.io/v1", "Lease", _metadata(name, namespace, uid) + _message(2, spec))


def node_bytes(
    name: str, ready: bool, heartbeat: datetime, uid: str = "", address: str = "", labels: tuple[str, ...] = ()
) -> bytes:
    """Return a v1 Node with two conditions, one of which is Ready."""
    pressure = _condition("MemoryPressure", "False", heartbeat)
    readiness = _condition("Ready", "True" if ready else "False", heartbeat)
    addresses = _message(5, _text(1, "Hostname") + _text(2, name)) + _message(
        5, _text(1, "InternalIP") + _text(2, address)
    )
    status = _message(4, pressure) + _message(4, readiness) + (addresses if address else b"")
    return _stored("v1", "Node", _metadata(name, "", uid, labels) + _message(2, b"") + _message(3, status))


def object_bytes(api_version: str, kind: str, namespace: str, name: str, uid: str) -> bytes:
    """Return an object of any kind, with only its metadata."""
    return _stored(api_version, kind, _metadata(name, namespace, uid))


def pod_bytes(component: str, node: str, tag: str, *, is_mirror: bool = True, seen: str = "") -> bytes:
    metadata = _text(1, f"{component}-{node}") + _text(3, "kube-system")
    if is_mirror:
        metadata += _message(12, _text(1, "kubernetes.io/config.mirror") + _text(2, "1"))
    if seen:
        metadata += _message(12, _text(1, "kubernetes.io/config.seen") + _text(2, seen))
    container = _text(1, component) + _text(2, f"{component}:{tag}") + _text(3, component)
    spec = _message(2, container) + _text(10, node) + _text(19, "default-scheduler")
    return _stored("v1", "Pod", _message(1, metadata) + _message(2, spec))


def configmap_bytes(namespace: str, name: str, uid: str, data: dict[str, str]) -> bytes:
    entries = b"".join(_message(2, _text(1, key) + _text(2, value)) for key, value in data.items())
    return _stored("v1", "ConfigMap", _metadata(name, namespace, uid) + entries)


def volume_bytes(name: str, driver: str, handle: str, pvc: tuple[str, str], storage_class: str = "fast") -> bytes:
    """Return a v1 PersistentVolume of a CSI driver, bound to the claim (namespace, name)."""
    source = _message(22, _text(1, driver) + _text(2, handle))
    reference = _text(1, "PersistentVolumeClaim") + _text(2, pvc[0]) + _text(3, pvc[1])
    capacity = _message(1, _text(1, "storage") + _message(2, _text(1, "10Gi")))
    spec = capacity + _message(2, source) + _text(3, "ReadWriteOnce") + _message(4, reference) + _text(6, storage_class)
    return _stored("v1", "PersistentVolume", _metadata(name, "", "") + _message(2, spec))


def disk_bytes(name: str, disk: str) -> bytes:
    """Return a v1 PersistentVolume on an in-tree GCE disk, without a claim or a storage class."""
    source = _message(1, _text(1, disk) + _text(2, "ext4"))
    return _stored("v1", "PersistentVolume", _metadata(name, "", "") + _message(2, _message(2, source)))


def attachment_bytes(name: str, driver: str, volume: str, node: str) -> bytes:
    spec = _text(1, driver) + _message(2, _text(1, volume)) + _text(3, node)
    status = _number(1, 1) + _message(2, _text(1, "LUN") + _text(2, "0"))
    raw = _metadata(name, "", "") + _message(2, spec) + _message(3, status)
    return _stored("storage.k8s.io/v1", "VolumeAttachment", raw)


def pvc_bytes(namespace: str, name: str, volume: str, storage_class: str = "fast") -> bytes:
    """Return a v1 PersistentVolumeClaim, bound to the volume."""
    spec = _text(1, "ReadWriteOnce") + _text(3, volume) + _text(5, storage_class)
    return _stored("v1", "PersistentVolumeClaim", _metadata(name, namespace, "") + _message(2, spec))


def definition_bytes(name: str, *stored_versions: str) -> bytes:
    """Return a CustomResourceDefinition."""
    status = _message(2, _text(1, name)) + b"".join(_text(3, version) for version in stored_versions)
    raw = _metadata(name, "", "") + _message(2, _text(1, "example.com")) + _message(3, status)
    return _stored("apiextensions.k8s.io/v1beta1", "CustomResourceDefinition", raw)


def webhooks_bytes(kind: str, name: str, policies: dict[str, str]) -> bytes:
    """Return a Mutating- or ValidatingWebhookConfiguration; ``policies`` maps each webhook to its failure policy."""
    hooks = (_message(2, _text(1, hook) + _message(2, b"") + _text(4, policy)) for hook, policy in policies.items())
    return _stored("admissionregistration.k8s.io/v1", kind, _metadata(name, "", "") + b"".join(hooks))


def pair_of(key: bytes, value: bytes, revision: int) -> memoryview:
    """Return an mvccpb.KeyValue as etcd writes it, without its lease."""
    numbers = b"".join(_number(number, revision) for number in (2, 3, 4))
    return memoryview(_message(1, key) + numbers + (_message(5, value) if value else b""))


def _stored(api_version: str, kind: str, raw: bytes) -> bytes:
    """runtime.Unknown: typeMeta = 1, raw = 2, contentEncoding = 3, contentType = 4."""
    type_meta = _text(1, api_version) + _text(2, kind)
    return PREFIX + _message(1, type_meta) + _message(2, raw) + _message(3, b"") + _message(4, b"")


def _metadata(name: str, namespace: str, uid: str, labels: tuple[str, ...] = ()) -> bytes:
    """Field 1 of every object. ObjectMeta: name = 1, namespace = 3, uid = 5, labels = 11, here without values."""
    named = b"".join(_message(11, _text(1, label) + _text(2, "")) for label in labels)
    return _message(1, _text(1, name) + _text(3, namespace) + _text(5, uid) + named)


def _condition(kind: str, status: str, heartbeat: datetime) -> bytes:
    """NodeCondition: type = 1, status = 2, lastHeartbeatTime = 3, lastTransitionTime = 4."""
    time = _number(1, int(heartbeat.timestamp()))
    return _text(1, kind) + _text(2, status) + _message(3, time) + _message(4, time)


def _micro_time(moment: datetime) -> bytes:
    """MicroTime: seconds = 1, nanos = 2."""
    since = moment - _EPOCH
    return _number(1, since.days * 86400 + since.seconds) + _number(2, since.microseconds * 1000)


def _text(number: int, value: str) -> bytes:
    return _message(number, value.encode())


def _message(number: int, value: bytes) -> bytes:
    return _varint(number << 3 | 2) + _varint(len(value)) + value


def _number(number: int, value: int) -> bytes:
    return _varint(number << 3) + _varint(value % (1 << 64))


def _varint(value: int) -> bytes:
    out = bytearray()
    while value > 0x7F:
        out.append(value & 0x7F | 0x80)
        value >>= 7
    return bytes([*out, value])


def newer_bytes(kind: str, namespace: str, name: str, text: str) -> bytes:
    """Return a v1 object with the text in field 77, which no Kubernetes version defines yet."""
    return _stored("v1", kind, _metadata(name, namespace, "") + _text(77, text))
