"""Hosts over SSH: `Fleet` opens the connections of an inventory, `SshRemote` is one host.

An act survives its connection, so a broken connection is reopened and the act joined; see ``templates/host.sh``.
"""

from __future__ import annotations

import asyncio
import contextlib
import resource
from collections.abc import Awaitable, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import TracebackType
from typing import TYPE_CHECKING, Self

from orchestrator.adapters.ssh.connection import Connection, NoAnswerError, Timeouts
from orchestrator.adapters.ssh.openssh import Resolver
from orchestrator.adapters.ssh.passwords import PasswordGate
from orchestrator.adapters.ssh.remote import SshRemote
from orchestrator.adapters.ssh.route import Endpoint, route
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.timeouts import CONNECT_S
from orchestrator.ports import Connections

if TYPE_CHECKING:
    from orchestrator.adapters.ssh.distributor import SshCarrier
    from orchestrator.core.transfer.relay import Relay

MOST_LOGINS = 16
"""Concurrent logins: a key on a token makes about three signatures a second, and a login has 10 s."""

SLOT_S = CONNECT_S / 2
"""How long a login delays others. A host that is silent for longer costs neither CPU nor signatures."""

MOST_LOOKUPS = 8
"""Concurrent `ssh -G` processes. Each takes about 10 ms of CPU, but may wait for DNS or a `Match exec`."""

OPEN_FILES = 10240
"""Each host takes up to a few descriptors. macOS allows 256 by default, and rejects a limit above this one."""


class ConnectionPool:
    """The connections to an inventory's hosts: one per host, and one per bastion for all hosts behind it.

    ``texts`` holds the templates. ``sudo_password`` is called with a host's name, only if sudo wants a password,
    and for one host at a time.
    """

    def __init__(
        self,
        inventory: Inventory,
        texts: Mapping[str, str],
        sudo_password: Callable[[str], Awaitable[str]] | None,
        *,
        patience: Timeouts | None = None,
    ) -> None:
        self._inventory = inventory
        self._texts = texts
        self._passwords = PasswordGate(sudo_password) if sudo_password else None
        self._resolver = Resolver()
        self._patience = patience or Timeouts()
        self._lines: dict[Endpoint, Connection] = {}
        self._ways: dict[str, Connection] = {}
        self._remotes: dict[str, SshRemote] = {}
        self._logins = asyncio.Semaphore(MOST_LOGINS)

    async def __aenter__(self) -> Self:
        _raise_open_files_limit()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await asyncio.gather(*(remote.close() for remote in self._remotes.values()))
        left = list(self._lines.items())  # logins without a remote, and bastions: each after the hosts behind it
        while left:
            ways = {endpoint.via for endpoint, _ in left}
            await asyncio.gather(*(line.close() for endpoint, line in left if endpoint not in ways))
            left = [(endpoint, line) for endpoint, line in left if endpoint in ways]

    async def open(self, hosts: Sequence[str]) -> Connections:
        """Log in to all hosts at once. Raises UsageError."""
        await self._resolve(hosts)
        lines = [self._way(name) for name in hosts]
        errors = await asyncio.gather(
            *(self._open(self._inventory.host(name), line) for name, line in zip(hosts, lines, strict=True))
        )
        failures = {name: error.output() for name, error in zip(hosts, errors, strict=True) if error}
        return Connections({name: self._remotes[name] for name in hosts if name not in failures}, failures)

    async def _resolve(self, names: Sequence[str]) -> None:
        """Compute the routes that need an ssh_config concurrently, off the event loop. Raises UsageError."""
        hosts = [host for host in map(self._inventory.host, names) if host.config != "none"]
        loop, threads = asyncio.get_running_loop(), ThreadPoolExecutor(MOST_LOOKUPS, "ssh-config")
        try:
            routes = (loop.run_in_executor(threads, route, host, self._inventory, self._resolver) for host in hosts)
            for host, endpoint in zip(hosts, await asyncio.gather(*routes), strict=True):
                self._ways.setdefault(host.name, self._line(endpoint))
        finally:
            threads.shutdown(wait=False, cancel_futures=True)

    def host_key(self, name: str) -> str:
        """Return the fingerprint of the host key that a host has shown: one that is trusted, or the first one of a host
        about which nothing is known. Else empty."""
        return self._way(name).host_key

    def _way(self, name: str) -> Connection:
        """Return the line to a host, cached: computing it reads the ssh_config."""
        if name not in self._ways:
            self._ways[name] = self._line(route(self._inventory.host(name), self._inventory, self._resolver))
        return self._ways[name]

    def public_key(self, name: str) -> str:
        """Return the same key in known_hosts format: `ssh-ed25519 AAAA...`."""
        return self._way(name).public_key

    def port(self, name: str) -> int:
        """Return the port of a host's sshd, as the laptop reaches it."""
        return self._way(name).endpoint.port

    def carrier(self, relay: Relay, bytes_per_s: float = 0) -> SshCarrier:
        """Return a carrier for chains of the open hosts; each must be settled first."""
        from orchestrator.adapters.ssh.compression import Limit
        from orchestrator.adapters.ssh.distributor import SshCarrier  # most commands transfer nothing

        return SshCarrier({name: remote.end for name, remote in self._remotes.items()}, relay, Limit(bytes_per_s))

    def _line(self, endpoint: Endpoint) -> Connection:
        if endpoint not in self._lines:
            via = self._line(endpoint.via) if endpoint.via else None
            self._lines[endpoint] = Connection(endpoint, via, self._patience)
        return self._lines[endpoint]

    async def _open(self, host: Host, line: Connection) -> NoAnswerError | None:
        authenticate = partial(self._passwords.authenticate, host.name) if self._passwords else None
        shell = Shell(line, self._patience, authenticate)
        try:
            await self._log_in(line)
            if host.name not in self._remotes:
                await shell.find_root(host.sudo)
                if host.role is not Role.WORKER:  # it is asked more than once
                    shell.keep_ready()
                self._remotes[host.name] = SshRemote(host, shell, self._texts)
        except NoAnswerError as error:
            return error
        return None

    async def _log_in(self, line: Connection) -> None:
        """Log in within the limit of concurrent logins. Raises NoAnswerError."""
        async with self._logins:
            opening = asyncio.create_task(line.open())
            try:
                await asyncio.wait((opening,), timeout=SLOT_S)
            except asyncio.CancelledError:
                opening.cancel()
                raise
        await opening


def _raise_open_files_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = OPEN_FILES if hard == resource.RLIM_INFINITY else min(OPEN_FILES, hard)
    if soft != resource.RLIM_INFINITY and soft < wanted:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
