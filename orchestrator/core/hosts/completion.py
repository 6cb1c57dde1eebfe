"""Complete an inventory with what only the hosts know: their container runtime, Node name, kubeconfig and kubectl.

A plan contains the completed inventory, so that resuming or undoing a restore uses the same values.
"""

from collections.abc import Mapping
from copy import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import CRI_RUNTIMES, DOCKER, ControlPlaneComponent, node_name
from orchestrator.core.hosts.network import https_url, is_address, is_loopback
from orchestrator.core.inventory.declared import Paths, Units
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.inventory.values import is_host_path
from orchestrator.core.text import join_names

NodeAddresses = Mapping[str, str]
"""The internal address of each Node, by Node name. The address is empty if the Node has none."""

SUPER_ADMIN = "/etc/kubernetes/super-admin.conf"
_ROOT_KUBECONFIG = "/root/.kube/config"


def complete_inventory(inventory: Inventory, facts_by_host: Mapping[str, HostFacts], nodes: NodeAddresses) -> Inventory:
    """Return the inventory with each host's real runtime, Node and kubeconfig.

    ``nodes`` has the cluster's Nodes, and is empty if they are not known.
    """
    nodes_by_address: dict[str, list[str]] = {}
    for name, address in nodes.items():
        nodes_by_address.setdefault(address, []).append(name)
    hosts = []
    for host in inventory.hosts:
        if host.role is Role.BASTION:
            hosts.append(host)
            continue
        facts = facts_by_host.get(host.name) or HostFacts(host.name)
        completed = replace(
            host,
            node=_find_node_name(host, facts, nodes, nodes_by_address),
            units=_with_runtime(host.units, runtime_unit(host, facts)),
            paths=replace(host.paths, kubeconfig=find_kubeconfig(host, facts) or host.paths.kubeconfig),
        )
        if host.role in (Role.MASTER, Role.API) and host.name in facts_by_host:
            completed = replace(
                completed,
                kubectl=facts.machine.kubectl,
                admin_kubeconfig=_find_admin_kubeconfig(host, facts),
                api_url=_find_api_url(facts) if inventory.distribution == "kubeadm" else "",
            )
        hosts.append(completed)
    return replace(inventory, hosts=tuple(hosts))


def _find_admin_kubeconfig(host: Host, facts: HostFacts) -> str:
    """Skip the controller-manager's kubeconfig, which lacks write access, and root's, whose context anyone switches."""
    found = find_kubeconfig(host, facts)
    controller_manager = facts.pod_flags(ControlPlaneComponent.CONTROLLER_MANAGER).get("kubeconfig")
    return "" if found in (controller_manager, _ROOT_KUBECONFIG) else found


def _find_api_url(facts: HostFacts) -> str:
    """Use the advertised address, which kubeadm always puts into the certificate."""
    address = facts.pod_flags(ControlPlaneComponent.API_SERVER).get("advertise-address", "")
    listens_there = facts.api.address in ("", address)
    return https_url(address, facts.api.port) if is_address(address) and listens_there else ""


def complete_from_plan(inventory: Inventory, planned: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Inventory:
    """Fill in the runtimes, Node names and kubeconfigs that hosts cannot report while their services are stopped.

    The values come from ``planned``, which is the inventory of a previous plan.
    """
    planned_hosts = {host.name: host for host in planned.hosts if host.role is not Role.STRANGER}
    hosts = []
    for host in inventory.hosts:
        planned_host, facts = planned_hosts.get(host.name, host), facts_by_host.get(host.name) or HostFacts(host.name)
        # A hold means that an unfinished restore keeps the host's units stopped. Use the planned runtime in that case.
        shows_runtime = facts.kubelet.runtime and not facts.markers.hold
        units = host.units if shows_runtime else _with_runtime(host.units, planned_host.units.runtime)
        node = host.node if is_node_name_known(host, facts) else planned_host.node
        admin_kubeconfig = host.admin_kubeconfig or planned_host.admin_kubeconfig
        api_url = host.api_url or planned_host.api_url
        hosts.append(replace(host, node=node, units=units, admin_kubeconfig=admin_kubeconfig, api_url=api_url))
    return replace(inventory, hosts=tuple(hosts))


def _with_runtime(units: Units, runtime: str) -> Units:
    """Return the units with this runtime, which does not count as set by the operator unless it was before."""
    return Units.model_construct(set(units.model_fields_set), **{**dict(units), "runtime": runtime})


def overruled_runtime_warnings(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> tuple[str, ...]:
    """Return a warning for each `units.runtime` that the operator has set, but that hosts contradict."""
    names: dict[tuple[str, str], list[str]] = {}
    for host in inventory.hosts:
        if "runtime" in host.units.model_fields_set and (facts := facts_by_host.get(host.name)):
            names.setdefault((host.units.runtime, runtime_unit(host, facts)), []).append(host.name)
    return tuple(
        f"`units.runtime` is {declared}, but {found} runs the pods of {join_names(hosts)}: using {found}; "
        "correct or remove the setting"
        for (declared, found), hosts in names.items()
        if declared != found and {declared, found} != {"cri-o", "crio"}  # one unit has both names
    )


def runtime_unit(host: Host, facts: HostFacts) -> str:
    """Return the unit of the container runtime that runs the host's pods.

    If neither the pods nor kubelet reveal the runtime, return the unit from the inventory. There is one exception: if
    the inventory names Docker but the only installed runtime is containerd or CRI-O, return the installed runtime.
    """
    declared, runtime = host.units.runtime, facts.kubelet.runtime
    if runtime == DOCKER:
        return DOCKER if declared in CRI_RUNTIMES else declared  # Docker's unit may have another name
    installed = [
        unit.removesuffix(".service") for unit, state in facts.machine.runtimes.items() if state != "not-found"
    ]
    if not runtime and declared == DOCKER and len(installed) == 1 and installed[0] in CRI_RUNTIMES:
        return installed[0]
    return runtime or declared


def is_node_name_known(host: Host, facts: HostFacts) -> bool:
    """Return whether the host's Node is known without a list of the cluster's Nodes."""
    return bool(facts.kubelet.certified_name or facts.kubelet.configured_name) or host.node != host.name


def _find_node_name(
    host: Host, facts: HostFacts, nodes: NodeAddresses, nodes_by_address: Mapping[str, list[str]]
) -> str:
    """Find the host's Node name.

    The name in kubelet's client certificate takes precedence, because a kubelet may update only the Node of that name.
    """
    if facts.kubelet.certified_name:
        return facts.kubelet.certified_name
    if host.node != host.name:  # declared in the inventory
        return host.node
    hostname = node_name(facts.machine.hostname)
    if facts.kubelet.configured_name or hostname in nodes:
        return facts.kubelet.configured_name or hostname
    addresses = {address for address in (host.address, *facts.machine.own_addresses) if not is_loopback(address)}
    matches = [name for address in addresses for name in nodes_by_address.get(address, ()) if node_name(name) == name]
    if len(matches) == 1:
        return matches[0]
    is_new_node = bool(nodes) and host.name not in nodes
    return hostname if is_new_node and hostname else host.name


def kubeconfig_candidates(host: Host, facts: HostFacts) -> tuple[str, ...]:
    """Return the kubeconfigs that may grant access to the host's API server, the best first.

    If the inventory names a path, that path is the only candidate. Otherwise the candidates include the kubeconfig of
    the controller-manager. Its user may list and watch everything (Kubernetes,
    plugin/pkg/auth/authorizer/rbac/bootstrappolicy/policy.go), which is enough to verify the API after a restore.
    """
    if host.paths.kubeconfig != Paths().kubeconfig:
        return (host.paths.kubeconfig,)
    flags = facts.pod_flags(ControlPlaneComponent.CONTROLLER_MANAGER)
    others = (SUPER_ADMIN, flags.get("kubeconfig", ""), _ROOT_KUBECONFIG)
    return (host.paths.kubeconfig, *filter(is_host_path, others))


def admin_kubeconfigs(host: Host) -> tuple[str, ...]:
    """Return the kubeconfigs that may allow writes, the best first. One that the inventory names is the only one."""
    is_declared = host.paths.kubeconfig != Paths().kubeconfig
    return (host.paths.kubeconfig,) if is_declared else (host.paths.kubeconfig, SUPER_ADMIN, _ROOT_KUBECONFIG)


def find_kubeconfig(host: Host, facts: HostFacts) -> str:
    """Return the first candidate kubeconfig that works, or an empty string if none does."""
    usable = {path for path, fault in facts.needs.logins if not fault}
    return next((path for path in kubeconfig_candidates(host, facts) if path in usable), "")
