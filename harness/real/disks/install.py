"""Add the stand-in drivers and the real attacher to a layout. They are systemd units, whereas real ones are pods."""

import json
import shutil
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path

from harness.commands import LabError, each
from harness.lab.hosts import Host
from harness.real.build import SOURCES, Source, Versions, build_missing
from harness.real.disks.cloud import Cloud
from harness.real.hosts import Hosts, Machines, log_progress
from harness.real.layout import Layout

WORKERS = ("worker-1", "worker-2", "worker-3")
FOLDER = "/etc/real-disks"
"""The scripts and settings on each host."""
_HOST_FILES = Path(__file__).parent / "host"
_MASTER_COUNTS = {"kubeadm": 1, "kublr": 3}
_VERSION = "4.13.1"
_PROGRAMS = (
    Source(("csi-attacher",), "csi", _VERSION, "github.com/kubernetes-csi/external-attacher/v4/cmd/csi-attacher"),
    Source(("csi-standin",), "csi", _VERSION, "./standin"),
)


@dataclass(frozen=True, slots=True)
class Driver:
    name: str
    attaches: bool = True
    has_records: bool = True
    stages: bool = True


STAGING = Driver("disk.lab")
UNSTAGED = Driver("unstaged.lab", stages=False)
UNATTACHED = Driver("unattached.lab", attaches=False, has_records=False)
UNPUBLISHED = Driver("unpublished.lab", attaches=False)
"""Like Ceph under Rook, it needs VolumeAttachments, but has no `ControllerPublishVolume`."""
MIGRATED = Driver("ebs.csi.aws.com")
"""The same stand-in, under the name to which Kubernetes sends in-tree `awsElasticBlockStore` volumes."""
DRIVERS = (STAGING, UNSTAGED, UNATTACHED, UNPUBLISHED, MIGRATED)


def with_disks(base: Layout) -> Layout:
    """Return the layout with three workers and the stand-in cloud."""
    if base.name not in _MASTER_COUNTS:
        raise LabError(f"DISKS=yes needs the layout kubeadm or kublr, not {base.name}")
    workers = tuple(Host(name, number) for number, name in enumerate(WORKERS, 21))
    return replace(
        base,
        name=f"{base.name}-disks",
        bring_up=partial(_bring_up, base),
        hosts=replace(Hosts.stacked(_MASTER_COUNTS[base.name]), workers=workers, has_cloud=True),
        sources=(*base.sources, Path(__file__), *_HOST_FILES.iterdir(), *(SOURCES / "csi").rglob("*.*")),
    )


def _bring_up(base: Layout, machines: Machines, versions: Versions, images: Path) -> None:
    Cloud(machines.cloud).reset(machines.addresses)
    (machines.cloud / "bin").mkdir()
    for program in build_missing(_PROGRAMS).values():
        shutil.copy(program, machines.cloud / "bin")
    base.bring_up(machines, versions, images)
    log_progress("starting the stand-in drivers and the attachers")
    create = ["kubectl", "--kubeconfig", base.admin, "create", "--filename=-"]
    machines.exec(machines.hosts.servers[0].name, create, "\n".join(map(_csi_driver, DRIVERS)).encode())
    each(machines.hosts.nodes, lambda host: _install_units(machines, host))


def _csi_driver(driver: Driver) -> str:
    header = {"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": driver.name}}
    return json.dumps(header | {"spec": {"attachRequired": driver.has_records}})


def _install_units(machines: Machines, host: Host) -> None:
    for path in _HOST_FILES.iterdir():
        folder = "/etc/systemd/system" if path.suffix == ".service" else FOLDER
        machines.write(host.name, f"{folder}/{path.name}", path.read_bytes(), mode="644")
    units = []
    for driver in DRIVERS:
        socket = f"/var/lib/kubelet/plugins_registry/{driver.name}.sock"
        settings = f"SOCKET={socket}\nATTACHES={driver.attaches}\nSTAGES={driver.stages}\n"
        machines.write(host.name, f"{FOLDER}/{driver.name}.env", settings)
        units.append(f"csi-standin@{driver.name}.service")
        if driver.has_records and host == machines.hosts.servers[0]:
            units.append(f"csi-attacher@{driver.name}.service")
    machines.exec(host.name, ["systemctl", "enable", "--now", *units])
