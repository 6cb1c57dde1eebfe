"""Free TCP ports on loopback, for servers that tests start."""

import fcntl
import os
import socket
import tempfile
from pathlib import Path

FIRST, COUNT = 20_000, 10_000
"""Below Linux's ephemeral ports (32768 and up), so no outgoing connection takes a port before the server binds it."""


def free_ports(count: int) -> tuple[int, ...]:
    """Return ports on which nothing listens.

    All test processes of a user share one locked counter, so a port is not reused until COUNT others have been tried.
    """
    ports: list[int] = []
    with Path(tempfile.gettempdir(), f"orchestrator-ports-{os.getuid()}").open("a+") as counter:
        fcntl.flock(counter, fcntl.LOCK_EX)
        counter.seek(0)
        number = int(counter.read() or os.getpid())
        while len(ports) < count:
            number = (number + 1) % COUNT
            if _is_free(FIRST + number):
                ports.append(FIRST + number)
        counter.truncate(0)
        counter.write(str(number))
    return tuple(ports)


def _is_free(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("", port))
        except OSError:
            return False
    return True
