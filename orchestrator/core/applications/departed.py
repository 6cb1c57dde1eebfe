"""The inventory's workers that have left the cluster."""

from collections.abc import Collection, Mapping
from contextlib import suppress

from orchestrator.core.applications.forecast_input import ForecastInput
from orchestrator.core.hosts.network import is_address
from orchestrator.core.inventory.inventory import Host, Inventory
from orchestrator.kubernetes.fields import ObjectError
from orchestrator.kubernetes.nodes import read_node
from orchestrator.kubernetes.outline_store import OutlineStore


def departed_workers(forecast_input: ForecastInput, inventory: Inventory, silent: Collection[Host]) -> list[str]:
    """Return those whose Nodes have left. A ``node`` may be only a guess, so no live Node may have their address."""
    suspects = [host for host in silent if forecast_input.has_left(host.node)]
    if forecast_input.live is None or not suspects:
        return []
    addresses = _node_addresses(forecast_input.live)
    in_use = set(addresses.values())
    known = forecast_input.snapshot.names("Node")
    has_node_addresses = _has_node_addresses(inventory, silent, addresses)

    def is_identified(host: Host) -> bool:
        # By its name, a worker that left before the snapshot looks like one whose Node has another name.
        return host.node in known or (has_node_addresses and is_address(host.address))

    without_node = [host for host in suspects if host.address not in in_use]
    return [host.name for host in without_node if is_identified(host)]


def _node_addresses(store: OutlineStore) -> dict[str, str]:
    addresses = dict.fromkeys(store.names("Node"), "")
    for name in addresses:
        with suppress(ObjectError):
            addresses[name] = read_node(store.plain_value("Node", name)).address
    return addresses


def _has_node_addresses(inventory: Inventory, silent: Collection[Host], addresses: Mapping[str, str]) -> bool:
    """Return whether the inventory lists the Nodes' own addresses, not public ones or those of another network."""
    if not all(addresses.values()):
        return False
    silent_names = {host.name for host in silent}
    reached = [host for host in inventory.workers if host.name not in silent_names]
    workers = [host for host in reached if host.node in addresses]
    if workers:
        return all(addresses[host.node] == host.address for host in workers)
    return any(addresses.get(host.node) == host.address for host in inventory.masters)
