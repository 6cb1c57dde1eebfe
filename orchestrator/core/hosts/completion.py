"""Completes an inventory with what only the hosts know: container runtime, Node name, and a login to the API server.

A plan contains the completed inventory, so later attempts and undo commands use the same values.
"""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CRI_RUNTIMES, DOCKER, node_name
from orchestrator.core.hosts.network import is_loopback
from orchestrator.core.hosts.static_pods import Part
from orchestrator.core.inventory.declared import Paths
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.inventory.values import is_host_path

NodeAddresses = Mapping[str, str]
"""The internal address of each Node by its name; empty if it has none."""


def complete(inventory: Inventory, views: Mapping[str, HostFacts], nodes: NodeAddresses) -> Inventory:
    """Return the inventory with each host's real runtime, Node and kubeconfig. ``nodes`` may be empty."""
    nodes_at: dict[str, list[str]] = {}
    for name, address in nodes.items():
        nodes_at.setdefault(address, []).append(name)
    hosts = []
    for host in inventory.hosts:
        view = views.get(host.name) or HostFacts(host.name)
        found = {
            "node": _node_of(host, view, nodes, nodes_at),
            "units": host.units.model_copy(update={"runtime": runtime_unit(host, view)}),
            "paths": host.paths.model_copy(update={"kubeconfig": find_login(host, view) or host.paths.kubeconfig}),
        }
        hosts.append(host if host.role is Role.BASTION else host.model_copy(update=found))
    return inventory.model_copy(update={"hosts": tuple(hosts)})


def as_planned(inventory: Inventory, planned: Inventory, views: Mapping[str, HostFacts]) -> Inventory:
    """Fill in what the hosts cannot show while their services are stopped, from the inventory of an earlier plan."""
    before = {host.name: host for host in planned.hosts}
    hosts = []
    for host in inventory.hosts:
        earlier, view = before.get(host.name, host), views.get(host.name) or HostFacts(host.name)
        shows_runtime = view.kubelet.runtime and not view.markers.hold  # a hold is on the units of the earlier plan
        units = host.units if shows_runtime else host.units.model_copy(update={"runtime": earlier.units.runtime})
        node = host.node if names_its_node(host, view) else earlier.node
        hosts.append(host.model_copy(update={"node": node, "units": units}))
    return inventory.model_copy(update={"hosts": tuple(hosts)})


def runtime_unit(host: Host, view: HostFacts) -> str:
    """Return the unit of the runtime that runs the host's pods.

    Without evidence from the pods or the kubelet, the declared unit counts, unless only another runtime is installed.
    """
    declared, runtime = host.units.runtime, view.kubelet.runtime
    if runtime == DOCKER:
        return DOCKER if declared in CRI_RUNTIMES else declared  # Docker's unit may have another name
    installed = [unit.removesuffix(".service") for unit, state in view.machine.runtimes.items() if state != "not-found"]
    if not runtime and declared == DOCKER and len(installed) == 1 and installed[0] in CRI_RUNTIMES:
        return installed[0]
    return runtime or declared


def names_its_node(host: Host, view: HostFacts) -> bool:
    """Return whether the host's Node is known without a list of the cluster's Nodes."""
    return bool(view.kubelet.certified_name or view.kubelet.configured_name) or host.node != host.name


def _node_of(host: Host, view: HostFacts, nodes: NodeAddresses, nodes_at: Mapping[str, list[str]]) -> str:
    """Find the host's Node. The certificate comes first: the API server lets a kubelet update no other Node."""
    if view.kubelet.certified_name:
        return view.kubelet.certified_name
    if host.node != host.name:  # declared in the inventory
        return host.node
    hostname = node_name(view.machine.hostname)
    if view.kubelet.configured_name or hostname in nodes:
        return view.kubelet.configured_name or hostname
    addresses = {address for address in (host.address, *view.machine.own_addresses) if not is_loopback(address)}
    matches = [name for address in addresses for name in nodes_at.get(address, ()) if node_name(name) == name]
    if len(matches) == 1:
        return matches[0]
    is_new_node = bool(nodes) and host.name not in nodes
    return hostname if is_new_node and hostname else host.name


def login_candidates(host: Host, view: HostFacts) -> tuple[str, ...]:
    """Return the kubeconfigs that may give a login to the host's API server, the best first.

    The controller-manager's user may list and watch everything, which is all that the verification does (Kubernetes,
    plugin/pkg/auth/authorizer/rbac/bootstrappolicy/policy.go). A path that the inventory names is the only candidate.
    """
    if host.paths.kubeconfig != Paths().kubeconfig:
        return (host.paths.kubeconfig,)
    flags = dict(flag for pod in view.pods if pod.part is Part.CONTROLLER_MANAGER for flag in pod.flags)
    others = ("/etc/kubernetes/super-admin.conf", flags.get("kubeconfig", ""), "/root/.kube/config")
    return (host.paths.kubeconfig, *filter(is_host_path, others))


def find_login(host: Host, view: HostFacts) -> str:
    """Return the first candidate that gives a login; empty if none does."""
    usable = {path for path, fault in view.needs.logins if not fault}
    return next((path for path in login_candidates(host, view) if path in usable), "")
