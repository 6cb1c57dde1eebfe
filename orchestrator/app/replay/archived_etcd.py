"""Find the etcd of destroyed masters in their secrets archive, so that it can confirm a replay on an empty machine."""

import posixpath
from collections.abc import Mapping

from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.sources.archives import find_archive
from orchestrator.core.backups.file_tree import FileTree
from orchestrator.core.hosts.completion import runtime_unit
from orchestrator.core.hosts.distro import service_name
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.start_requirements import ArchivedEtcd, qualified_image_name
from orchestrator.core.inventory.host_commands import suggest_on_host
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.text import shell_line
from orchestrator.distros.rebuild.kubeadm_archive import read_archived_pods
from orchestrator.distros.rebuild.unit_file import read_unit
from orchestrator.errors import NextStep, RefusedError


async def find_archived_etcd(backup: ReadableSnapshot, wal: WalAccess) -> ArchivedEtcd | None:
    """Return None if the backup has no archive, or if that has neither a manifest nor a unit of etcd."""
    assert wal.cluster is not None
    try:
        archive = await find_archive(backup, wal.identity, wal.cluster)
    except RefusedError:
        return None
    master = wal.cluster.inventory.masters[0]
    unit = f"{master.paths.units}/{service_name(master.units.etcd)}"
    for files in archive.files.values():
        for pod in read_archived_pods(files):
            if pod.component is ControlPlaneComponent.ETCD:
                return ArchivedEtcd(image=pod.image)
        command = read_unit(FileTree(files), unit, "", "")["ExecStart"]
        if command and posixpath.basename(command[0]) == "etcd":
            return ArchivedEtcd(program=command[0])
    return None


def suggest_pull(image: str, facts_by_host: Mapping[str, HostFacts], inventory: Inventory) -> NextStep | None:
    """Pull the image on one master, as a rebuild would. No binary can be copied out of CRI-O's images."""
    for name, facts in facts_by_host.items():
        # Without a kubelet's settings, the inventory has only the distribution's default.
        active = [unit.removesuffix(".service") for unit, state in facts.machine.runtimes.items() if state == "active"]
        runtime = active[0] if len(active) == 1 else runtime_unit(inventory.host(name), facts)
        if runtime == "docker":
            return suggest_on_host(name, [shell_line(("docker", "pull", image))], inventory)
        if runtime == "containerd":
            crictl = shell_line(("crictl", "-r", "unix:///run/containerd/containerd.sock", "pull", image))
            ctr = shell_line(("ctr", "-n", "k8s.io", "images", "pull", qualified_image_name(image)))
            return suggest_on_host(name, [f"{crictl} || {ctr}"], inventory)
    return None
