"""The socket patterns match what the kernel writes about real sockets."""

from __future__ import annotations

import re
import socket
from pathlib import Path

import pytest

from orchestrator.core.hosts.sockets import socket_pattern


def listens(family: socket.AddressFamily, address: str, pattern_for: tuple[str, int | None]) -> bool:
    """Whether the pattern for ``pattern_for`` (address, port; None: the right one) finds a socket that really
    listens on ``address``."""
    with socket.socket(family, socket.SOCK_STREAM) as listening:
        if family == socket.AF_INET6:
            listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, int(address != "::"))
        listening.bind((address, 0))
        listening.listen()
        wanted, port = pattern_for
        pattern = socket_pattern(frozenset((wanted,)), (listening.getsockname()[1] if port is None else port,))
        table = Path("/proc/net/tcp").read_text() + Path("/proc/net/tcp6").read_text()
    return re.search(rf"^ *[0-9]+: ({pattern}) [0-9A-F]+:[0-9A-F]+ 0A ", table, re.MULTILINE) is not None


@pytest.mark.parametrize(
    ("address", "asked"),
    [
        ("127.0.0.1", "127.0.0.1"),
        ("127.0.0.42", "127.0.0.42"),
        ("0.0.0.0", "10.20.0.11"),  # all addresses are this one, too
    ],
)
def test_a_real_listening_socket_is_found(address: str, asked: str) -> None:
    assert listens(socket.AF_INET, address, (asked, None))
    assert not listens(socket.AF_INET, address, (asked, 1))


def test_a_socket_of_another_address_is_none_of_ours() -> None:
    assert not listens(socket.AF_INET, "127.0.0.42", ("127.0.0.1", None))


@pytest.mark.parametrize(
    ("address", "asked"), [("::1", "::1"), ("::", "fd00::11"), ("::", "10.20.0.11"), ("::ffff:127.0.0.1", "127.0.0.1")]
)
def test_a_real_ipv6_socket_is_found(address: str, asked: str) -> None:
    if address.startswith("::ffff:"):
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as listening:
            listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            listening.bind((address, 0))
            listening.listen()
            pattern = socket_pattern(frozenset((asked,)), (listening.getsockname()[1],))
            assert re.search(f": ({pattern}) ", Path("/proc/net/tcp6").read_text())
    else:
        assert listens(socket.AF_INET6, address, (asked, None))
