"""Local socket helpers: Unix sockets and HTTP over them, and finding a free port."""

from __future__ import annotations

import http.client
import socket
import tempfile
from pathlib import Path

_LONGEST_PARENT_BYTES = 64
"""A socket's whole path must fit into 104 bytes on macOS, and 108 on Linux."""


class UnixHttpConnection(http.client.HTTPConnection):
    def __init__(self, path: Path, timeout_s: float) -> None:
        super().__init__("localhost", timeout=timeout_s)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(str(self._path))


def make_socket_directory() -> Path:
    """Create a private directory for Unix sockets: in TMPDIR, or in /tmp if that path is too long for a socket."""
    is_short = len(tempfile.gettempdirb()) <= _LONGEST_PARENT_BYTES
    return Path(tempfile.mkdtemp(prefix="orchestrator-", dir=None if is_short else "/tmp"))  # noqa: S108


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port: int = server.getsockname()[1]
    return port
