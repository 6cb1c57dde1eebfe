"""What someone has declared in a stored object of any kind, without what changes by itself."""

from orchestrator.etcd import wire
from orchestrator.kubernetes.fields import METADATA, PROTOBUF_PREFIX, STATUS, ObjectError, open_envelope, read_document
from orchestrator.kubernetes.outlines import as_mapping, read_outline

WITHOUT_STATUS = frozenset(
    {
        "ClusterRole",
        "ClusterRoleBinding",
        "ConfigMap",
        "CSIStorageCapacity",
        "PriorityClass",
        "ResourceClass",
        "Role",
        "RoleBinding",
        "RuntimeClass",
        "Secret",
        "ServiceAccount",
        "StorageClass",
        "VolumeAttributesClass",
    }
)
"""In protobuf, these kinds use the number of the status for something else."""
_STATUS_ANNOTATIONS = (
    "autoscaling.alpha.kubernetes.io/conditions",
    "autoscaling.alpha.kubernetes.io/current-metrics",
    "control-plane.alpha.kubernetes.io/leader",
)


def declared_state(value: bytes) -> object:
    """Return something that is equal for two plain values if they declare the same. Raises ObjectError."""
    metadata = read_outline("Authorship", value).metadata
    annotations = as_mapping(metadata.annotations)
    for name in _STATUS_ANNOTATIONS:
        annotations.pop(name, None)
    return as_mapping(metadata.labels), annotations, metadata.deletionTimestamp.seconds, _body(value)


def _body(value: bytes) -> object:
    if not value.startswith(PROTOBUF_PREFIX):
        document = read_document(value)
        return {name: part for name, part in document.items() if name not in ("apiVersion", "metadata", "status")}
    type_name, message = open_envelope(value)
    ignored = {METADATA.number}
    if type_name.rpartition(" ")[2] not in WITHOUT_STATUS:
        ignored.add(STATUS.number)
    try:
        return [(number, part) for number, part in wire.fields(message) if number not in ignored]
    except wire.WireError as error:
        raise ObjectError(f"the object is damaged: {error}") from error
