"""Compare the settings of a cluster's hosts with those that a snapshot records."""

from collections.abc import Iterable, Mapping
from dataclasses import replace

from orchestrator.core.hosts.distro import Distro
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.settings import Aspect, PlannedSettings
from orchestrator.core.settings.compare import Comparison, compare
from orchestrator.core.settings.describe import describe_uncompared
from orchestrator.core.settings.old_manifests import manifests_sha256, old_image, runs_as_unit
from orchestrator.core.settings.snapshot import SnapshotSettings, sorted_versions
from orchestrator.core.settings.value import API_SERVER, ETCD, KUBELET, ComponentSettings, MasterSettings, host_settings
from orchestrator.core.text import join_names
from orchestrator.etcd.versions import format_version, minor_version

_NEVER_RECORDED = "a snapshot has neither kubelet's flags nor the content of files"
_ETCD_CHANGE = "the snapshot has no manifest for this etcd: to revert it, install the old version first"


def compare_with_snapshot(
    snapshot: SnapshotSettings, inventory: Inventory, facts_by_host: Mapping[str, HostFacts], distro: Distro
) -> PlannedSettings:
    """Return the settings of a plan that leaves them as they are."""
    hosts = [host for host in inventory.hosts_to_stop if host.name in facts_by_host]
    control_plane = [facts_by_host[host.name] for host in hosts]
    comparisons = {host.name: _compare_host(snapshot, host, facts_by_host[host.name]) for host in hosts}
    keeps_other_etcd = any(
        _keeps_other_etcd(snapshot, host, facts_by_host[host.name], comparisons[host.name]) for host in hosts
    )
    manual_change = distro.settings_instructions
    if keeps_other_etcd and not manual_change:
        manual_change = _ETCD_CHANGE
    return PlannedSettings(
        snapshot_versions=snapshot.kubernetes_versions,
        serving_versions=kubernetes_versions(control_plane),
        differences={name: found.differences for name, found in comparisons.items() if found.differences},
        uncompared=_describe_gaps(snapshot, comparisons),
        manual_change=manual_change,
        has_manifests=bool(snapshot.pods) and not distro.settings_instructions,
        manifests_sha256={facts.host: manifests_sha256(facts) for facts in control_plane},
    )


def kubernetes_versions(hosts: Iterable[HostFacts]) -> tuple[str, ...]:
    return sorted_versions(host_settings(facts).component(API_SERVER).version for facts in hosts)


def _keeps_other_etcd(snapshot: SnapshotSettings, host: Host, facts: HostFacts, comparison: Comparison) -> bool:
    """Return whether etcd's version differs from the snapshot's, and `--with-settings` would leave it so."""
    is_out_of_reach = runs_as_unit(facts, ControlPlaneComponent.ETCD) or snapshot.is_external_etcd(host.node, facts)
    changed = {one.component for one in comparison.differences if one.is_of_control_plane_version}
    return is_out_of_reach and ETCD in changed


def _compare_host(snapshot: SnapshotSettings, host: Host, facts: HostFacts) -> Comparison:
    current = host_settings(facts)
    recorded = _with_cluster_versions(snapshot.of_node(host.node), snapshot, current)
    comparison = compare(_with_images_that_ran(recorded, snapshot.pods.get(host.node, ()), current), current)
    if host.role is Role.API:
        return replace(comparison, uncompared=tuple(gap for gap in comparison.uncompared if gap[0] != ETCD))
    if facts.api.is_installed:
        return comparison
    return replace(comparison, uncompared=tuple(gap for gap in comparison.uncompared if gap[0] == ETCD))


def _with_images_that_ran(
    recorded: MasterSettings, pods: Iterable[StaticPod], current: MasterSettings
) -> MasterSettings:
    components = dict(recorded.components)
    for pod in pods:
        name = str(pod.component)
        if pod.mirror and name in components and components[name].image == pod.image:
            image = old_image(
                current.component(name).image, pod.image, pod.mirror.running_images.get(pod.container, "")
            )
            components[name] = replace(components[name], image=image)
    return replace(recorded, components=components)


def _with_cluster_versions(
    recorded: MasterSettings, snapshot: SnapshotSettings, current: MasterSettings
) -> MasterSettings:
    """Give a host without mirror pods, such as a new machine, the versions that the whole cluster had."""
    components = dict(recorded.components)
    for component in ControlPlaneComponent:
        if versions := snapshot.versions_of(component):
            components.setdefault(component.value, ComponentSettings(version=versions[-1]))
    if servers := snapshot.kubernetes_versions:
        components.setdefault(API_SERVER, ComponentSettings(version=servers[-1]))
    written = minor_version(snapshot.etcd_version)
    installed = current.component(ETCD).version
    if written and written != minor_version(installed):  # the database records no patch number
        components.setdefault(ETCD, ComponentSettings(version=format_version(written)))
    return replace(recorded, components=components)


def _describe_gaps(snapshot: SnapshotSettings, comparisons: Mapping[str, Comparison]) -> str:
    everything = "the control plane's images, flags and files"  # must be in `frozen_text.NO_FLAGS_COMPARED`
    if not snapshot.pods:
        return f"{everything}: the snapshot has no readable mirror pods"
    if not any(comparison.has_flags for comparison in comparisons.values()):
        return f"{everything}: no host has both a mirror pod in the snapshot and readable current settings"
    hosts_by_gap: dict[str, list[str]] = {}
    for host, comparison in comparisons.items():
        if gap := describe_uncompared(filter(_is_usually_recorded, comparison.uncompared)):
            hosts_by_gap.setdefault(gap, []).append(host)
    gaps = [f"on {join_names(hosts)}, {gap}" for gap, hosts in hosts_by_gap.items()]
    return "; ".join((*gaps, _NEVER_RECORDED))


def _is_usually_recorded(gap: tuple[str, Aspect]) -> bool:
    return gap[1] is not Aspect.FILE and gap != (KUBELET, Aspect.FLAG)
