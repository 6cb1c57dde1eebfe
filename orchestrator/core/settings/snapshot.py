"""The settings that a snapshot records: the static pods in its mirror pods, and kubelet's version in its Nodes."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, StaticPod
from orchestrator.core.settings.old_manifests import sole_pod
from orchestrator.core.settings.value import API_SERVER, KUBELET, ComponentSettings, MasterSettings, pod_settings
from orchestrator.etcd.versions import printed_version, split_version
from orchestrator.kubernetes.bindings import Grant
from orchestrator.kubernetes.nodes import Node


@dataclass(frozen=True, slots=True)
class SnapshotSettings:
    """The settings of every master in a snapshot, by the name of its Node.

    Attributes:
        pods: The control plane's mirror pods.
        etcd_version: The cluster version in the database, which every snapshot has.
        backup_versions: The versions of Kubernetes in the backup's metadata, which has those of units too.
        grants: What the ClusterRoleBindings grant.
    """

    pods: Mapping[str, tuple[StaticPod, ...]] = field(default_factory=dict)
    nodes: Mapping[str, Node] = field(default_factory=dict)
    etcd_version: str = ""
    backup_versions: tuple[str, ...] = ()
    grants: frozenset[Grant] = frozenset()

    def is_external_etcd(self, node: str, facts: HostFacts) -> bool:
        """Return whether the host runs only etcd and is not a Node, so it does not publish mirror pods."""
        was_node = node in self.nodes or node in self.pods
        return facts.member.config is not None and not facts.api.is_installed and not was_node

    def of_node(self, name: str) -> MasterSettings:
        pods = self.pods.get(name, ())
        components = pod_settings(filter(None, (sole_pod(pods, component) for component in ControlPlaneComponent)))
        own_names = {name}
        if node := self.nodes.get(name):
            components[KUBELET] = ComponentSettings(version=printed_version(node.kubelet_version))
            own_names.add(node.address)
        return MasterSettings(components, own_names=frozenset(own_names))

    def versions_of(self, component: str) -> tuple[str, ...]:
        """Return the component's versions, the oldest first. There are several in the middle of an upgrade."""
        names = self.nodes if component == KUBELET else self.pods
        return sorted_versions(self.of_node(name).component(component).version for name in names)

    @property
    def live_masters(self) -> list[str]:
        """The Nodes with mirror pods whose kubelet was reporting. A dead master's mirror pods stay in the data."""
        return [name for name in self.pods if name in self.nodes and self.nodes[name].ready != "Unknown"]

    @property
    def kubernetes_versions(self) -> tuple[str, ...]:
        """The versions of the API servers; empty if they are unknown."""
        return self.versions_of(API_SERVER) or sorted_versions(self.backup_versions)


def sorted_versions(versions: Iterable[str]) -> tuple[str, ...]:
    """Return each known version once, the oldest first."""
    return tuple(sorted(set(versions) - {""}, key=lambda version: split_version(version) or ()))
