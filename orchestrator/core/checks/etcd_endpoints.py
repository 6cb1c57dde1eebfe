"""Check that the API servers use this cluster's etcd members, and that nothing else does.

A restore does not stop clients that are outside the inventory.
"""

import ipaddress
from collections.abc import Collection, Iterable, Iterator, Mapping

from orchestrator.core.hosts.etcd_urls import answer_at, leads_to
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_address, is_loopback, url_host, url_ports
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import join_names
from orchestrator.etcd.snapshot import SnapshotFacts

_CONSEQUENCE = "it would serve its cached objects, and write them into the restored etcd"


def check_etcd_endpoints(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Report API servers that store objects in another etcd, or that share this etcd with another cluster."""
    servers = {host.name: facts_by_host[host.name] for host in inventory.hosts_to_stop if host.name in facts_by_host}
    servers = {name: facts for name, facts in servers.items() if facts.api.is_installed}
    prefixes = {facts.api.etcd_prefix: name for name, facts in sorted(servers.items(), reverse=True)}
    if len(prefixes) > 1:
        users = ", ".join(f"{name} {prefix}" for prefix, name in sorted(prefixes.items()))
        yield block(
            Check.ETCD_PREFIX,
            "",
            f"the API servers use different --etcd-prefix values, so two clusters share this etcd: {users}",
            "a restore reverts both clusters; to accept that, keep only one cluster's API servers in the inventory",
        )
    for facts in servers.values():
        yield from _check_etcd_servers(facts, inventory, facts_by_host)
    if overrides := sorted({*facts.api.etcd_overrides for facts in servers.values()}):
        yield warn(
            Check.ETCD_OVERRIDES,
            "",
            f"the API servers keep some objects in another etcd, which is not in the snapshot: {', '.join(overrides)}",
            "a restore leaves that etcd alone; if it holds only events, no action is needed",
        )


def _check_etcd_servers(
    facts: HostFacts, inventory: Inventory, facts_by_host: Mapping[str, HostFacts]
) -> Iterator[Finding]:
    """Block unless each etcd URL is a master's, or has responded as the masters' cluster, as a load balancer does."""
    masters = [facts_by_host[host.name] for host in inventory.masters if host.name in facts_by_host]
    urls = facts.api.etcd_servers
    unverified = [url for url in urls if not _leads_to_any(url, facts, masters)]
    master_endpoints = _master_names_and_addresses(inventory, facts_by_host)
    configs = filter(None, (other.member.config for other in facts_by_host.values()))
    ports = {*config.client_ports for config in configs}
    doubted = [url for url in unverified if _points_outside_cluster(url, facts, master_endpoints)]
    if doubted:
        what = f"its API server uses {', '.join(doubted)}, which is not a master of the inventory"
    elif unverified and _uses_other_ports(facts, ports):
        doubted = unverified
        what = f"its API server uses {', '.join(doubted)}, but the members listen on other ports"
    else:
        return
    answer = next(filter(None, (answer_at(url, facts) for url in doubted)), None)
    if answer is None:
        what += "; etcd does not respond there, so the cluster behind it is unknown"
        remedy = "if it is a load balancer for the masters: --override etcd-servers; otherwise list that etcd's hosts"
    elif any(master.member.live for master in masters):
        what += f"; another etcd cluster responds there, with the id {answer.cluster_id}"
        remedy = "a restore would not change what this API server serves: list that etcd's hosts"
    else:
        what += f"; the etcd cluster {answer.cluster_id} responds there, although no member on the masters does"
        remedy = "find out where it runs, and list its hosts"
    yield block(Check.ETCD_SERVERS, facts.host, what, f"{remedy} under `masters`", can_override=True)


def _leads_to_any(url: str, facts: HostFacts, masters: list[HostFacts]) -> bool:
    return any(leads_to(url, facts, master) for master in masters)


def _uses_other_ports(facts: HostFacts, member_ports: set[int]) -> bool:
    """Return whether none of the API server's etcd URLs has a port on which a member serves clients."""
    used = url_ports(",".join(facts.api.etcd_servers))
    return bool(used and member_ports) and used.isdisjoint(member_ports)


def _master_names_and_addresses(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> frozenset[str]:
    """Return every name and address of the masters, including the masters that were declared lost."""
    endpoints = {"localhost", "127.0.0.1", "::1"}
    for host in (*inventory.masters, *inventory.left_out):
        endpoints |= {host.address, host.name, host.node}
        if facts := facts_by_host.get(host.name):
            endpoints |= {facts.machine.hostname, *facts.machine.own_addresses}
            if etcd := facts.member.config:
                urls = (etcd.client_url, etcd.peer_url, *etcd.initial_cluster.values())
                endpoints |= {*etcd.aliases, *(url_host(url) for url in urls)}
    return frozenset(endpoints)


def _points_outside_cluster(url: str, facts: HostFacts, master_endpoints: frozenset[str]) -> bool:
    """Return whether an etcd URL is certain to point to a host that is not a master.

    The result is False for a name that does not resolve, because such a name is inconclusive.
    """
    name = url_host(url)
    addresses = (name,) if is_address(name) else facts.machine.resolves.get(name, ())
    return name not in master_endpoints and bool(addresses) and not master_endpoints & set(addresses)


def check_foreign_clients(
    inventory: Inventory, snapshot: SnapshotFacts | None, facts_by_host: Mapping[str, HostFacts]
) -> Iterator[Finding]:
    """Block if an API server outside the inventory is using this etcd.

    Warn about any other client outside the inventory. Also warn about an unknown API server that has a lease in etcd or
    in the snapshot but no connection to etcd, because that server may be either running or gone.
    """
    own_addresses = _inventory_addresses(inventory, facts_by_host)
    masters = {
        host.name: facts_by_host[host.name].member.live for host in inventory.masters if host.name in facts_by_host
    }
    live = {name: member for name, member in masters.items() if member}
    leased = {*member.api_servers for member in live.values()}
    connected = {*member.clients for member in live.values()}
    serving = _foreign_addresses(leased & connected, own_addresses)
    for address in serving:
        what = (
            f"the API server at {address} uses this etcd, and no host of the inventory has that address: {_CONSEQUENCE}"
        )
        remedy = "add its host to the inventory (`api_servers`), or stop it for the duration of the restore"
        yield block(Check.UNKNOWN_API_SERVER, "", what, remedy, can_override=True)
    for address in _foreign_addresses(
        leased.union(snapshot.api_servers if snapshot else ()), own_addresses | set(serving)
    ):
        what = f"etcd lists an API server at {address}, which is not in the inventory: if it runs, {_CONSEQUENCE}"
        remedy = "make sure that it is gone or stopped, or add its host to `api_servers`"
        yield warn(Check.OLD_API_SERVER, "", what, remedy)
    for name, member in live.items():
        if others := _foreign_addresses(member.clients, own_addresses | set(serving)):
            what = f"other machines are connected to its etcd: {join_names(others)}; a restore does not stop them"
            yield warn(Check.OTHER_CLIENTS, name, what, "find out what runs there, and restart it after the restore")


def _inventory_addresses(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> set[str]:
    """Return all IP addresses of the inventory's hosts, in canonical form."""
    addresses = {host.address for host in inventory.hosts}.union(
        *(facts.machine.own_addresses for facts in facts_by_host.values())
    )
    return {str(ipaddress.ip_address(address)) for address in addresses if is_address(address)}


def _foreign_addresses(addresses: Iterable[str], own_addresses: Collection[str]) -> list[str]:
    return sorted(
        {
            address
            for address in addresses
            if is_address(address) and not is_loopback(address) and address not in own_addresses
        }
    )
