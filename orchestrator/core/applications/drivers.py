"""Which CSI drivers attach a disk because of its VolumeAttachment. Only their records can be wrong.

The attacher puts its finalizer on a record and on its PV before it calls `ControllerPublishVolume`. If the driver lacks
that call, as Ceph's does, the attacher neither adds the finalizer nor removes it: a record that has it stays for ever.

Source: kubernetes-csi/external-attacher pkg/controller (csi_handler.go and trivial_handler.go).
"""

from collections.abc import Sequence

from orchestrator.kubernetes.attachments import ATTACHMENT, LONGHORN, has_attacher_finalizer, is_renewed_uid
from orchestrator.kubernetes.outline_store import OutlineStore
from orchestrator.kubernetes.outlines import is_terminating

_MIGRATED_DISK_DRIVERS = (
    "ebs.csi.aws.com",
    "pd.csi.storage.gke.io",
    "disk.csi.azure.com",
    "cinder.csi.openstack.org",
    "csi.vsphere.vmware.com",
)
"""These attach. But a detached in-tree PV may not show it: the attacher removes its finalizer there."""


def attaches_by_record(driver: str, stores: Sequence[OutlineStore]) -> bool | None:
    """Return None if no object shows it."""
    declared = filter(None, (store.get("CSIDriver", driver) for store in stores))
    if driver == LONGHORN or any(not one.spec.attachRequired for one in declared):
        return False
    is_attached_without_finalizer = False
    for store in stores:
        for name, record in store.items(ATTACHMENT):
            if record.spec.attacher != driver or is_terminating(record) or is_renewed_uid(record.metadata.uid):
                continue
            if record.status.attachmentMetadata or _has_finalizer(store, ATTACHMENT, name, driver):
                return True
            is_attached_without_finalizer |= record.status.attached
    if is_attached_without_finalizer:
        return False
    if driver in _MIGRATED_DISK_DRIVERS:
        return True
    volumes = ((store, name) for store in stores for name in store.names("PersistentVolume"))
    return any(_has_finalizer(store, "PersistentVolume", name, driver) for store, name in volumes) or None


def _has_finalizer(store: OutlineStore, kind: str, name: str, driver: str) -> bool:
    outline = store.get(kind, name, "Finalizers")
    return outline is not None and has_attacher_finalizer(driver, outline.metadata.finalizers)
