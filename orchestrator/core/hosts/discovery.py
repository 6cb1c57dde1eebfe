"""Discover a cluster's members, API servers and workers from a single master."""

from base64 import b64encode
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core import timeouts
from orchestrator.core.hosts.host_facts import HostFacts, has_started, member_key
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.membership import has_moved
from orchestrator.core.hosts.network import is_address, is_loopback, url_host
from orchestrator.core.hosts.queries import client_values, read_range
from orchestrator.core.inventory.draft import DraftHost, to_valid_name
from orchestrator.core.model.call import Script
from orchestrator.core.model.outcome import Output
from orchestrator.core.text import printable
from orchestrator.etcd.members import ResponseError
from orchestrator.etcd.snapshot import SnapshotFacts
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.nodes import Node, read_node
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE, estimate_parse_memory

NODES_PER_PAGE = 50
"""The number of Nodes in one page. A Node takes up to 50 kB, because it lists its images."""

MAX_NODES = 20_000
"""The maximum number of Nodes to read. Kubernetes supports 5,000."""

NODE_BYTES = 1000
"""The estimated memory for one Node and its lines in the inventory, not counting its names."""

Members = Mapping[str, Sequence[str]]
"""The peer URLs of each member, keyed by the member's name, or by its first peer URL if it has never started."""


def nodes_query(facts: HostFacts, after: str = "") -> Script:
    """Return the script that reads one page of Nodes from etcd, starting after the Node named ``after``."""
    assert facts.member.config is not None
    prefix = f"{facts.api.etcd_prefix.rstrip('/')}/minions/".encode()
    values = client_values(facts.member.config) | {
        "first": b64encode(prefix + after.encode() + b"\0" * bool(after)).decode(),
        "end": b64encode(prefix[:-1] + b"0").decode(),  # "0" follows "/" in ASCII
        "limit": str(NODES_PER_PAGE),
    }
    return Script(file="observe/nodes.sh", values=values, timeout_s=timeouts.KEY_PAGE_S)


def read_nodes(output: Output, after: str = "") -> tuple[tuple[Node, ...], str]:
    """Parse the page of Nodes that starts after the name ``after``, skipping Nodes that cannot be decoded.

    Return the Nodes and the cursor for the next page, which is empty on the last page. Raises ``ResponseError``.
    """
    if output.failure:
        raise ResponseError(output.reason)
    page = read_range(output.stdout)
    nodes = []
    for pair in page.kvs:
        # ``read_range`` has estimated the memory for the whole response, but there this value was still base64.
        if estimate_parse_memory(pair.value) > MAX_PARSE_MEMORY_BYTES // 2:
            raise ResponseError(MEMORY_LIMIT_MESSAGE)
        try:
            nodes.append(read_node(pair.value))
        except ObjectError:
            continue
    last = page.kvs[-1].key.decode("utf-8", "replace").rpartition("/")[2] if page.kvs else ""
    if last <= after and page.kvs:
        raise ResponseError("it returned the same page again")
    return tuple(nodes), last if page.count > len(page.kvs) else ""


def known_members(facts: HostFacts) -> Members:
    """Return the etcd members that are known to this master.

    If the master's own member does not respond, they come from its configuration, which may lack newer members.
    """
    configured = facts.member.config.initial_cluster if facts.member.config else {}
    live = facts.member.live
    if live is None:
        return {name: (url,) for name, url in configured.items()}
    # After a manual restore, etcd lists a member without its name until that member has reached a quorum.
    names = {url: name for name, url in configured.items() if name not in live.members}
    if awaits_first_quorum(facts):
        names = {url: to_valid_name(url_host(url)) for url in live.members} | names
    members = {names.get(key, key): urls for key, urls in live.members.items()}
    for name, url in _new_peer_urls(facts).items():
        members[name] = (url, *members[name])  # its Node may still have the old address
    return members


def _new_peer_urls(facts: HostFacts) -> dict[str, str]:
    """Return the members' URLs in the settings, if the masters have moved, and etcd could not record that.

    kubeadm never updates `initial-cluster`, so that counts only if it has this host's new address.
    """
    etcd = facts.member.config
    live = facts.member.live
    if etcd is None or live is None or live.has_quorum or not has_moved(facts):
        return {}
    if etcd.initial_cluster.get(etcd.member) not in (etcd.peer_url, etcd.peer_urls):
        return {}
    listed = {name: url for name, url in etcd.initial_cluster.items() if name in live.members}
    return {name: url for name, url in listed.items() if url not in live.members[name]}


def moved_master_notes(facts: HostFacts) -> tuple[str, ...]:
    if facts.member.has_quorum or not has_moved(facts):
        return ()
    return (f"whether the other hosts' addresses are current: {facts.host} has a new one; correct any that are old",)


def awaits_first_quorum(facts: HostFacts) -> bool:
    """Return whether etcd runs, but has never had a quorum. It then accepts clients, and does not respond to them."""
    live = facts.member.live
    return live is not None and not any(has_started(key, urls) for key, urls in live.members.items())


def members_with_stored(facts: HostFacts, stored: Members) -> Members:
    """Prefer a stopped member's database to its flags if it has more members. A manual restore may leave fewer."""
    known = known_members(facts)
    if facts.member.live or len(stored) <= len(known):
        return known
    return stored


def recorded_members(snapshot: SnapshotFacts, learners: Collection[str]) -> Members:
    """Return a snapshot's members. etcd 3.5 may not have stored a voter's name, so its host's name stands in."""
    may_lack_names = (snapshot.cluster_version or "").startswith("3.5.")
    members = {}
    for member in snapshot.members:
        key = member_key(member.name, member.peer_urls)
        if may_lack_names and not member.name and member.id not in learners:
            key = to_valid_name(url_host(key))
        members[key] = member.peer_urls
    return members


def unstarted_member_notes(members: Members) -> tuple[str, ...]:
    """Return a note for each member that was added but never started.

    Such a member may have no host, so it is not listed as a master.
    """
    return tuple(
        f"the host of the member at {printable(key)}, which has never started: add it to the masters if it exists"
        for key, urls in members.items()
        if not has_started(key, urls)
    )


@dataclass(frozen=True, slots=True)
class DiscoveredHosts:
    """The hosts of a cluster by role. A host that has a Node is named after the Node."""

    masters: tuple[DraftHost, ...]
    api_servers: tuple[DraftHost, ...] = ()
    workers: tuple[DraftHost, ...] = ()


def discover_hosts(
    facts: HostFacts, address: str, members: Members, nodes: Iterable[Node], *, is_empty: bool = False
) -> DiscoveredHosts:
    """Assign a role to each host of the cluster.

    ``facts`` describes the master that was queried, and ``address`` is where the operator reaches that master.
    """
    nodes = tuple(nodes)
    drafts = [
        _draft_master(facts, address, name, urls, nodes) for name, urls in members.items() if has_started(name, urls)
    ]
    if not members:
        drafts = [DraftHost(to_valid_name(facts.machine.hostname or address), address)]
    drafts = _place_local_member(facts, address, drafts, nodes, is_empty=is_empty)
    masters = tuple(sorted(drafts, key=lambda host: host.name))
    master_names = {host.name for host in masters}
    others = tuple(node for node in nodes if node.name not in master_names)
    workers = tuple(_draft_from_node(node) for node in others if not node.is_control_plane)
    api_hosts = tuple(_draft_from_node(node) for node in others if node.is_control_plane)
    if len(members) == 1 and _is_stacked(facts):  # a manual restore of one member drops the others from etcd's list
        masters += api_hosts
        api_hosts = ()
    known_addresses = {host.address for host in (*masters, *workers, *api_hosts)} | facts.machine.own_addresses
    return DiscoveredHosts(masters, (*api_hosts, *_api_servers_without_node(facts, known_addresses)), workers)


def _place_local_member(
    facts: HostFacts, address: str, drafts: list[DraftHost], nodes: tuple[Node, ...], *, is_empty: bool
) -> list[DraftHost]:
    """Give a member at `localhost` the only control plane Node that has no other member, or else the queried host.

    A manual restore leaves that peer URL, and etcd 3.5 may keep it in snapshots even after `member update`.
    """
    local_addresses = {"localhost", "127.0.0.1", "::1"} - {address}
    others = [draft for draft in drafts if draft.address not in local_addresses]
    has_one_local_member = len(others) == len(drafts) - 1
    if not has_one_local_member:
        return drafts
    names = {draft.name for draft in others}
    control_plane = [node for node in nodes if node.is_control_plane]
    without_member = [node for node in control_plane if node.name not in names]
    if len(without_member) != 1:
        if is_empty or any(draft.address == address for draft in others):  # an empty host may be another cluster's
            return drafts
        name = _find_node_name(facts.machine.own_addresses, facts.machine.hostname, nodes)
        return [*others, DraftHost(name or to_valid_name(facts.machine.hostname or address), address)]
    (node,) = without_member
    is_own = node.name == facts.machine.hostname or node.address in facts.machine.own_addresses
    return [*others, DraftHost(node.name, address) if is_own else _draft_from_node(node)]


def _is_stacked(facts: HostFacts) -> bool:
    """Return whether each API server has an etcd pod of its own, as kubeadm sets it up."""
    components = {pod.component for pod in (*facts.pods, *facts.moved_pods)}
    has_both = {ControlPlaneComponent.ETCD, ControlPlaneComponent.API_SERVER} <= components
    return has_both and all(is_loopback(url_host(url)) for url in facts.api.etcd_servers)


def _draft_master(
    facts: HostFacts, address: str, member: str, urls: Sequence[str], nodes: tuple[Node, ...]
) -> DraftHost:
    """Return the inventory entry for one member's host. ``facts`` and ``address`` belong to the queried master."""
    config = facts.member.config
    names, aliases = [url_host(url) for url in urls], config.aliases if config else {}
    candidates = [
        candidate for name in names for candidate in (*facts.machine.resolves.get(name, ()), aliases.get(name, name))
    ]
    if config:
        is_own = member == config.member or config.peer_url in urls
    else:
        is_own = member == facts.machine.hostname or not facts.machine.own_addresses.isdisjoint(candidates)
    if is_own:
        node = _find_node_name({*candidates, *facts.machine.own_addresses}, facts.machine.hostname, nodes)
        return DraftHost(node or member, address)
    best_address = next(
        (candidate for candidate in candidates if is_address(candidate)), candidates[0] if candidates else member
    )
    return DraftHost(_find_node_name(set(candidates), member, nodes) or member, best_address)


def _find_node_name(addresses: Collection[str], name: str, nodes: tuple[Node, ...]) -> str:
    """Return the name of the Node that has one of these addresses.

    If there is none, return ``name`` if a Node has that name, and otherwise an empty string.
    """
    for node in nodes:
        if node.address in addresses:
            return node.name
    return name if any(node.name == name for node in nodes) else ""


def _api_servers_without_node(facts: HostFacts, known_addresses: Collection[str]) -> Iterator[DraftHost]:
    """Yield the hosts of API servers that have no Node. Their leases in etcd reveal their addresses."""
    leases = facts.member.live.api_servers if facts.member.live else ()
    for number, address in enumerate(sorted(set(leases) - set(known_addresses)), 1):
        yield DraftHost(f"api-{number}", address)


def _draft_from_node(node: Node) -> DraftHost:
    return DraftHost(node.name, node.address or node.name)
