"""Local socket helpers: Unix sockets and HTTP over them, and finding a free port."""

import http.client
import socket
import tempfile
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import override

_LONGEST_PATH_BYTES = 100
"""A socket's path must fit into 104 bytes on macOS, and 108 on Linux."""
_ACCEPT_S = 1.0


class UnixHttpConnection(http.client.HTTPConnection):
    def __init__(self, path: Path, timeout_s: float) -> None:
        super().__init__("localhost", timeout=timeout_s)
        self._path = path

    @override
    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        with short_socket_path(self._path) as path:
            self.sock.connect(str(path))


def is_listening(path: Path) -> bool:
    """Return whether the socket accepts a connection. Its file exists from `bind` on, which precedes `listen`."""
    with closing(UnixHttpConnection(path, _ACCEPT_S)) as connection:
        try:
            connection.connect()
        except OSError:
            return False
    return True


@contextmanager
def short_socket_path(path: Path) -> Iterator[Path]:
    """Yield the path, or, if it is too long for a socket, one that leads through a temporary link to its directory."""
    if len(bytes(path)) <= _LONGEST_PATH_BYTES:
        yield path
        return
    with tempfile.TemporaryDirectory(prefix="orchestrator-", dir="/tmp") as directory:
        Path(directory, "link").symlink_to(path.parent)
        yield Path(directory, "link", path.name)


def free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port: int = server.getsockname()[1]
    return port
