"""Read PVs and PVCs. etcd holds only the storage driver's id of a volume, not its data.

Source: kubernetes/kubernetes staging/src/k8s.io/api/core/v1/generated.proto (PersistentVolumeSpec,
PersistentVolumeSource and its sources, PersistentVolumeClaimSpec, ObjectReference).
"""

from orchestrator.frozen import Frozen
from orchestrator.kubernetes.fields import (
    METADATA,
    NAME,
    SPEC,
    Field,
    Message,
    get_message,
    get_number,
    get_text,
    get_texts,
    open_object,
)

_NAMESPACE = Field(3, "namespace")  # a field of ObjectMeta
_SOURCE, _CLAIM_REF, _CLASS = Field(2, ""), Field(4, "claimRef"), Field(6, "storageClassName")
_REF_NAMESPACE, _REF_NAME = Field(2, "namespace"), Field(3, "name")
_VOLUME_NAME, _CLAIMED_CLASS = Field(3, "volumeName"), Field(5, "storageClassName")
_CSI, _CSI_DRIVER, _CSI_HANDLE = Field(22, "csi"), Field(1, "driver"), Field(2, "volumeHandle")
_ISCSI, _ISCSI_LUN = Field(7, "iscsi"), Field(3, "lun")
_FC, _FC_TARGETS, _FC_LUN, _FC_IDS = Field(10, "fc"), Field(1, "targetWWNs"), Field(2, "lun"), Field(5, "wwids")

_IN_TREE: tuple[tuple[Field, tuple[Field, ...]], ...] = (
    (Field(1, "gcePersistentDisk"), (Field(1, "pdName"),)),
    (Field(2, "awsElasticBlockStore"), (Field(1, "volumeID"),)),
    (Field(3, "hostPath"), (Field(1, "path"),)),
    (Field(4, "glusterfs"), (Field(1, "endpoints"), Field(2, "path"))),
    (Field(5, "nfs"), (Field(1, "server"), Field(2, "path"))),
    (Field(6, "rbd"), (Field(4, "pool"), Field(2, "image"))),
    (_ISCSI, (Field(1, "targetPortal"), Field(2, "iqn"))),
    (Field(8, "cinder"), (Field(1, "volumeID"),)),
    (Field(9, "cephfs"), (Field(2, "path"),)),
    (Field(13, "azureFile"), (Field(2, "shareName"),)),
    (Field(14, "vsphereVolume"), (Field(1, "volumePath"),)),
    (Field(16, "azureDisk"), (Field(2, "diskURI"),)),
    (Field(18, "portworxVolume"), (Field(1, "volumeID"),)),
    (Field(20, "local"), (Field(1, "path"),)),
)
"""The in-tree volume sources, each with the fields that identify a volume."""


class Volume(Frozen):
    """A PersistentVolume.

    Attributes:
        driver: The name of a CSI driver or of an in-tree source such as `nfs`; `unknown` for any other source.
        handle: The driver's id for the volume.
        claim: `NAMESPACE/NAME` of the PersistentVolumeClaim that the volume is bound to, or empty.
    """

    name: str
    storage_class: str
    driver: str
    handle: str
    claim: str


class Pvc(Frozen):
    """A PersistentVolumeClaim. ``volume`` is the name of its PersistentVolume, or empty until it is bound."""

    namespace: str
    name: str
    storage_class: str
    volume: str


def read_volume(value: bytes) -> Volume:
    """Read a PersistentVolume. Raises ``ObjectError``."""
    volume = open_object(value)
    spec = get_message(volume, SPEC)
    driver, handle = _source(get_message(spec, _SOURCE))
    pvc = get_message(spec, _CLAIM_REF)
    return Volume(
        name=get_text(volume, METADATA, NAME),
        storage_class=get_text(spec, _CLASS),
        driver=driver,
        handle=handle,
        claim=f"{get_text(pvc, _REF_NAMESPACE)}/{get_text(pvc, _REF_NAME)}" if pvc else "",
    )


def read_pvc(value: bytes) -> Pvc:
    """Read a PersistentVolumeClaim. Raises ``ObjectError``."""
    pvc = open_object(value)
    metadata = get_message(pvc, METADATA)
    spec = get_message(pvc, SPEC)
    return Pvc(
        namespace=get_text(metadata, _NAMESPACE),
        name=get_text(metadata, NAME),
        storage_class=get_text(spec, _CLAIMED_CLASS),
        volume=get_text(spec, _VOLUME_NAME),
    )


def _source(source: Message) -> tuple[str, str]:
    """Return the storage driver of a PersistentVolumeSource, and the driver's id for the volume."""
    if csi := get_message(source, _CSI):
        return get_text(csi, _CSI_DRIVER), get_text(csi, _CSI_HANDLE)
    if fc := get_message(source, _FC):
        targets = ",".join(get_texts(fc, _FC_TARGETS))
        return _FC.name, f"{targets}:{get_number(fc, _FC_LUN)}" if targets else ",".join(get_texts(fc, _FC_IDS))
    for kind, names in _IN_TREE:
        if below := get_message(source, kind):
            lun = [str(get_number(below, _ISCSI_LUN))] if kind is _ISCSI else []
            return kind.name, ":".join([*(get_text(below, name) for name in names), *lun])
    return "unknown", ""
