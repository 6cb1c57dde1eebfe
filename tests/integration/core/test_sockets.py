"""The socket patterns match the kernel's /proc/net/tcp entries for real sockets."""

import re
import socket
from pathlib import Path

import pytest

from orchestrator.core.hosts.network import socket_pattern


def pattern_matches(family: socket.AddressFamily, address: str, pattern_for: tuple[str, int | None]) -> bool:
    """Listen on ``address`` and return whether the pattern finds the socket.

    ``pattern_for`` is the address and port to build the pattern for. A port of None means the socket's actual port.
    """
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
    ("address", "queried"),
    [
        ("127.0.0.1", "127.0.0.1"),
        ("127.0.0.42", "127.0.0.42"),
        ("0.0.0.0", "10.20.0.11"),  # the wildcard address includes every address
    ],
)
def test_pattern_matches_listening_socket(address: str, queried: str) -> None:
    assert pattern_matches(socket.AF_INET, address, (queried, None))
    assert not pattern_matches(socket.AF_INET, address, (queried, 1))


def test_pattern_ignores_socket_on_other_address() -> None:
    assert not pattern_matches(socket.AF_INET, "127.0.0.42", ("127.0.0.1", None))


@pytest.mark.parametrize(
    ("address", "queried"),
    [("::1", "::1"), ("::", "fd00::11"), ("::", "10.20.0.11"), ("::ffff:127.0.0.1", "127.0.0.1")],
)
def test_pattern_matches_ipv6_socket(address: str, queried: str) -> None:
    if address.startswith("::ffff:"):
        with socket.socket(socket.AF_INET6, socket.SOCK_STREAM) as listening:
            listening.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
            listening.bind((address, 0))
            listening.listen()
            pattern = socket_pattern(frozenset((queried,)), (listening.getsockname()[1],))
            assert re.search(f": ({pattern}) ", Path("/proc/net/tcp6").read_text())
    else:
        assert pattern_matches(socket.AF_INET6, address, (queried, None))
