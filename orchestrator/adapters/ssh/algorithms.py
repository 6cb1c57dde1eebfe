"""Explains a login that failed because the two sides share no algorithm.

asyncssh's error does not tell: sshd hangs up right after its offer, and asyncssh reports whichever it handles first.
So the two offers are compared here.
"""

import asyncssh
from asyncssh.packet import PacketDecodeError, SSHPacket

from orchestrator.core.text import printable

_NAME_LISTS = (
    ("key exchange", "KexAlgorithms"),
    ("host key", "HostKeyAlgorithms"),
    ("encryption", "Ciphers"),
    ("encryption", "Ciphers"),
    ("MAC", "MACs"),
    ("MAC", "MACs"),
)
"""The lists of an offer (RFC 4253, 7.1), with their OpenSSH options. Each direction has its own ciphers and MACs."""
_HEADER_BYTES = 17  # the message's number and a cookie
_EXTENSION_MARKERS = ("ext-info-", "kex-strict-")
_CIPHERS_WITHOUT_MAC = ("-gcm@openssh.com", "-poly1305@openssh.com")


def describe_mismatch(connection: asyncssh.SSHClientConnection | None) -> str | None:
    """Return which kind of algorithm is not shared, or None if all are, or if the host has made no offer."""
    try:  # asyncssh has no public way to read the offers
        our_offer = _parse_offer(getattr(connection, "_client_kexinit", b""))
        their_offer = _parse_offer(getattr(connection, "_server_kexinit", b""))
    except PacketDecodeError:
        return None
    needs_mac = False
    for (kind, option), ours, theirs in zip(_NAME_LISTS, our_offer, their_offer, strict=True):
        if kind == "MAC" and not needs_mac:
            break
        chosen = next((name for name in ours if name in theirs), None)
        if chosen is None:
            return (
                f"no {kind} algorithm is shared: the host offers {printable(', '.join(theirs)) or 'none'}; "
                f"extend {option} in your ssh_config"
            )
        if kind == "encryption" and not chosen.endswith(_CIPHERS_WITHOUT_MAC):
            needs_mac = True
    return None


def _parse_offer(payload: bytes) -> list[list[str]]:
    packet = SSHPacket(payload[_HEADER_BYTES:])
    offer = []
    for _ in _NAME_LISTS:
        names = [name.decode("ascii", "replace") for name in packet.get_namelist()]
        offer.append([name for name in names if not name.startswith(_EXTENSION_MARKERS)])
    return offer
