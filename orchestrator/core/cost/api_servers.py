"""Tell the API servers that were removed since the snapshot from those that are only down."""

from collections.abc import Mapping
from copy import replace

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.cost import MASTER_LEASES, Changes, Cost


def without_staying_api_servers(cost: Cost, inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> Cost:
    """Return the cost without the expired leases of the API servers that the restore starts.

    An API server's lease expires seconds after it stops, so the live data lacks the leases of all that are down.
    """
    staying = _control_plane_addresses(inventory, facts_by_host)
    rows = []
    for row in cost.resources:
        if row.resource != MASTER_LEASES:
            rows.append(row)
            continue
        removed = tuple(address for address in row.deleted.names if address not in staying)
        unnamed = row.deleted.total - len(row.deleted.names)
        rows.append(replace(row, deleted=Changes(total=len(removed) + unnamed, names=removed)))
    return replace(cost, resources=tuple(rows))


def _control_plane_addresses(inventory: Inventory, facts_by_host: Mapping[str, HostFacts]) -> set[str]:
    addresses = set()
    for host in inventory.hosts_to_stop:
        addresses.add(host.address)
        if facts := facts_by_host.get(host.name):
            addresses |= facts.machine.own_addresses
            # Behind NAT, the advertised address is on no interface.
            flags = dict(facts.api.flags) | facts.pod_flags(ControlPlaneComponent.API_SERVER)
            if advertised := flags.get("advertise-address"):
                addresses.add(advertised)
    return addresses
