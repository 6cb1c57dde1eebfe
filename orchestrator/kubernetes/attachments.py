"""How Kubernetes names a CSI volume and its attachment to a Node.

Source: kubernetes/kubernetes pkg/volume/csi (getAttachmentName), and kubernetes-csi/external-attacher pkg/controller.
"""

import re
from collections.abc import Collection
from hashlib import sha256
from typing import Any, NamedTuple

ATTACHMENT = "VolumeAttachment"
NODE_ID = "csi.alpha.kubernetes.io/node-id"
"""With this annotation, the attacher can detach a disk from a Node that has no CSINode."""
LONGHORN = "driver.longhorn.io"
"""It keeps its own attachments in etcd, so a snapshot agrees with itself, and an edited record would not."""
_PLUGIN = "kubernetes.io/csi/"


class CsiDisk(NamedTuple):
    driver: str
    handle: str

    @classmethod
    def from_status_name(cls, name: str) -> CsiDisk:
        driver, _, handle = name.removeprefix(_PLUGIN).partition("^")
        return cls(driver, handle)

    @property
    def status_name(self) -> str:
        """Its name in a Node's `volumesAttached` and `volumesInUse`."""
        return f"{_PLUGIN}{self.driver}^{self.handle}"

    def attachment_name(self, node: str) -> str:
        return "csi-" + sha256(f"{self.handle}{self.driver}{node}".encode()).hexdigest()


def new_attachment(disk: CsiDisk, volume: str, node: str, node_id: str) -> dict[str, Any]:
    """Return a VolumeAttachment whose status the attacher will get from the storage. Its deletion detaches the disk."""
    metadata: dict[str, Any] = {"name": disk.attachment_name(node), "finalizers": [_finalizer(disk.driver)]}
    if node_id:
        metadata["annotations"] = {NODE_ID: node_id}
    spec = {"attacher": disk.driver, "nodeName": node, "source": {"persistentVolumeName": volume}}
    return {"apiVersion": "storage.k8s.io/v1", "kind": ATTACHMENT, "metadata": metadata, "spec": spec}


def has_attacher_finalizer(driver: str, finalizers: Collection[str]) -> bool:
    return _finalizer(driver) in finalizers


def is_renewed_uid(uid: str) -> bool:
    """Return whether a restore wrote the record. 0.10.0 gave each the finalizer, as it did those that it deleted."""
    return uid.isalnum()  # the API server's have dashes


def _finalizer(driver: str) -> str:
    return "external-attacher/" + re.sub("[^a-zA-Z0-9-]", "-", driver)
