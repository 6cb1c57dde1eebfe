"""The lines of the hosts file that a master needs while cluster DNS is down. Pure.

Vendor's page, "Manually restoring a snapshot": the peers' names are not part of cluster DNS.
"""

from __future__ import annotations

from collections.abc import Mapping

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.network import is_loopback, name_of, needs_resolving, peer_address
from orchestrator.core.inventory.inventory import Host


def peer_names(masters: Mapping[str, Host], views: Mapping[str, HostFacts]) -> dict[str, str]:
    """Every peer's name and the address that it must resolve to. Peer URLs with an address need no name."""
    names: dict[str, str] = {}
    for name, host in masters.items():
        etcd = views[name].member.config
        if etcd and needs_resolving(peer := name_of(etcd.peer_url)):
            is_translated = host.address in views[name].machine.resolves.get(peer, ())  # it may be a gateway's
            names[peer] = host.address if is_translated else peer_address(host, views[name])
    return names


def needed_names(view: HostFacts, names: Mapping[str, str]) -> dict[str, str]:
    """The names that must resolve to their address on this master: all but its own, if that is a loopback address
    there, as Debian writes it."""
    own = name_of(view.member.config.peer_url) if view.member.config else ""
    is_itself = any(is_loopback(address) for address in view.machine.resolves.get(own, ()))
    return {name: address for name, address in names.items() if not (name == own and is_itself)}


def missing_names(view: HostFacts, names: Mapping[str, str]) -> dict[str, str]:
    """The needed names that do not resolve to their address on this master."""
    found = view.machine.resolves
    return {name: address for name, address in needed_names(view, names).items() if address not in found.get(name, ())}


def block_for(missing: Mapping[str, str]) -> str:
    """The lines to put between our two markers in the hosts file."""
    return "\n".join(f"{address}\t{name}" for name, address in sorted(missing.items()))


def removable(view: HostFacts, missing: Mapping[str, str]) -> bool:
    """Whether the member reaches its peers without the block: its pod resolves the names itself, or it had a quorum."""
    if view.member.config and set(missing) <= view.member.config.aliases.keys():
        return True
    return view.member.has_quorum
