"""Addresses of hosts: in URLs, in the files of their kernels, and as other masters reach them."""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Iterable
from urllib.parse import urlsplit

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host

SSH_PORT = 22

_ROUTE = re.compile(r"\S+\s+[0-9A-F]{8}(?:\s+\S+){5}\s+[0-9A-F]{8}(?!\S)")  # destination and mask


def name_of(url: str) -> str:
    """The host name or address that a URL names."""
    return urlsplit(url).hostname or ""


def port_of(url: str) -> int:
    """The port that a URL names."""
    return urlsplit(url).port or (443 if url.startswith("https:") else 80)


def ports_in(urls: str) -> frozenset[int]:
    """Return the ports that the URLs in a text name."""
    return frozenset(int(port) for port in re.findall(r":([0-9]{1,5})/?(?=[,;\s]|$)", urls))


def is_address(text: str) -> bool:
    """Whether the text is an IP address rather than a name."""
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def needs_resolving(name: str) -> bool:
    """Whether a peer's name must lead to its host. An address needs nothing, and only a single member is localhost."""
    return not is_address(name) and name != "localhost"


def is_loopback(text: str) -> bool:
    """Whether the text is an address that every host has for itself."""
    return is_address(text) and ipaddress.ip_address(text).is_loopback


def peer_address(host: Host, view: HostFacts) -> str:
    """The address at which other masters reach this one, by the best evidence."""
    return peer_addresses(host, view)[0]


def api_addresses(host: Host, view: HostFacts) -> tuple[str, ...]:
    """The addresses at which a host may reach its own API server. A balancer may use the port at other ones."""
    return (view.api.address,) if view.api.address else tuple(dict.fromkeys(("127.0.0.1", peer_address(host, view))))


def peer_addresses(host: Host, view: HostFacts) -> tuple[str, ...]:
    """The addresses at which other masters may reach this one. More than one: nothing shows which it is.

    Behind a translating gateway the address that the laptop uses is not one of the host's own. Others of its own lead
    nowhere: those of bridges for containers. SSH may have a network of its own. The first of these that the host has
    decides:

    1. The inventory's address, if the member listens there or its peer URL leads there.
    2. Where its peer URL leads. A name may have several addresses: each of them will do.
    3. The inventory's address, unless the member listens at another one.
    4. Where the member listens.
    5. An address in the network of the default route.
    """
    own = {address for address in view.machine.own_addresses if not is_loopback(address)}
    if is_loopback(host.address) or not own:
        return (host.address,)
    witnesses = [{host.address}]
    if etcd := view.member.config:
        ssh = set() if etcd.address in own - {host.address} else {host.address}
        peer = {name_of(etcd.peer_url), *view.machine.resolves.get(name_of(etcd.peer_url), ())}
        one_of_peer = [peer & {etcd.address}, peer & view.machine.routed_addresses, set(_sorted(own & peer)[:1])]
        witnesses = [ssh & {etcd.address, *peer}, *one_of_peer, ssh, {etcd.address}]
    found = next((own & named for named in (*witnesses, view.machine.routed_addresses) if own & named), own)
    return _sorted(found)


def _sorted(addresses: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(addresses, key=lambda it: (":" in it, ipaddress.ip_address(it))))


def ssh_places(host: Host, view: HostFacts, port: int) -> tuple[tuple[str, int], ...]:
    """Addresses and ports at which other masters may reach this one's sshd, the likeliest first.

    The laptop's address for it may be a gateway's. Loopback addresses are left out: each host reaches itself there.
    """
    own = peer_address(host, view)
    places = dict.fromkeys(((host.address, port), (own, port), (own, SSH_PORT)))
    return tuple(place for place in places if not (is_address(place[0]) and ipaddress.ip_address(place[0]).is_loopback))


def parse_own_addresses(fib_trie: str, if_inet6: str = "") -> frozenset[str]:
    """Parse two files of /proc/net -> the host's own addresses, without those of a link alone.

    In the routing trie a `host LOCAL` line follows its address; the other file has address, index, prefix length and
    scope in hex (Linux, net/ipv6/addrconf.c, if6_seq_show): 20 is a link's.
    """
    own = re.findall(r"\|-- ([0-9.]+)\n\s+/32 host LOCAL", fib_trie)
    for number in re.findall(r"^([0-9a-f]{32}) \S+ \S+ (?!20)", if_inet6, re.MULTILINE):
        own.append(str(ipaddress.ip_address(bytes.fromhex(number))))
    return frozenset(filter(is_address, own))


def parse_routed_addresses(routes: str, own: frozenset[str]) -> frozenset[str]:
    """Parse /proc/net/route -> the host's own addresses in the networks of the default route's interface.

    Its numbers are 32-bit words in hex, with their bytes reversed (little-endian).
    """
    rows = [line.split() for line in routes.splitlines() if _ROUTE.match(line)]
    devices = {row[0] for row in rows if row[1] == row[7] == "00000000"}
    networks = [
        (int.from_bytes(bytes.fromhex(row[1]), "little"), int.from_bytes(bytes.fromhex(row[7]), "little"))
        for row in rows
        if row[0] in devices and row[7] != "00000000" and row[2] == "00000000"
    ]
    numbers = {address: int(ipaddress.IPv4Address(address)) for address in own if ":" not in address}
    return frozenset(
        address for address, number in numbers.items() if any(number & mask == network for network, mask in networks)
    )


def parse_names(text: str) -> dict[str, tuple[str, ...]]:
    """Parse lines of name and address -> the addresses by name."""
    names: dict[str, list[str]] = {}
    for line in text.splitlines():
        name, _, address = line.partition(" ")
        if address:
            names.setdefault(name, []).append(address)
    return {name: tuple(addresses) for name, addresses in names.items()}
