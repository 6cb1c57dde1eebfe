"""Resolves a host's name before the login, so that the time of a slow name server is not blamed on the host."""

import asyncio
import contextlib
import ipaddress
import math
import socket
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass

from orchestrator.adapters.ssh.config import ADDRESS_FAMILIES, HostSettings

_QUERY_SLOTS = threading.Semaphore(64)
"""Limits the look-ups that run side by side, so that a large cluster does not flood the name server."""

_REFRESH_S = 1.0
"""How long a reconnection waits for DNS before it uses the addresses that it already has."""

_Answer = list[str] | OSError


def is_dns_name(address: str) -> bool:
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return True
    return False


@dataclass(frozen=True, slots=True)
class ResolvedHost:
    """A host's addresses. As asyncssh's ``tunnel``, it connects to them while host keys are still found by name."""

    addresses: list[str]
    bind_address: str

    async def create_connection(
        self, factory: Callable[[], asyncio.Protocol], _name: str, port: int
    ) -> tuple[asyncio.Transport, asyncio.Protocol]:
        """Connect to the first address that accepts. Raises OSError with the failures of all addresses."""
        local = (self.bind_address, 0) if self.bind_address else None
        failures = []
        for address in self.addresses:
            try:
                return await asyncio.get_running_loop().create_connection(factory, address, port, local_addr=local)
            except OSError as error:
                failures.append(error)
        raise OSError(", ".join(map(str, failures)))


class NameLookup:
    """Looks up one host's name.

    A result is reused for as long as it took to get. So the retries of a login do not wait for a slow name server
    again, and a later reconnection still finds a host that has moved.
    """

    def __init__(self, settings: HostSettings, timeout_s: float) -> None:
        self._settings = settings
        self._timeout_s = timeout_s
        self._answer: asyncio.Future[_Answer] | None = None
        self._known: ResolvedHost | None = None
        self._started_s = 0.0
        self._expires_s = math.inf

    def start(self) -> asyncio.Future[_Answer]:
        """Start a look-up, unless one is running or its result is still valid."""
        if self._answer is None or time.monotonic() > self._expires_s:
            self._answer = asyncio.get_running_loop().create_future()
            self._started_s = time.monotonic()
            self._expires_s = math.inf
            # asyncio's own threads are few, every login needs them, and the program cannot exit while one hangs.
            threading.Thread(target=self._query, args=(self._answer,), name="dns", daemon=True).start()
        return self._answer

    async def resolve(self) -> ResolvedHost:
        """Wait for the addresses. Raises OSError."""
        answer = self.start()
        await asyncio.wait((answer,), timeout=_REFRESH_S if self._known else self._timeout_s)
        if self._known and not answer.done():
            return self._known
        _set_once(answer, socket.gaierror(socket.EAI_AGAIN, f"no response within {self._timeout_s:.0f} s"))
        took_s = time.monotonic() - self._started_s
        self._expires_s = min(self._expires_s, time.monotonic() + took_s)
        result = answer.result()
        if not isinstance(result, OSError):
            self._known = ResolvedHost(result, self._settings.bind_address)
        elif self._known is None:
            raise result
        return self._known

    def _query(self, answer: asyncio.Future[_Answer]) -> None:
        with _QUERY_SLOTS:
            result = _find_addresses(self._settings)
        with contextlib.suppress(RuntimeError):  # the command has ended, and closed its loop
            answer.get_loop().call_soon_threadsafe(_set_once, answer, result)


def _find_addresses(settings: HostSettings) -> _Answer:
    family = ADDRESS_FAMILIES[settings.address_family]
    numeric = socket.NI_NUMERICHOST | socket.NI_NUMERICSERV  # this spelling keeps the scope of a link-local address
    try:
        records = socket.getaddrinfo(settings.hostname, settings.port, family, socket.SOCK_STREAM)
        return [socket.getnameinfo(address, numeric)[0] for *_, address in records]
    except OSError as error:
        return error
    except ValueError:
        return socket.gaierror(socket.EAI_NONAME, "not a valid name")


def _set_once(answer: asyncio.Future[_Answer], result: _Answer) -> None:
    if not answer.done():
        answer.set_result(result)
