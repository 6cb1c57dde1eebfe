"""Listening sockets as the kernel lists them in /proc/net/tcp and tcp6."""

from __future__ import annotations

import ipaddress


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


def _kernel_hex(address: str) -> str:
    """Format an address as /proc/net/tcp does: as 32-bit little-endian words in hex."""
    packed = ipaddress.ip_address(address).packed
    return "".join(packed[start : start + 4][::-1].hex().upper() for start in range(0, len(packed), 4))
