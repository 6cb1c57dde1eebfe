"""Check that the masters in the inventory are exactly the members of the etcd cluster."""

from collections.abc import Collection, Iterator, Sequence

from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.hosts.host_facts import HostFacts, LiveMember, has_started
from orchestrator.core.hosts.membership import Membership
from orchestrator.core.hosts.network import is_address, url_host
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import pluralize

_MEMBERS_REMEDY = "list every master once in the inventory, and make the manifests agree"


def check_membership(membership: Membership) -> Iterator[Finding]:
    """Block unless the masters of the inventory and the members of the cluster are the same set.

    The inventory and the running cluster are authoritative, but a manifest's initial cluster may be out of date. Some
    manifests keep the list from the time when their own member joined. Such a list may name members that have left, and
    omit members that joined later.
    """
    inventory = membership.inventory
    facts_by_host = {
        host.name: membership.facts[host.name] for host in inventory.masters if host.name in membership.facts
    }
    configs = {name: facts.member.config for name, facts in facts_by_host.items() if facts.member.config}
    if len(configs) != len(inventory.masters):
        return  # another check reports an unreadable configuration
    names = [etcd.member for etcd in configs.values()]
    lost_count = len(inventory.left_out)
    for host, etcd in configs.items():
        yield from _check_initial_cluster(host, etcd, names, lost_count)
    urls: dict[str, set[str]] = {}
    for name, url in (pair for etcd in configs.values() for pair in etcd.membership.items()):
        urls.setdefault(name, set()).add(url)
    complete_lists = {tuple(sorted(etcd.initial_cluster.items())) for etcd in configs.values() if etcd.lists_all}
    if len(complete_lists) > 1 or any(len(member_urls) > 1 for member_urls in urls.values()):
        yield block(Check.MEMBERS, "", "the manifests of the masters list different peer URLs", _MEMBERS_REMEDY)
    if len({etcd.token for etcd in configs.values() if etcd.lists_all}) > 1:  # a member that joins later needs no token
        yield block(Check.MEMBERS, "", "the manifests of the masters have different cluster tokens", _MEMBERS_REMEDY)
    live_members = [facts.member.live for facts in facts_by_host.values() if facts.member.live]
    for host, etcd in configs.items():
        yield from _check_advertised_url(
            facts_by_host[host], etcd, live_members, has_peers=len(configs) + lost_count > 1
        )
    for host, facts in facts_by_host.items():
        if facts.member.live:
            yield from _check_unknown_members(host, facts.member.live, membership, names)


def _check_initial_cluster(host: str, etcd: EtcdConfig, names: Sequence[str], lost_count: int) -> Iterator[Finding]:
    """Compare the initial cluster in one master's manifest with the member names of all masters.

    ``lost_count`` is the number of masters that the operator has declared lost. The manifest may still list them.
    """
    others = set(etcd.initial_cluster) - set(names)
    absent = set(names) - set(etcd.initial_cluster)
    if names.count(etcd.member) > 1 or (etcd.lists_all and (absent or len(others) != lost_count)):
        listed = ", ".join(sorted(etcd.initial_cluster))
        what = f"its manifest lists the members {listed}; the masters are {', '.join(sorted(names))}"
        yield block(Check.MEMBERS, host, what + (f", and {lost_count} excluded" if lost_count else ""), _MEMBERS_REMEDY)
    elif etcd.initial_cluster.get(etcd.member) != etcd.peer_urls:
        what = f"its peer URL is {etcd.peer_urls}, but its manifest lists another one"
        if etcd.lists_all:
            yield block(Check.MEMBERS, host, what, _MEMBERS_REMEDY)
        else:  # etcd ignores the list once it has data
            yield warn(Check.OLD_MEMBERS, host, what, "if it got a new address or name long ago, ignore this")
    elif not etcd.lists_all and len(others) > lost_count:
        what = f"its manifest lists {', '.join(sorted(others))}, which no master of the inventory runs"
        yield warn(
            Check.OLD_MEMBERS, host, what, "if it left the cluster long ago, ignore this; else add it to the inventory"
        )


def _check_advertised_url(
    facts: HostFacts, etcd: EtcdConfig, live_members: Sequence[LiveMember], *, has_peers: bool
) -> Iterator[Finding]:
    """Block if a member advertises etcd's default peer URL, or an address that its host does not have.

    etcd ignores `initial-advertise-peer-urls` once it has data, but a restore makes that setting the member's peer URL.
    The address of a NAT gateway is accepted if the member list has the same URL.
    """
    address = url_host(etcd.peer_url)
    own = facts.machine.own_addresses
    listed = {*live.members.get(etcd.member, ()) for live in live_members}
    listed = listed or set(etcd.initial_cluster.get(etcd.member, etcd.peer_url).split(","))
    remedy = "set its initial-advertise-peer-urls to the URL at which its peers reach it"
    if address == "localhost" and has_peers:
        yield block(Check.MEMBERS, facts.host, f"it advertises {etcd.peer_url}, which peers cannot reach", remedy)
    elif is_address(address) and own and address not in own and etcd.peer_url not in listed:
        what = f"it advertises {etcd.peer_url}, which is not this host; its peers know it as {min(listed)}"
        yield block(Check.MEMBERS, facts.host, what, remedy)


def _check_unknown_members(
    host: str, live: LiveMember, membership: Membership, names: Collection[str]
) -> Iterator[Finding]:
    """Block if the running cluster has members that are neither masters of the inventory nor declared lost."""
    matched = membership.match(live)
    unknown = sorted(live.members.keys() - {*matched.values(), *names})
    if gone := [key for key in unknown if membership.is_gone(key, live)]:
        what = f"the running cluster lists {_label(gone, live)}, which is gone: the restored cluster will not have it"
        yield warn(Check.OLD_MEMBERS, host, what, "never start it on its old disk")
    strangers = [key for key in unknown if key not in gone]
    # A lost master may share no name with its member.
    unmatched = [lost for lost in membership.unconfigured if lost.name not in matched]
    if len(strangers) > len(unmatched):
        yield block(
            Check.UNKNOWN_MEMBER,
            host,
            f"the running cluster has {pluralize(len(live.members), 'member')}, and no master of the inventory is "
            f"{_label(strangers, live)}",
            f"add its host to the inventory; if it is permanently lost: --gone {strangers[0]}",
        )


def _label(keys: Sequence[str], live: LiveMember) -> str:
    return ", ".join(key if has_started(key, live.members[key]) else f"{key} (never started)" for key in keys)
