"""The hosts file entries that a master needs to reach its peers while cluster DNS is down.

Source: the agent vendor's page "Backup and restore of etcd database", "Manually restoring a snapshot": the peers' names
are not part of cluster DNS.
"""

from collections.abc import Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_loopback, needs_resolving, peer_address, url_host
from orchestrator.core.inventory.inventory import Host


def peer_names(masters: Mapping[str, Host], facts_by_host: Mapping[str, HostFacts]) -> dict[str, str]:
    """Return the address to which each peer's name must resolve. Peer URLs with an IP address are skipped."""
    names: dict[str, str] = {}
    for name, host in masters.items():
        etcd = facts_by_host[name].member.config
        if etcd and needs_resolving(peer := url_host(etcd.peer_url)):
            # If the name already resolves to the inventory's address, keep that address: it may be a NAT gateway's.
            is_inventory_address = host.address in facts_by_host[name].machine.resolves.get(peer, ())
            names[peer] = host.address if is_inventory_address else peer_address(host, facts_by_host[name])
    return names


def needed_names(facts: HostFacts, names: Mapping[str, str]) -> dict[str, str]:
    """Return the names that must resolve on this master, with their addresses.

    ``names`` is the result of ``peer_names``. The master's own name is left out if the master resolves it to a loopback
    address, which is the default on Debian.
    """
    own = url_host(facts.member.config.peer_url) if facts.member.config else ""
    own_is_loopback = any(is_loopback(address) for address in facts.machine.resolves.get(own, ()))
    return {name: address for name, address in names.items() if not (name == own and own_is_loopback)}


def missing_names(facts: HostFacts, names: Mapping[str, str]) -> dict[str, str]:
    """Return the needed names that do not resolve to the right address on this master."""
    resolved = facts.machine.resolves
    return {
        name: address for name, address in needed_names(facts, names).items() if address not in resolved.get(name, ())
    }


def hosts_file_block(missing: Mapping[str, str]) -> str:
    """Return the hosts file entries for these names.

    A restore inserts them between two comment lines that mark the entries as this program's.
    """
    return "\n".join(f"{address}\t{name}" for name, address in sorted(missing.items()))


def can_remove_hosts_block(facts: HostFacts, missing: Mapping[str, str]) -> bool:
    """Return whether the added hosts file entries can be removed after the restore.

    The entries are dispensable if the member's pod resolves the names through its `hostAliases`, or if the member had a
    quorum before they were added.
    """
    if facts.member.config and set(missing) <= facts.member.config.aliases.keys():
        return True
    return facts.member.has_quorum
