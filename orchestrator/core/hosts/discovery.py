"""What one master knows of its cluster: members, API servers, other nodes. Pure."""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts, has_started
from orchestrator.core.hosts.network import is_address, name_of
from orchestrator.core.hosts.queries import client_values, read_range
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Output
from orchestrator.core.text import printable
from orchestrator.etcd.members import AnswerError
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.nodes import Node, read_node
from orchestrator.parse_limit import TOO_HEAVY, WEIGHT_MAX, weight

PAGE_NODES = 50
"""A Node takes up to 50 kB: it lists the images that it has."""

NODES_MAX = 20_000
"""Kubernetes supports 5,000."""

NODE_BYTES = 1000
"""The memory for a Node and its lines in the inventory, without its names."""

Members = Mapping[str, Sequence[str]]
"""The peer URLs of each member, by its ``member_key``."""


def nodes_look(view: HostFacts, after: str = "") -> Script:
    """Return the look for a page of Nodes: those behind the name ``after``."""
    assert view.member.config is not None
    folder = f"{view.api.etcd_prefix.rstrip('/')}/minions/".encode()
    values = client_values(view.member.config) | {
        "first": b64encode(folder + after.encode() + b"\0" * bool(after)).decode(),
        "end": b64encode(folder[:-1] + b"0").decode(),  # the character behind the slash
        "limit": str(PAGE_NODES),
    }
    return Script(file="observe/nodes.sh", values=values, timeout_s=timeouts.KEYS_S)


def read_nodes(output: Output, after: str = "") -> tuple[tuple[Node, ...], str]:
    """Parse the page behind ``after``; the text is the name of its last Node if more follow, else empty. Nodes that
    cannot be read are left out. Raises ``AnswerError``."""
    if output.failure:
        raise AnswerError(output.detail or str(output.failure))
    found = read_range(output.stdout)
    nodes = []
    for pair in found.kvs:
        if weight(pair.value) > WEIGHT_MAX // 2:  # base64 has hidden it so far
            raise AnswerError(TOO_HEAVY)
        try:
            nodes.append(read_node(pair.value))
        except ObjectError:
            continue
    last = found.kvs[-1].key.decode("utf-8", "replace").rpartition("/")[2] if found.kvs else ""
    if last <= after and found.kvs:
        raise AnswerError("it answers with the same page again")
    return tuple(nodes), last if found.count > len(found.kvs) else ""


def members_of(view: HostFacts) -> Members:
    """The members that this master knows. If its own does not answer, those of its configuration: on a cluster that
    has grown, some may be missing there."""
    if view.member.live:
        return view.member.live.members
    assert view.member.config is not None
    return {name: (url,) for name, url in view.member.config.initial_cluster.items()}


def never_started(members: Members) -> tuple[str, ...]:
    """A sentence for each member that was added and has never run: it may have no host, so it is no master."""
    return tuple(
        f"the host of the member at {printable(key)}, which has never started: add it to the masters if it exists"
        for key, urls in members.items()
        if not has_started(key, urls)
    )


@dataclass(frozen=True, slots=True)
class Hosts:
    """The hosts of a cluster by role. Each has the name of its Node, if it has one."""

    masters: tuple[DraftHost, ...]
    api_servers: tuple[DraftHost, ...] = ()
    workers: tuple[DraftHost, ...] = ()


def hosts_of(view: HostFacts, address: str, members: Members, nodes: Iterable[Node]) -> Hosts:
    """Find the role of each host. ``view`` is of the master that was asked, ``address`` where the laptop reaches it."""
    nodes = tuple(nodes)
    found = [_master(view, address, name, urls, nodes) for name, urls in members.items() if has_started(name, urls)]
    masters = tuple(sorted(found, key=lambda host: host.name))
    taken = {host.name for host in masters}
    others = tuple(node for node in nodes if node.name not in taken)
    workers = tuple(_host(node) for node in others if not node.is_control_plane)
    apart = tuple(_host(node) for node in others if node.is_control_plane)
    known = {host.address for host in (*masters, *workers, *apart)} | view.machine.own_addresses
    return Hosts(masters, (*apart, *_without_node(view, known)), workers)


def _master(view: HostFacts, address: str, member: str, urls: Sequence[str], nodes: tuple[Node, ...]) -> DraftHost:
    assert view.member.config is not None
    names, aliases = [name_of(url) for url in urls], view.member.config.aliases
    found = [each for name in names for each in (*view.machine.resolves.get(name, ()), aliases.get(name, name))]
    if member == view.member.config.member:
        node = _node_at({*found, *view.machine.own_addresses}, view.machine.hostname, nodes)
        return DraftHost(node or member, address)
    reached = next((each for each in found if is_address(each)), found[0] if found else member)
    return DraftHost(_node_at(set(found), member, nodes) or member, reached)


def _node_at(addresses: Collection[str], name: str, nodes: tuple[Node, ...]) -> str:
    """The name of the Node at one of these addresses, else ``name`` if a Node has it, else empty."""
    there = [node.name for node in nodes if node.address in addresses]
    return there[0] if there else name if any(node.name == name for node in nodes) else ""


def _without_node(view: HostFacts, known: Collection[str]) -> Iterator[DraftHost]:
    """The API servers on hosts without a Node: each holds a lease in etcd."""
    leases = view.member.live.api_servers if view.member.live else ()
    for number, address in enumerate(sorted(set(leases) - set(known)), 1):
        yield DraftHost(f"api-{number}", address)


def _host(node: Node) -> DraftHost:
    return DraftHost(node.name, node.address or node.name)
