"""The disk lab's applications. Each is a StatefulSet with at most one pod, which runs `host/writer.sh`."""

from dataclasses import dataclass
from typing import Any

from harness.real.disks.install import FOLDER, MIGRATED, STAGING, UNATTACHED, UNPUBLISHED, UNSTAGED, WORKERS, Driver
from harness.real.images import SANDBOX

Manifest = dict[str, Any]
NAMESPACE = "disks"
_SIZE = {"storage": "4Mi"}


@dataclass(frozen=True, slots=True)
class Disk:
    """A disk, with a PV and a PVC. Their names differ, so that the product cannot take one for another."""

    name: str
    driver: Driver = STAGING
    access_mode: str = "ReadWriteOnce"
    volume_mode: str = "Filesystem"

    @property
    def handle(self) -> str:
        return f"vol-{self.name}"

    @property
    def pv(self) -> str:
        return f"pv-{self.name}"

    @property
    def pvc(self) -> str:
        return f"data-{self.name}"

    @property
    def is_raw(self) -> bool:
        return self.volume_mode == "Block"


_SHARED = Disk("shared", access_mode="ReadWriteMany")
DISK_OF = {
    "orders": Disk("orders"),
    "ledger": Disk("ledger"),
    "search": Disk("search"),
    "mail": Disk("mail"),
    "raw": Disk("raw", volume_mode="Block"),
    "shared-a": _SHARED,
    "shared-b": _SHARED,
    "unstaged": Disk("unstaged", UNSTAGED),
    "unattached": Disk("unattached", UNATTACHED),
    "unpublished": Disk("unpublished", UNPUBLISHED),
    "migrated": Disk("migrated", MIGRATED),
}
APPS = tuple(DISK_OF)
SPARES = {f"spare-{worker}": worker for worker in WORKERS}
"""Further applications, which run only on that worker, and only to show that a disk attaches there."""
DISK_OF |= {spare: Disk(spare) for spare in SPARES}
DISKS = tuple(dict.fromkeys(DISK_OF.values()))


def manifests() -> list[Manifest]:
    """Return all objects. The StatefulSets are scaled to zero."""
    namespace = _object("v1", "Namespace", NAMESPACE, {})
    return [namespace, *map(_pv, DISKS), *map(_pvc, DISKS), *map(_stateful_set, DISK_OF)]


def _object(api_version: str, kind: str, name: str, spec: Manifest) -> Manifest:
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def _modes(disk: Disk) -> Manifest:
    return {"accessModes": [disk.access_mode], "volumeMode": disk.volume_mode}


def _pv(disk: Disk) -> Manifest:
    spec = _modes(disk) | {"capacity": _SIZE}
    if disk.driver is MIGRATED:
        spec["awsElasticBlockStore"] = {"volumeID": f"aws://lab/{disk.handle}"}
    else:
        spec["csi"] = {"driver": disk.driver.name, "volumeHandle": disk.handle}
    return _object("v1", "PersistentVolume", disk.pv, spec)


def _pvc(disk: Disk) -> Manifest:
    spec = _modes(disk) | {"volumeName": disk.pv, "resources": {"requests": _SIZE}}
    return _object("v1", "PersistentVolumeClaim", disk.pvc, spec)


def _stateful_set(app: str) -> Manifest:
    labels = {"app": app}
    volumes = [
        {"name": "busybox", "hostPath": {"path": "/bin/busybox"}},
        {"name": "lab", "hostPath": {"path": FOLDER}},
        {"name": "data", "persistentVolumeClaim": {"claimName": DISK_OF[app].pvc}},
    ]
    pod: Manifest = {"containers": [_container(app)], "volumes": volumes}
    if app in SPARES:
        pod["nodeSelector"] = {"kubernetes.io/hostname": SPARES[app]}
    template = {"metadata": {"labels": labels}, "spec": pod}
    spec = {"replicas": 0, "serviceName": app, "selector": {"matchLabels": labels}, "template": template}
    return _object("apps/v1", "StatefulSet", app, spec)


def _container(app: str) -> Manifest:
    container: Manifest = {
        "name": app,
        "image": SANDBOX,
        "imagePullPolicy": "Never",
        "command": ["/busybox", "sh", "/lab/writer.sh"],
        "env": [
            {"name": "APP", "value": app},
            {"name": "NODE", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
            {"name": "POD_UID", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}},
        ],
        "volumeMounts": [{"name": "busybox", "mountPath": "/busybox"}, {"name": "lab", "mountPath": "/lab"}],
    }
    if DISK_OF[app].is_raw:
        container["volumeDevices"] = [{"name": "data", "devicePath": "/dev/data"}]
    else:
        container["volumeMounts"].append({"name": "data", "mountPath": "/data"})
    return container
