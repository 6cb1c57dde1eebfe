"""Checks of the API servers as clients of etcd: do they use this cluster's members, and nobody else's keys. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_address, name_of, ports_in
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, block, warn


def etcd_clients(inventory: Inventory, views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Findings for API servers that keep objects elsewhere, or share this etcd with another cluster."""
    servers = {host.name: views[host.name] for host in inventory.stopped if host.name in views}
    servers = {name: view for name, view in servers.items() if view.api.is_installed}
    prefixes = {view.api.etcd_prefix: name for name, view in sorted(servers.items(), reverse=True)}
    if len(prefixes) > 1:
        users = ", ".join(f"{name} {prefix}" for prefix, name in sorted(prefixes.items()))
        yield block(
            "etcd-prefix",
            "",
            f"the API servers use different --etcd-prefix values, so two clusters share this etcd: {users}",
            "name only the API servers of one cluster; a restore changes the data of both",
        )
    known = _known(inventory, views)
    ports = {port for view in views.values() if view.member.config for port in view.member.config.client_ports}
    for name, view in servers.items():
        if strange := [url for url in view.api.etcd_servers if _leads_away(url, view, known)]:
            yield block(
                "etcd-servers",
                name,
                f"its API server uses {', '.join(strange)}, which is not a master of the inventory",
                "name every etcd host under `masters`; if it is a balancer before them: --override etcd-servers",
                can_override=True,
            )
        elif _uses_other_ports(view, ports):
            what = f"its API server uses {', '.join(view.api.etcd_servers)}, but the members serve other ports"
            remedy = "find the etcd that it uses; if that is a proxy for these members: --override etcd-servers"
            yield block("etcd-servers", name, what, remedy, can_override=True)
    if overrides := sorted({text for view in servers.values() for text in view.api.etcd_overrides}):
        yield warn(
            "etcd-overrides",
            "",
            f"the API servers keep some objects in another etcd, which is not in the snapshot: {', '.join(overrides)}",
            "that etcd keeps its present data; for events, no more is needed",
        )


def _uses_other_ports(view: HostFacts, member_ports: set[int]) -> bool:
    used = ports_in(",".join(view.api.etcd_servers))
    return bool(used and member_ports) and used.isdisjoint(member_ports)


def _known(inventory: Inventory, views: Mapping[str, HostFacts]) -> frozenset[str]:
    """Every name and address of the masters, also of those that are left out."""
    found = {"localhost", "127.0.0.1", "::1"}
    for host in (*inventory.masters, *inventory.left_out):
        found |= {host.address, host.name, host.node}
        if view := views.get(host.name):
            found |= {view.machine.hostname, *view.machine.own_addresses}
            if etcd := view.member.config:
                urls = (etcd.client_url, etcd.peer_url, *etcd.initial_cluster.values())
                found |= {*etcd.aliases, *(name_of(url) for url in urls)}
    return frozenset(found)


def _leads_away(url: str, view: HostFacts, known: frozenset[str]) -> bool:
    """Whether an endpoint is known to be no master. A name that does not resolve proves nothing."""
    name = name_of(url)
    addresses = (name,) if is_address(name) else view.machine.resolves.get(name, ())
    return name not in known and bool(addresses) and not known & set(addresses)
