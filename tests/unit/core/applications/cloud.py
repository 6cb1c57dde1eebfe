"""A model of a cloud's disks, and of what Kubernetes and kubelet record about them. Each disk has one application."""

from dataclasses import dataclass, field
from hashlib import sha256
from itertools import count

from orchestrator.core.hosts.disks import parse_disk_uses
from orchestrator.core.text import format_utc
from tests.unit.core.applications.objects import DELETING, input_of, pod, pvc, running, stored, volume

DRIVERS = {"contextless": "gce", "ceph": "rbd", "longhorn": "driver.longhorn.io", "nfs": "nfs"}
"""The disks whose driver is not `ebs`. Only `ebs` returns a publish context, and Ceph's has no finalizer."""
SOURCES = {
    "plain": {"csi": {"driver": "ebs", "volumeHandle": "plain"}},
    "other": {"csi": {"driver": "ebs", "volumeHandle": "other"}},
    "raw": {"csi": {"driver": "ebs", "volumeHandle": "raw"}},
    "shared": {"csi": {"driver": "ebs", "volumeHandle": "shared"}, "accessModes": ["ReadWriteMany"]},
    "migrated": {"awsElasticBlockStore": {"volumeID": "aws://zone/migrated"}},
    "terminating": {"csi": {"driver": "ebs", "volumeHandle": "terminating"}},
    **{disk: {"csi": {"driver": driver, "volumeHandle": disk}} for disk, driver in DRIVERS.items()},
}
LEFT_ALONE = ("ceph", "longhorn", "nfs")


def driver_of(disk):
    return DRIVERS.get(disk, "ebs")


def attachment_name(disk, node):
    return "csi-" + sha256(f"{disk}{driver_of(disk)}{node}".encode()).hexdigest()


def status_name(disk):
    return f"kubernetes.io/csi/{driver_of(disk)}^{disk}"


def finalizers(disk):
    return [] if disk in ("ceph", "nfs") else ["external-attacher/" + driver_of(disk).replace(".", "-")]


@dataclass
class Use:
    disk: str
    node: str
    slot: int
    since_s: int
    is_mounted: bool = True

    @property
    def uid(self):
        return f"{self.since_s:036x}"


@dataclass
class Cloud:
    """``leftovers`` are kubelet's files for the disks that were detached while their host was off."""

    nodes: list = field(default_factory=lambda: ["w1", "w2", "w3"])
    uses: list = field(default_factory=list)
    leftovers: list = field(default_factory=list)
    snapshot_s: int = 0
    clock: count = field(default_factory=lambda: count(1000))

    @property
    def attached(self):
        return [use for use in self.uses if use.disk not in LEFT_ALONE]

    @property
    def recorded(self):
        return [use for use in self.uses if use.disk != "nfs"]

    def start(self, disk, node):
        if disk == "terminating" and self.snapshot_s:  # the attacher refuses it
            self.stop(disk)
            return
        self.uses = [use for use in self.uses if use.disk != disk or (disk == "shared" and use.node != node)]
        self.leftovers = [use for use in self.leftovers if (use.disk, use.node) != (disk, node)]
        taken = {use.slot for use in self.uses if use.node == node}
        self.uses.append(Use(disk, node, next(slot for slot in count() if slot not in taken), next(self.clock)))

    def stop(self, disk):
        self.uses = [use for use in self.uses if use.disk != disk]

    def reboot(self, node):
        for use in self.uses:
            use.is_mounted &= use.node != node

    def fail_over(self, node, target):
        self.reboot(node)
        for use in [use for use in self.uses if use.node == node]:
            self.uses.remove(use)
            self.leftovers.append(use)
            self.start(use.disk, target)

    def back_up(self):
        self.snapshot = self.objects()
        self.snapshot_s = next(self.clock)

    def objects(self):
        objects = [stored("CSIDriver", "nfs", {"attachRequired": False})]
        for disk, source in SOURCES.items():
            kind, name, content = volume(disk, disk)
            content["spec"] |= source
            content["metadata"] |= {"finalizers": finalizers(disk), **(DELETING if disk == "terminating" else {})}
            objects += [(kind, name, content), pvc(disk)]
        for node in self.nodes:
            names = [status_name(use.disk) for use in self.recorded if use.node == node]
            status = {"volumesInUse": names, "volumesAttached": [{"name": name} for name in names]}
            objects.append(stored("Node", node, status=status))
        for use in self.uses:
            kind, name, content = pod(f"{use.disk}-{use.node}", node=use.node)
            content["metadata"]["uid"] = use.uid
            objects.append((kind, name, content))
        return [*objects, *map(_attachment, self.recorded)]

    def forecast_input(self, *, is_readable, silent=(), **fields):
        nodes = [node for node in self.nodes if node not in silent]
        return input_of(
            self.snapshot,
            self.objects() if is_readable else None,
            pods_by_node={node: self._pods(node) for node in nodes},
            disks_by_node={node: parse_disk_uses(self.facts(node)) for node in nodes},
            snapshot_s=self.snapshot_s,
            hosts_by_node={node: node for node in self.nodes},
            **{"workers": self.nodes, "may_edit": True, "can_park": True, **fields},
        )

    def _pods(self, node):
        return [running(f"{use.disk}-{node}", use.uid) for use in self.uses if use.node == node and use.is_mounted]

    def facts(self, node):
        facts = {"disks": "", "disk_mounts": ""}
        for use in (use for use in (*self.uses, *self.leftovers) if use.node == node):
            driver = driver_of(use.disk)
            record = f'{{"driverName":"{driver}","volumeHandle":"{use.disk}","specVolID":"{use.disk}"}}'
            for directory, mount in _directories(use):
                facts["disks"] += f"{use.since_s} {directory} {record}\n"
                if use.is_mounted:
                    facts["disk_mounts"] += f"/var/lib/kubelet{mount}\n"
        return facts


def _attachment(use):
    spec = {"attacher": driver_of(use.disk), "nodeName": use.node, "source": {"persistentVolumeName": use.disk}}
    status = {"attached": True, "attachmentMetadata": None if use.disk in DRIVERS else {"slot": str(use.slot)}}
    metadata = {"creationTimestamp": format_utc(use.since_s), "finalizers": finalizers(use.disk)}
    return stored("VolumeAttachment", attachment_name(use.disk, use.node), spec, status, **metadata)


def _directories(use):
    if use.disk == "raw":
        device = "/plugins/kubernetes.io/csi/volumeDevices/raw"
        return [(f"{device}/data", f"{device}/dev/{use.uid}")]
    published = f"/pods/{use.uid}/volumes/kubernetes.io~csi/{use.disk}"
    staged = f"/plugins/kubernetes.io/csi/{driver_of(use.disk)}/{use.disk}"
    below = "/ceph" if use.disk == "ceph" else ""
    return [(published, f"{published}/mount"), (staged, f"{staged}/globalmount{below}")]


def live_through(cloud, random, steps):
    for _ in range(steps):
        disk = random.choice(list(SOURCES))
        node, target = random.sample(cloud.nodes, 2)
        match random.choice(["move", "move", "move", "stop", "fail over", "join", "leave"]):
            case "move":
                cloud.start(disk, node)
            case "stop":
                cloud.stop(disk)
            case "fail over":
                cloud.fail_over(node, target)
            case "join":
                cloud.nodes.append(f"w{next(cloud.clock)}")
                cloud.start(disk, cloud.nodes[-1])
            case "leave" if len(cloud.nodes) > 2:
                cloud.fail_over(node, target)
                cloud.nodes.remove(node)
