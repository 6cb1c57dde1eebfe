"""Checks of the membership: the masters of the inventory must be the members of the cluster."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, has_started
from orchestrator.core.hosts.network import is_address, name_of
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import pluralize

_ALL_MEMBERS = "name every master once in the inventory, and make the manifests agree"


def members_fit(inventory: Inventory, views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Blocks unless the masters of the inventory and the members of the cluster are the same set.

    The inventory and the running cluster decide. A manifest that lists the members of the time when its own joined may
    name some that left long ago, and miss some that joined since.
    """
    known = {name: view.member.config for name, view in views.items() if view.member.config}
    if len(known) != len(inventory.masters):
        return  # what could not be read has its own finding
    names = [etcd.member for etcd in known.values()]
    gone = len(inventory.left_out)
    yield from (finding for host, etcd in known.items() for finding in _own_list(host, etcd, names, gone))
    urls: dict[str, set[str]] = {}
    for name, url in (pair for etcd in known.values() for pair in etcd.membership.items()):
        urls.setdefault(name, set()).add(url)
    whole = {tuple(sorted(etcd.initial_cluster.items())) for etcd in known.values() if etcd.lists_all}
    if len(whole) > 1 or any(len(found) > 1 for found in urls.values()):
        yield block("members", "", "the manifests of the masters list different peer URLs", _ALL_MEMBERS)
    if len({etcd.token for etcd in known.values() if etcd.lists_all}) > 1:  # a member that joins needs none
        yield block("members", "", "the manifests of the masters have different cluster tokens", _ALL_MEMBERS)
    lives = [view.member.live for view in views.values() if view.member.live]
    for host, etcd in known.items():
        yield from _unreachable(views[host], etcd, lives, has_peers=len(known) + gone > 1)
    for host, view in views.items():
        if view.member.live:
            yield from _strangers(host, view.member.live, known.values(), inventory)


def _own_list(host: str, etcd: EtcdConfig, names: Sequence[str], gone: int) -> Iterator[Finding]:
    """Compares the members that one master's manifest lists with the members of all masters."""
    others, absent = set(etcd.initial_cluster) - set(names), set(names) - set(etcd.initial_cluster)
    if names.count(etcd.member) > 1 or (etcd.lists_all and (absent or len(others) != gone)):
        listed = ", ".join(sorted(etcd.initial_cluster))
        what = f"its manifest lists the members {listed}; the masters are {', '.join(sorted(names))}"
        yield block("members", host, what + (f", and {gone} left out" if gone else ""), _ALL_MEMBERS)
    elif etcd.initial_cluster.get(etcd.member) != etcd.peer_urls:
        what = f"its peer URL is {etcd.peer_urls}, but its manifest lists another one"
        if etcd.lists_all:
            yield block("members", host, what, _ALL_MEMBERS)
        else:  # etcd ignores the list once it has data
            yield warn("old-members", host, what, "if it got a new address or name long ago, ignore this")
    elif not etcd.lists_all and len(others) > gone:
        what = f"its manifest lists {', '.join(sorted(others))}, which no master of the inventory runs"
        yield warn(
            "old-members", host, what, "if it left the cluster long ago, ignore this; else add it to the inventory"
        )


def _unreachable(
    view: HostFacts, etcd: EtcdConfig, lives: Sequence[LiveMember], *, has_peers: bool
) -> Iterator[Finding]:
    """Blocks if a member advertises etcd's default, or an address that its host no longer has. etcd ignores that
    setting once it has data, but a restore makes it the peer URL. A gateway's address passes if peers list it."""
    address, own = name_of(etcd.peer_url), view.machine.own_addresses
    listed = {url for live in lives for url in live.members.get(etcd.member, ())}
    listed = listed or set(etcd.initial_cluster.get(etcd.member, etcd.peer_url).split(","))
    remedy = "set its initial-advertise-peer-urls to the URL at which its peers reach it"
    if address == "localhost" and has_peers:
        yield block("members", view.host, f"it advertises {etcd.peer_url}, which no peer reaches", remedy)
    elif is_address(address) and own and address not in own and etcd.peer_url not in listed:
        what = f"it advertises {etcd.peer_url}, which is not this host; its peers know it as {min(listed)}"
        yield block("members", view.host, what, remedy)


def _strangers(host: str, live: LiveMember, known: Collection[EtcdConfig], inventory: Inventory) -> Iterator[Finding]:
    """Blocks if the running cluster has members that are neither masters nor lost."""
    masters = {etcd.member for etcd in known} | {etcd.peer_url for etcd in known}
    strangers = {
        name if has_started(name, urls) else f"{name} (never started)": (name, urls)
        for name, urls in live.members.items()
        if not masters & {name, *urls}
    }
    gone = {words for words, (name, urls) in strangers.items() if not {name, *urls}.isdisjoint(inventory.gone)}
    if gone:
        what = (
            f"the running cluster lists {', '.join(sorted(gone))}, which is gone: the restored cluster does not have it"
        )
        yield warn("old-members", host, what, "never start it on its old disk")
    rest = {words: member for words, member in strangers.items() if words not in gone}
    lost = {host.address for host in inventory.left_out}
    unexplained = {words for words, (_, urls) in rest.items() if not {name_of(url) for url in urls} & lost}
    # A lost master's peer URL may have a name instead of its address.
    if len(rest) > len(lost):
        extra = sorted(unexplained or rest)
        yield block(
            "unknown-member",
            host,
            f"the running cluster has {pluralize(len(live.members), 'member')}, and no master of the inventory is "
            f"{', '.join(extra)}",
            f"add its host to the inventory; if it is gone for good: --gone {rest[extra[0]][0]}",
        )
