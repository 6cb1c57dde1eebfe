"""Host addresses and sockets: parse them from URLs and /proc/net, and choose those that other masters can reach."""

import ipaddress
import re
from collections.abc import Iterable, Sequence
from functools import lru_cache
from urllib.parse import urlsplit

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host

SSH_PORT = 22

_ROUTE = re.compile(r"\S+\s+[0-9A-F]{8}(?:\s+\S+){5}\s+[0-9A-F]{8}(?!\S)")  # a row with a valid destination and mask


def url_host(url: str) -> str:
    """Return the host of a URL; empty if the URL is malformed."""
    try:
        return urlsplit(url).hostname or ""
    except ValueError:
        return ""


def url_port(url: str) -> int:
    """Return the port of a URL, or the default port of its scheme; 0 if the URL is malformed."""
    try:
        return urlsplit(url).port or (443 if url.startswith("https:") else 80)
    except ValueError:
        return 0


def url_ports(urls: str) -> frozenset[int]:
    """Return the explicit ports of all URLs in a text."""
    return frozenset(int(port) for port in re.findall(r":([0-9]{1,5})/?(?=[,;\s]|$)", urls))


@lru_cache  # parsing is slow, and every check and step of a host asks for the same few addresses
def is_address(text: str) -> bool:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return False
    return True


def needs_resolving(name: str) -> bool:
    """Return whether the host in a peer URL is a name that must be resolved.

    This is false for an IP address, and for `localhost`, which only a single-member cluster can use.
    """
    return not is_address(name) and name != "localhost"


@lru_cache
def is_loopback(text: str) -> bool:
    return is_address(text) and ipaddress.ip_address(text).is_loopback


def are_local(urls: Sequence[str], bound_address: str, port: int, facts: HostFacts) -> bool:
    """Return whether there is at least one URL, and every URL points to the local server on ``port``.

    If the server listens only on ``bound_address``, the host's other addresses do not count: a proxy to other hosts may
    use the same port there.
    """

    def is_local(name: str) -> bool:
        addresses = ("127.0.0.1",) if name == "localhost" else facts.machine.resolves.get(name) or (name,)
        if bound_address:
            return all(address == bound_address for address in addresses)
        return all(is_loopback(address) or address in facts.machine.own_addresses for address in addresses)

    if not urls:
        return False
    return all(is_local(url_host(url)) and url_port(url) == port for url in urls)


def uses_only_own_member(facts: HostFacts) -> bool:
    """Return whether the host's API server uses the host's etcd member directly, and no other."""
    etcd = facts.member.config
    if etcd is None:
        return False
    if etcd.client_url.startswith("unix"):
        return facts.api.etcd_servers == (etcd.client_url,)
    member_address = "" if is_loopback(etcd.client_address) else etcd.client_address
    return are_local(facts.api.etcd_servers, member_address, url_port(etcd.client_url), facts)


def local_etcd_urls(facts: HostFacts) -> list[str]:
    """Return those of the API server's etcd URLs that point to its own host."""
    return [url for url in facts.api.etcd_servers if are_local([url], "", url_port(url), facts)]


def peer_address(host: Host, facts: HostFacts) -> str:
    """Return the most likely address at which other masters reach this master."""
    return peer_addresses(host, facts)[0]


def api_addresses(host: Host, facts: HostFacts) -> tuple[str, ...]:
    """Return the addresses at which a host may reach its own API server.

    If the API server listens on all addresses, only the loopback address and the host's peer address are returned. On
    the host's other addresses, a load balancer may listen on the same port.
    """
    return (facts.api.address,) if facts.api.address else tuple(dict.fromkeys(("127.0.0.1", peer_address(host, facts))))


def peer_addresses(host: Host, facts: HostFacts) -> tuple[str, ...]:
    """Return the addresses at which other masters may reach this master: one, or several if it is ambiguous.

    The inventory's address is the one that the operator uses for SSH. It may belong to a NAT gateway or to a separate
    network. Some of the host's own addresses, such as those of container bridges, are unreachable for other masters.
    The result is therefore the first entry of this list that is one of the host's own addresses:

    1. The inventory's address, if the member listens on it or its peer URL resolves to it.
    2. The address that the peer URL resolves to. If the name has several addresses, any of them will do.
    3. The inventory's address, unless the member listens on another one.
    4. The address on which the member listens.
    5. An address in the network of the default route.
    """
    own = {address for address in facts.machine.own_addresses if not is_loopback(address)}
    if is_loopback(host.address) or not own:
        return (host.address,)
    preferences = [{host.address}]
    if etcd := facts.member.config:
        inventory_address = set() if etcd.address in own - {host.address} else {host.address}
        peer = {url_host(etcd.peer_url), *facts.machine.resolves.get(url_host(etcd.peer_url), ())}
        peer_choices = [
            peer & {etcd.address},
            peer & facts.machine.routed_addresses,
            set(_sort_ipv4_first(own & peer)[:1]),
        ]
        preferences = [inventory_address & {etcd.address, *peer}, *peer_choices, inventory_address, {etcd.address}]
    matches = (own & preferred for preferred in (*preferences, facts.machine.routed_addresses))
    return _sort_ipv4_first(next(filter(None, matches), own))


def _sort_ipv4_first(addresses: Iterable[str]) -> tuple[str, ...]:
    return tuple(sorted(addresses, key=lambda address: (":" in address, ipaddress.ip_address(address))))


def ssh_endpoints(host: Host, facts: HostFacts, port: int) -> tuple[tuple[str, int], ...]:
    """Return the addresses and ports at which other masters may reach this master's sshd, the likeliest first.

    ``port`` is the port that the operator uses. The operator's address and port may be those of a NAT gateway, so the
    host's own address and the standard port are included too. Loopback addresses are left out, because another host
    would only reach itself there.
    """
    own = peer_address(host, facts)
    endpoints = dict.fromkeys(((host.address, port), (own, port), (own, SSH_PORT)))
    return tuple(endpoint for endpoint in endpoints if not is_loopback(endpoint[0]))


def parse_own_addresses(fib_trie: str, if_inet6: str = "") -> frozenset[str]:
    """Parse /proc/net/fib_trie and /proc/net/if_inet6 into the host's own addresses, without link-local IPv6 ones.

    In fib_trie, a `host LOCAL` line follows each own address. if_inet6 has the address, index, prefix length and scope
    in hex (Linux, net/ipv6/addrconf.c, if6_seq_show), and scope 20 means link-local.
    """
    own = re.findall(r"\|-- ([0-9.]+)\n\s+/32 host LOCAL", fib_trie)
    for number in re.findall(r"^([0-9a-f]{32}) \S+ \S+ (?!20)", if_inet6, re.MULTILINE):
        own.append(str(ipaddress.ip_address(bytes.fromhex(number))))
    return frozenset(filter(is_address, own))


def parse_routed_addresses(routes: str, own: frozenset[str]) -> frozenset[str]:
    """Return the addresses in ``own`` that are in a network of the default route's interface.

    ``routes`` is the content of /proc/net/route, which has addresses as 32-bit little-endian words in hex.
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
    """Parse `NAME ADDRESS` lines into the addresses of each name."""
    names: dict[str, list[str]] = {}
    for line in text.splitlines():
        name, _, address = line.partition(" ")
        if address:
            names.setdefault(name, []).append(address)
    return {name: tuple(addresses) for name, addresses in names.items()}


def socket_pattern(addresses: frozenset[str], ports: tuple[int, ...]) -> str:
    """Return a regex for the `local_address` column of /proc/net/tcp and tcp6.

    The regex matches a socket on one of these ports that is bound to one of these addresses or to all addresses.
    """
    hex_addresses = {"0" * 8, "0" * 32}
    for address in addresses:
        hex_addresses.add(_kernel_hex(address))
        if "." in address:
            hex_addresses.add(_kernel_hex(f"::ffff:{address}"))
    return "|".join(f"{address}:{port:04X}" for address in sorted(hex_addresses) for port in sorted(set(ports)))


def parse_address(text: str) -> str:
    """Parse an address as /proc/net/tcp prints it, or return an empty string if it is invalid.

    An IPv4-mapped IPv6 address is returned as IPv4.
    """
    try:
        packed = b"".join(bytes.fromhex(text[start : start + 8])[::-1] for start in range(0, len(text), 8))
        address = ipaddress.ip_address(packed)
    except ValueError:
        return ""
    return str(getattr(address, "ipv4_mapped", None) or address)


@lru_cache
def _kernel_hex(address: str) -> str:
    """Format an address as /proc/net/tcp does: as 32-bit little-endian words in hex."""
    packed = ipaddress.ip_address(address).packed
    return "".join(packed[start : start + 4][::-1].hex().upper() for start in range(0, len(packed), 4))


def https_url(address: str, port: int) -> str:
    return f"https://[{address}]:{port}" if ":" in address else f"https://{address}:{port}"
