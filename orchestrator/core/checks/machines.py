"""Warnings for a snapshot that is restored onto different machines."""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, warn
from orchestrator.core.text import join_names
from orchestrator.kubernetes.contents import Contents

_LOCAL_VOLUME_DRIVERS = ("local", "hostPath")


def check_other_machines(inventory: Inventory, contents: Contents) -> Iterator[Finding]:
    """Warn about objects that refer to the old machines, if no control plane host appears in the snapshot."""
    hosts = (*inventory.hosts_to_stop, *inventory.left_out)
    is_same_machines = any(host.node in contents.nodes or host.address in contents.master_leases for host in hosts)
    if contents.nodes and contents.master_leases and not is_same_machines:
        yield from (
            warn("other-machines", "", what, remedy) for what, remedy in _old_machine_references(inventory, contents)
        )


def _old_machine_references(inventory: Inventory, contents: Contents) -> Iterator[tuple[str, str]]:
    """Yield a description and a remedy for each kind of object that still refers to the old machines."""
    yield (
        f"the snapshot's API servers were {join_names(contents.master_leases)}: their leases and endpoints expire, "
        "but the settings of the installer, of kube-proxy and in cluster-info may still name them",
        "if these machines are gone, write those ConfigMaps again: see docs/new-machines.md",
    )
    if unknown_nodes := sorted(set(contents.nodes) - {host.node for host in inventory.hosts}):
        yield (
            f"the snapshot has Nodes that the inventory lacks: {join_names(unknown_nodes)}",
            "delete those that stay NotReady, so that their pods move: kubectl delete node NAME",
        )
    if hooks := sorted({hook.configuration for hook in contents.webhooks if hook.failure_policy != "Ignore"}):
        yield (
            f"these webhooks refuse new objects until their own pods run: {join_names(hooks)}",
            "if no pod can start, delete their configurations temporarily",
        )
    if volumes := [volume.name for volume in contents.volumes if volume.driver in _LOCAL_VOLUME_DRIVERS]:
        yield f"these volumes are on the old machines' own disks: {join_names(volumes)}", "restore their data elsewhere"
