"""Decide which machine takes the place of which lost master."""

from collections.abc import Iterator, Sequence
from itertools import chain, cycle

from orchestrator.core.checks.rebuild.hosts import has_lost_files
from orchestrator.core.hosts.bare import is_empty
from orchestrator.core.hosts.join.kubeadm import api_server_flags
from orchestrator.core.hosts.join.node_marks import NodeMarks, Taint, inherited_marks
from orchestrator.core.hosts.kubelet import node_name
from orchestrator.core.hosts.network import https_url, is_address, needs_resolving, url_host, url_port
from orchestrator.core.hosts.rebuild.lost_cluster import LostCluster, LostMaster, NewMachine
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.rebuild import Move, Successor
from orchestrator.core.settings.own import is_own_flag
from orchestrator.core.settings.value import KUBELET

_ROLE = "node-role.kubernetes.io/control-plane"
_KUBEADM_MARKS = NodeMarks({_ROLE: ""}, (Taint(_ROLE, "", "NoSchedule"),))


def choose_successors(lost: LostCluster, machines: Sequence[NewMachine], inventory: Inventory) -> Move:
    models = _choose_models(lost, machines)
    successors = tuple(_successor(lost, machine, models[machine.host.name]) for machine in machines)
    # A master that is excluded keeps its Node until `join` replaces it.
    staying = set()
    for host in (*inventory.left_out, *inventory.workers):
        staying.add(lost.masters[host.name].node if host.name in lost.masters else host.node)
    for machine, successor in zip(machines, successors, strict=True):
        # On another machine a Node of the same name is recreated, because its providerID cannot change.
        has_address = lost.addresses.get(successor.node) in machine.facts.machine.own_addresses
        is_in_place = has_address or not successor.renames
        if is_in_place and not successor.is_new_instance:
            staying.add(successor.node)
    heirs = dict(_heirs(lost, machines, successors, staying))
    endpoint = lost.endpoint
    if is_address(url_host(endpoint)) and url_host(endpoint) in heirs:
        endpoint = https_url(heirs[url_host(endpoint)], url_port(endpoint))
    else:
        heirs.pop(url_host(endpoint), None)
    gone = {name: node.uid for name, node in sorted(lost.nodes.items()) if name not in staying}
    return Move(
        successors=successors,
        endpoint=endpoint,
        gone_nodes=gone,
        heirs=heirs,
        old_masters={node: address for node, address in lost.addresses.items() if address},
        virtual_addresses=tuple(sorted(lost.virtual_addresses)),
    )


def changes_nothing(move: Move) -> bool:
    """Return whether the archive's files and the snapshot's objects fit the machines as they are."""
    for successor in move.successors:
        is_adapted = successor.is_issued or successor.is_new_instance or successor.model != successor.host
        if is_adapted and not successor.is_intact:
            return False
    return not (move.gone_nodes or move.heirs)


def marks_of(lost: LostCluster, node: str, address: str) -> NodeMarks:
    """Return the labels and taints of the old Node with that name or address, or else those that all masters shared."""
    predecessors = [name for name, old in lost.nodes.items() if old.address == address]
    if node in lost.nodes:
        predecessors = [node]
    masters = {name: old.marks for name, old in lost.nodes.items()}
    return inherited_marks(masters, predecessors, node, lost.topology_keys) or _KUBEADM_MARKS


def _choose_models(lost: LostCluster, machines: Sequence[NewMachine]) -> dict[str, LostMaster]:
    """Give each machine the master with its name or address, and the other masters in turn to the rest."""
    masters = [lost.masters[name] for name in sorted(lost.masters)]
    models = {}
    for machine in machines:
        matches = [master for master in masters if master.host == machine.host.name]
        matches += (master for master in masters if master.is_at(machine.facts))
        if matches:
            models[machine.host.name] = matches[0]
    unused = [master for master in masters if master not in models.values()]
    unmatched = [machine.host.name for machine in machines if machine.host.name not in models]
    return models | dict(zip(unmatched, chain(unused, cycle(masters)), strict=False))


def _successor(lost: LostCluster, machine: NewMachine, model: LostMaster) -> Successor:
    node = _node_name(lost, machine, model)
    if survivor := _as_survivor(machine, model, node):
        return survivor
    is_new_instance = _is_new_instance(lost, machine, model, node)
    registers_as = dict(model.kubelet_flags).get("hostname-override", machine.facts.machine.hostname)
    if node == model.node == node_name(registers_as) and model.is_at(machine.facts):
        return Successor(
            host=machine.host.name,
            node=node,
            address=model.address,
            member=model.etcd_flags["name"],
            peer_url=model.peer_url,
            model=model.host,
            renames={},
            kubelet_flags=_kubelet_flags(lost, machine, node, model.address) if is_new_instance else (),
            is_issued=model.has_expired or model.is_derived,
            is_new_instance=is_new_instance,
        )
    address = machine.candidates[0]
    return Successor(
        host=machine.host.name,
        node=node,
        address=address,
        member=node,
        peer_url=https_url(address, url_port(model.peer_url)),
        model=model.host,
        renames=_renames(model, machine, node, address),
        kubelet_flags=_kubelet_flags(lost, machine, node, address),
        is_issued=True,
        is_new_instance=is_new_instance,
    )


def _is_new_instance(lost: LostCluster, machine: NewMachine, model: LostMaster, node: str) -> bool:
    # A cloud gives a new instance another id, even at the old address, and deletes a Node whose instance is gone.
    old_id = lost.provider_id(node) or model.provider_id
    if not old_id:
        return False
    if own_id := dict(machine.kubeadm.kubelet_flags).get("provider-id"):
        return own_id != old_id
    return is_empty(machine.facts) or not model.is_at(machine.facts)


def _kubelet_flags(lost: LostCluster, machine: NewMachine, node: str, address: str) -> tuple[str, ...]:
    flags = {name: value for name, value in machine.kubeadm.kubelet_flags if is_own_flag(KUBELET, name)}
    flags["hostname-override"] = node
    # kubelet registers the Node with its taints. If they came later, the scheduler could place pods there first.
    if taints := marks_of(lost, node, address).taints:
        flags["register-with-taints"] = ",".join(map(str, taints))
    return tuple(f"--{name}={value}" for name, value in flags.items())


def _as_survivor(machine: NewMachine, model: LostMaster, node: str) -> Successor | None:
    facts = machine.facts
    etcd = facts.member.config
    if etcd is None or has_lost_files(machine.host, facts):
        return None
    if is_address(etcd.address) and etcd.address not in facts.machine.own_addresses:  # an old disk in a new machine
        return None
    address = api_server_flags(facts).get("advertise-address", machine.candidates[0])
    if address in model.foreign:
        address = machine.candidates[0]
    return Successor(
        host=machine.host.name,
        node=facts.kubelet.certified_name or node,
        address=address,
        member=etcd.member,
        peer_url=etcd.peer_url,
        model=model.host,
        renames={},
        is_intact=True,
    )


def _node_name(lost: LostCluster, machine: NewMachine, model: LostMaster) -> str:
    """Return the declared name or the old one, or else the hostname."""
    host = machine.host
    if host.node != host.name or host.name in lost.addresses:
        return host.node
    if host.name == model.host and model.is_at(machine.facts):
        return model.node
    return node_name(machine.facts.machine.hostname) or host.name


def _renames(model: LostMaster, machine: NewMachine, node: str, address: str) -> dict[str, str]:
    renames = {old: machine.routes[old] for old in model.addresses if old in machine.routes}
    renames |= dict.fromkeys((model.node, model.etcd_flags["name"]), node)
    renames[model.address] = address
    client_url = model.etcd_flags.get("advertise-client-urls", "").partition(",")[0]
    for name in map(url_host, (model.peer_url, client_url)):
        if name in model.addresses or name in model.foreign:  # etcd cannot wait for a virtual address
            renames[name] = address
        elif name and needs_resolving(name):
            renames.setdefault(name, address)
    return renames


def _heirs(
    lost: LostCluster, machines: Sequence[NewMachine], successors: Sequence[Successor], staying: set[str]
) -> Iterator[tuple[str, str]]:
    in_use = {successor.node for successor in successors}
    in_use.update(*(machine.facts.machine.own_addresses for machine in machines))
    by_model = {lost.masters[successor.model].node: successor for successor in reversed(successors)}
    for node, address in sorted(lost.addresses.items()):
        if node in staying:
            continue
        heir = by_model.get(node, successors[0])
        if node not in in_use:
            yield node, heir.node
        if address and address not in in_use:
            yield address, heir.address
