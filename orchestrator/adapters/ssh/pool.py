"""The pool of SSH connections to an inventory's hosts. Each connected host is represented by an ``SshRemote``.

A command that changes a host keeps running there when the connection breaks. The connection is then reopened, and this
program reattaches to the command; see ``templates/host.sh``.
"""

import asyncio
import contextlib
import resource
from collections import defaultdict
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from types import TracebackType
from typing import Self

from orchestrator.adapters.liveness import LoginStage
from orchestrator.adapters.ssh.compression import BandwidthLimit
from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.distributor import SshFileDistributor
from orchestrator.adapters.ssh.dns import is_dns_name
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.openssh import SshConfigResolver
from orchestrator.adapters.ssh.passwords import PasswordGate
from orchestrator.adapters.ssh.remote import SshRemote
from orchestrator.adapters.ssh.route import Endpoint, resolve_host_endpoint
from orchestrator.adapters.ssh.scope import current_scope
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.adapters.uplink import Priority
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.outcome import Command, Failure, Output
from orchestrator.core.transfer.relay import Relay
from orchestrator.ports import Connections

MAX_CONCURRENT_LOOKUPS = 8
"""The limit on concurrent `ssh -G` processes. Each uses about 10 ms of CPU, but may wait for DNS or a `Match exec`."""

OPEN_FILES_LIMIT = 10240
"""The value to which the limit on open files is raised, since each host needs a few descriptors.

macOS allows 256 by default, and rejects any limit above this value.
"""

_TICK_S = 0.1


class ConnectionPool:
    """The connections to an inventory's hosts: one per host, and one per bastion for all hosts behind it.

    ``templates`` maps the name of each script template to its text. ``sudo_password`` takes a host's name and returns
    the host's sudo password. The function is called only if sudo requires a password, and for one host at a time.
    """

    def __init__(
        self,
        inventory: Inventory,
        templates: Mapping[str, str],
        sudo_password: Callable[[str], Awaitable[str]] | None,
        *,
        timeouts: Timeouts | None = None,
        note: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._inventory = inventory
        self._templates = templates
        self._sudo_password = sudo_password
        self._sudo_gate = PasswordGate("sudo", Failure.SUDO)
        self._cleanup = contextlib.AsyncExitStack()
        self._scope = current_scope(self._cleanup)
        self._resolver = SshConfigResolver()
        self._lookups = ThreadPoolExecutor(MAX_CONCURRENT_LOOKUPS, "ssh-config")
        self._cleanup.callback(self._lookups.shutdown, wait=False, cancel_futures=True)
        self._timeouts = timeouts or Timeouts()
        self._scope.monitor.min_ping_s = self._timeouts.ping_s
        self._scope.monitor.patience_s = self._timeouts.reconnect_s
        self._scope.monitor.link_lost_s = self._timeouts.link_lost_s
        self._scope.monitor.note = note
        self._connections_by_endpoint: dict[Endpoint, Connection] = {}
        self._connections_by_host: dict[str, Connection] = {}
        self._remotes: dict[str, SshRemote] = {}
        self._logins: dict[str, PendingLogin] = {}
        self._sudo_locks: dict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    async def __aenter__(self) -> Self:
        _raise_open_files_limit()
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        for login in self._logins.values():
            login.task.cancel()
        await asyncio.gather(*(login.task for login in self._logins.values()), return_exceptions=True)
        await asyncio.gather(*(remote.close() for remote in self._remotes.values()))
        await asyncio.gather(*(connection.close() for connection in self._connections_by_endpoint.values()))
        await self._cleanup.aclose()

    async def open(self, hosts: Sequence[str], are_needed: bool = True) -> Connections:
        """Log in to the hosts concurrently, and return the open connections and the failures. Raises UsageError.

        The login to a silent host goes on in the background, and a later call takes it up.
        """
        await self._resolve_routes([name for name in hosts if name not in self._connections_by_host])
        workers = {name for name in hosts if self._inventory.host(name).role is Role.WORKER}
        for name in sorted(hosts, key=lambda name: name in workers):
            if name not in self._logins:
                connection = self._host_connection(name)
                if name in workers:
                    connection.peer.priority = Priority.WORKER
                self._logins[name] = PendingLogin(connection)
        results = await asyncio.gather(*(self._await_login(name, self._logins[name], are_needed) for name in hosts))
        opened = Connections()
        for result in results:
            opened.update(result)
        return opened

    def is_held_up(self, name: str) -> bool:
        """Return whether work on the host is waiting for the link, a login or sudo, which have their own limits."""
        if self._scope.monitor.is_suspect(name):
            return False
        if self._scope.uplink.is_waiting(name) or (name in self._logins and self._logins[name].is_held_up):
            return True
        if name in self._remotes:
            return self._remotes[name].is_starting_shell
        return self._sudo_locks[name].locked() or self._scope.monitor.is_link_lost

    @property
    def waits_for_agent(self) -> bool:
        return any(connection.waits_for_agent for connection in self._connections_by_host.values())

    @property
    def unanswered(self) -> list[str]:
        """The hosts whose login has neither succeeded nor failed."""
        return [name for name, login in self._logins.items() if not login.task.done()]

    async def _resolve_routes(self, names: Sequence[str]) -> None:
        """Look up the address and bastions of each host that uses an ssh_config, in threads. Raises UsageError."""
        hosts = [host for host in map(self._inventory.host, names) if host.config != "none"]
        for host, endpoint in zip(hosts, await asyncio.gather(*map(self._resolve_route, hosts)), strict=True):
            self._connections_by_host.setdefault(host.name, self._endpoint_connection(endpoint))

    async def _resolve_route(self, host: Host) -> Endpoint:
        loop = asyncio.get_running_loop()
        with self._scope.uplink.waiting(host.name):
            return await loop.run_in_executor(
                self._lookups, resolve_host_endpoint, host, self._inventory, self._resolver
            )

    def fingerprint(self, name: str) -> str:
        """Return the fingerprint of the key that the host presented.

        Return an empty string if the key contradicts the one that is known for this host.
        """
        return self._host_connection(name).host_key

    def _host_connection(self, name: str) -> Connection:
        """Return the connection to a host. It is cached, because creating it reads the ssh_config."""
        if name not in self._connections_by_host:
            self._connections_by_host[name] = self._endpoint_connection(
                resolve_host_endpoint(self._inventory.host(name), self._inventory, self._resolver)
            )
        return self._connections_by_host[name]

    def public_key(self, name: str) -> str:
        """Return the host's trusted key in known_hosts format, such as `ssh-ed25519 AAAA...`."""
        return self._host_connection(name).public_key

    def port(self, name: str) -> int:
        """Return the port at which this machine reaches the host's sshd."""
        return self._host_connection(name).endpoint.port

    def stream(self, name: str, command: Command, max_bytes: int) -> AsyncIterator[bytes]:
        """Yield the output of a query on a connected host. Raises HostReadError."""
        return self._remotes[name].stream(command, max_bytes)

    def make_distributor(self, relay: Relay, bytes_per_s: float = 0) -> SshFileDistributor:
        """Return a distributor that copies files to the connected hosts.

        ``relay`` has the SSH routes between the masters. ``bytes_per_s`` limits this machine's upload rate, unless it
        is 0. Call ``Remote.settle`` on each host before sending to it.
        """
        return SshFileDistributor(
            {name: remote.relay_host for name, remote in self._remotes.items()}, relay, BandwidthLimit(bytes_per_s)
        )

    def _endpoint_connection(self, endpoint: Endpoint) -> Connection:
        if not endpoint.is_in_cluster:
            return Connection.shared(endpoint, self._timeouts, self._scope)
        if endpoint not in self._connections_by_endpoint:
            via = self._endpoint_connection(endpoint.via) if endpoint.via else None
            self._connections_by_endpoint[endpoint] = Connection(endpoint, via, self._timeouts, self._scope)
        return self._connections_by_endpoint[endpoint]

    async def _await_login(self, name: str, login: PendingLogin, is_needed: bool) -> Connections:
        await login.wait(is_needed=is_needed)
        if not login.task.done():
            silence = Output(None, failure=Failure.UNREACHABLE, detail=login.describe_silence())
            return Connections(failures={name: silence}, silent={name})
        self._logins.pop(name, None)
        if error := login.task.result() or await self._open_remote(self._inventory.host(name)):
            return Connections(failures={name: error.to_output()})
        return Connections({name: self._remotes[name]})

    async def _open_remote(self, host: Host) -> SshError | None:
        """Create the host's ``SshRemote``, or return the error. This may prompt, so it never runs in the background."""
        authenticate = None
        if self._sudo_password:
            get_password = partial(self._sudo_password, host.name)
            authenticate = partial(self._sudo_gate.trial, host.name, get_password=get_password)
        shell = Shell(self._host_connection(host.name), self._timeouts, authenticate)
        async with self._sudo_locks[host.name]:
            if host.name in self._remotes:
                return None
            try:
                await shell.detect_sudo(host.sudo)
            except SshError as error:
                return error
            self._remotes[host.name] = SshRemote(host, shell, self._templates)
            self._remotes[host.name].warm_up()
        return None


def _raise_open_files_limit() -> None:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    new_limit = OPEN_FILES_LIMIT if hard == resource.RLIM_INFINITY else min(OPEN_FILES_LIMIT, hard)
    if soft != resource.RLIM_INFINITY and soft < new_limit:
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (new_limit, hard))


class PendingLogin:
    """Opens the connection, and measures how long the host does not respond once its turn has come.

    Attributes:
        task: Ends with the error, or with None once the connection is open.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        self._silent_ticks = 0
        self.task = asyncio.create_task(self._log_in())

    async def wait(self, *, is_needed: bool) -> None:
        """Wait until the login ends, or the host has not responded for too long, including earlier waits."""
        while not self.task.done() and not self.is_overdue(is_needed=is_needed):
            await self._connection.wait_for_first_turn()
            await asyncio.wait((self.task,), timeout=_TICK_S)

    @property
    def is_held_up(self) -> bool:
        is_authenticating = self._connection.login_stage() is LoginStage.GREETED and self._connection.error is None
        return is_authenticating or self._connection.peer.waits_for_bastion or self._connection.waits_for_agent

    def is_overdue(self, *, is_needed: bool) -> bool:
        silent = self._connection.silent_hop
        return silent is not None and self._silent_ticks * _TICK_S >= silent.first_response_timeout_s(
            is_needed=is_needed
        )

    def describe_silence(self) -> str:
        silent = self._connection.silent_hop or self._connection
        reason = "no response in time" if self.is_overdue(is_needed=True) else "no response yet, and not waited for"
        if silent.endpoint.via and is_dns_name(silent.endpoint.settings.hostname):
            reason += f" (or DNS is slow on {silent.endpoint.via.name})"
        return silent.error.detail if silent.error else f"{silent.endpoint.label}: {reason}"

    async def _log_in(self) -> SshError | None:
        self._connection.start_lookup()
        async with asyncio.TaskGroup() as tasks:
            opening = tasks.create_task(self._open())
            tasks.create_task(self._count_silence(opening))
            return await opening

    async def _open(self) -> SshError | None:
        try:
            await self._connection.open()
        except SshError as error:
            return error
        return None

    async def _count_silence(self, opening: asyncio.Task[SshError | None]) -> None:
        """Count ticks instead of reading a clock: while the laptop is too busy to listen, the host is not to blame."""
        while not opening.done():
            await self._connection.wait_for_first_turn()
            silent = self._connection.silent_hop
            await asyncio.wait((opening,), timeout=_TICK_S)
            if silent is None or silent is not self._connection.silent_hop or silent.monitor.is_link_lost:
                self._silent_ticks = 0
            elif not silent.peer.waits_for_bastion:
                self._silent_ticks += 1
