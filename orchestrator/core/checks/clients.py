"""Checks who else uses this etcd: what the inventory does not name is not stopped."""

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

_GOES_ON = "it would serve the objects that it remembers, and write them into the restored etcd"


def clients(inventory: Inventory, snapshot: SnapshotFacts | None, views: Mapping[str, HostFacts]) -> Iterator[Finding]:
    """Blocks if an API server that no host of the inventory runs uses the cluster now. Warns of other clients, and of
    API servers without a connection: they may run, or be gone."""
    known = _addresses(inventory, views)
    masters = {host.name: views[host.name].member.live for host in inventory.masters if host.name in views}
    live = {name: member for name, member in masters.items() if member}
    leased = {address for member in live.values() for address in member.api_servers}
    connected = {address for member in live.values() for address in member.clients}
    serving = _strangers(leased & connected, known)
    for address in serving:
        what = f"the API server at {address} uses this etcd, and no host of the inventory has that address: {_GOES_ON}"
        remedy = "name its host in the inventory (`api_servers`), or stop it for the time of the restore"
        yield block("unknown-api-server", "", what, remedy, can_override=True)
    for address in _strangers(leased.union(snapshot.api_servers if snapshot else ()), known | set(serving)):
        what = f"etcd knows an API server at {address}, an address of no host of the inventory: if it runs, {_GOES_ON}"
        remedy = "make sure that it is gone or stopped, or name its host in `api_servers`"
        yield warn("old-api-server", "", what, remedy)
    for name, member in live.items():
        if others := _strangers(member.clients, known | set(serving)):
            what = f"other machines are connected to its etcd: {join_names(others)}; a restore does not stop them"
            yield warn("other-clients", name, what, "find out what runs there, and restart it after the restore")


def _addresses(inventory: Inventory, views: Mapping[str, HostFacts]) -> set[str]:
    """All addresses of the inventory's hosts, each in its usual form."""
    found = {host.address for host in inventory.hosts}.union(*(view.machine.own_addresses for view in views.values()))
    return {str(ipaddress.ip_address(address)) for address in found if is_address(address)}


def _strangers(addresses: Iterable[str], known: Collection[str]) -> list[str]:
    return sorted({it for it in addresses if is_address(it) and not is_loopback(it) and it not in known})
