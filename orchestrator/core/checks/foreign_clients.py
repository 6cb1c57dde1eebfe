"""Check for etcd clients outside the inventory, which a restore does not stop."""

from __future__ import annotations

import ipaddress
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import TYPE_CHECKING

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_address, is_loopback
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.finding import Finding, block, warn
from orchestrator.core.text import join_names

if TYPE_CHECKING:
    from orchestrator.etcd.snapshot import SnapshotFacts

_CONSEQUENCE = "it would serve its cached objects, and write them into the restored etcd"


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
    leased = {address for member in live.values() for address in member.api_servers}
    connected = {address for member in live.values() for address in member.clients}
    serving = _foreign_addresses(leased & connected, own_addresses)
    for address in serving:
        what = (
            f"the API server at {address} uses this etcd, and no host of the inventory has that address: {_CONSEQUENCE}"
        )
        remedy = "name its host in the inventory (`api_servers`), or stop it for the duration of the restore"
        yield block("unknown-api-server", "", what, remedy, can_override=True)
    for address in _foreign_addresses(
        leased.union(snapshot.api_servers if snapshot else ()), own_addresses | set(serving)
    ):
        what = f"etcd lists an API server at {address}, which is not in the inventory: if it runs, {_CONSEQUENCE}"
        remedy = "make sure that it is gone or stopped, or name its host in `api_servers`"
        yield warn("old-api-server", "", what, remedy)
    for name, member in live.items():
        if others := _foreign_addresses(member.clients, own_addresses | set(serving)):
            what = f"other machines are connected to its etcd: {join_names(others)}; a restore does not stop them"
            yield warn("other-clients", name, what, "find out what runs there, and restart it after the restore")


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
