"""One SSH connection, which is opened on demand and reopened when it breaks.

The connection to a bastion is shared by all hosts behind that bastion.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import os
import re
import socket
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path
from typing import cast

import asyncssh
from tenacity import AsyncRetrying, retry_if_exception, stop_after_attempt, wait_random_exponential

from orchestrator.adapters.liveness import WatchedPeer
from orchestrator.adapters.ssh.algorithms import describe_mismatch
from orchestrator.adapters.ssh.arguments import connect_arguments
from orchestrator.adapters.ssh.control_master import ControlMaster
from orchestrator.adapters.ssh.dialogue import LoginDialogue
from orchestrator.adapters.ssh.dns import NameLookup, ResolvedHost, is_dns_name
from orchestrator.adapters.ssh.errors import SshError, is_worth_retrying
from orchestrator.adapters.ssh.identities import offered_keys, read_key_file
from orchestrator.adapters.ssh.known_hosts import HostKeyCheck, fingerprint, is_revoked
from orchestrator.adapters.ssh.ping import call_on_bytes, ping
from orchestrator.adapters.ssh.proxy import ProxyProcess
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.adapters.ssh.scope import LoginScope
from orchestrator.adapters.user_file import FileTooLargeError
from orchestrator.core.model.outcome import Failure
from orchestrator.core.timeouts import (
    ACTION_POLL_S,
    BRIEFLY_SILENT_S,
    CONNECT_S,
    DNS_S,
    HEARTBEAT_S,
    LINK_LOST_S,
    PING_S,
    RECONNECT_S,
    SILENT_S,
    SSH_CLOSE_S,
    STALLED_S,
)
from orchestrator.reasons import CONNECTION_LOST, reason_for

log = logging.getLogger(__name__)

_HANG_UPS = (asyncssh.KeyExchangeFailed, asyncssh.ConnectionLost, ConnectionResetError, BrokenPipeError)


@dataclass(frozen=True, slots=True)
class Timeouts:
    """How long to wait for a host. All times are in seconds.

    Attributes:
        connect_timeout_s: How long connecting, logging in or opening a session may take.
        connect_tries: How many times the first connection to a host is tried.
        dns_s: How long the look-up of a host's name may take.
        silent_s: How long a command waits for the first sign of life from a host that it needs.
        briefly_silent_s: The same for a host that it can do without.
        reconnect_s: How long to keep trying to reconnect to a host that was reachable before.
        heartbeat_s: The interval of the heartbeats that show a host that this program is still working on it.
        join_s: How long one SSH call waits for a detached command on the host. The call is then repeated.
        stall_s: How long the transfer of one chunk of a file may take.
        factor: The multiplier for the timeouts of commands, set by `--host-timeout`.
    """

    connect_timeout_s: float = CONNECT_S
    connect_tries: int = 3
    dns_s: float = DNS_S
    silent_s: float = SILENT_S
    briefly_silent_s: float = BRIEFLY_SILENT_S
    reconnect_s: float = RECONNECT_S
    ping_s: float = PING_S
    link_lost_s: float = LINK_LOST_S
    heartbeat_s: float = HEARTBEAT_S / 4  # they also reveal a gateway that has lost its connection to the host
    join_s: int = ACTION_POLL_S
    stall_s: float = STALLED_S
    factor: float = 1.0

    @classmethod
    def scaled_by(cls, factor: float) -> Timeouts:
        """Return the default timeouts multiplied by ``factor``, for slow hosts.

        The factor also applies to the timeout of every command.
        """
        return cls(
            connect_timeout_s=factor * CONNECT_S,
            dns_s=factor * DNS_S,
            silent_s=factor * SILENT_S,
            briefly_silent_s=factor * BRIEFLY_SILENT_S,
            reconnect_s=factor * RECONNECT_S,
            ping_s=factor * PING_S,
            link_lost_s=factor * LINK_LOST_S,
            stall_s=factor * STALLED_S,
            factor=factor,
        )


class Connection:
    """The connection to one endpoint, which is an sshd together with the settings for logging in to it.

    ``via`` is the connection to the endpoint's bastion, if the endpoint has one.

    Attributes:
        host_key: The fingerprint of the key that the host presented. It is set only if the key is trusted, or if no key
            is known for the host yet.
        public_key: The trusted host key in known_hosts format, after a successful login.
        last_error: Why the latest try failed.
    """

    def __init__(
        self, endpoint: Endpoint, via: Connection | None, timeouts: Timeouts, scope: LoginScope | None = None
    ) -> None:
        self.endpoint = endpoint
        self.host_key = ""
        self.public_key = ""
        self.login = ""
        self.last_error = ""
        self.peer = WatchedPeer(
            name=endpoint.name,
            is_host=endpoint.is_in_cluster,
            is_open=self.is_open,
            send_ping=lambda: ping(self._connection),
            log_in=self._log_in_again,
            abort=self.abort,
        )
        self._first_login_s: float | None = None
        self._is_not_queued = asyncio.Event()
        self._is_not_queued.set()
        self._tries: list[HostKeyCheck] = []
        self._via = via
        self._timeouts = timeouts
        self._scope = scope or LoginScope()
        self.uplink = self._scope.uplink
        self.monitor = self._scope.monitor
        self._control_master = ControlMaster(endpoint.settings, timeouts.connect_timeout_s / 2)
        self._is_proxied = False
        self._key_sufficed = False
        self._refusal = ""
        self._error: SshError | None = None
        self._dialogue: LoginDialogue | None = None
        self._has_tried = asyncio.Event()
        self._opening: asyncio.Task[asyncssh.SSHClientConnection | SshError] | None = None
        self._connection: asyncssh.SSHClientConnection | None = None
        self._proxy: ProxyProcess | None = None
        self._lookup = NameLookup(endpoint.settings, timeouts.dns_s) if _needs_lookup(endpoint) else None

    @classmethod
    def shared(cls, endpoint: Endpoint, timeouts: Timeouts, scope: LoginScope) -> Connection:
        """Return the one connection that the scope has to a bastion or a store. The scope closes it."""
        via = cls.shared(endpoint.via, timeouts, scope) if endpoint.via else None
        if endpoint.resolved not in scope.connections:
            scope.connections[endpoint.resolved] = cls(endpoint, via, timeouts, scope)
        connection = cast("Connection", scope.connections[endpoint.resolved])  # only this method adds any
        if timeouts.factor > connection._timeouts.factor:  # a store, which ignores `--host-timeout`, came first
            connection._timeouts = timeouts
        return connection

    def start_lookup(self) -> None:
        """Start to resolve the host's name, ahead of the login."""
        if self._lookup and self._connection is None:
            self._lookup.start()

    @property
    def silent_hop(self) -> Connection | None:
        """This connection, or that of a bastion on its way, if it has been tried and has never shown a sign of life."""
        if not self._tries:
            return self._via.silent_hop if self._via else None
        if self._is_proxied:  # a proxy accepts at once, so only sshd's greeting counts
            return None if any(check.has_greeted() for check in self._tries) else self
        return None if any(check.connection for check in self._tries) else self

    async def wait_for_first_turn(self) -> None:
        """Return at once, unless the first login is waiting for a slot. Thousands may wait, so they must not poll."""
        await self._is_not_queued.wait()

    def first_response_timeout_s(self, *, is_needed: bool) -> float:
        """Return how long a command waits for the first sign of life."""
        if self.endpoint.proxy_command:  # it may take seconds to start, and hides whether the host has accepted
            return math.inf if is_needed else self._timeouts.silent_s
        if is_needed:
            return max(self._timeouts.silent_s, self.endpoint.settings.connect_timeout)
        return self._timeouts.briefly_silent_s

    async def open(self) -> None:
        """Connect for the first time, and retry a few times if the host is unreachable. Raises SshError."""
        retrying = AsyncRetrying(
            stop=stop_after_attempt(self._timeouts.connect_tries),
            wait=wait_random_exponential(0.2, max=3),
            retry=retry_if_exception(is_worth_retrying),
            reraise=True,
        )
        with self.monitor.watching((self._via or self).endpoint.name):
            try:
                await retrying(self.ensure_connected)
            except SshError as error:
                if not (is_worth_retrying(error) and await self.monitor.wait_for_link()):
                    raise
                await retrying(self.ensure_connected)

    def is_open(self) -> bool:
        return self._connection is not None and not self._connection.is_closed()

    async def wait_until_open(self) -> None:
        """Wait for up to ``reconnect_s`` until the monitor has logged in again. Raises SshError."""
        name = self.endpoint.name
        deadline_s = self.uplink.host_time_s(name) + self._timeouts.reconnect_s
        with self.monitor.watching(name):
            while not self.is_open():
                self.monitor.add(self.peer)  # `close` removes it
                await self._has_tried.wait()
                is_late = self.uplink.host_time_s(name) > deadline_s
                if self._error and (is_late or not is_worth_retrying(self._error)):
                    raise self._error

    def clone(self) -> Connection:
        """Return a new, unopened connection to the same endpoint. This helps if sshd limits sessions per connection."""
        clone = Connection(self.endpoint, self._via, self._timeouts, self._scope)
        clone.peer.priority = self.peer.priority
        clone._key_sufficed = self._key_sufficed
        clone._refusal = self._refusal
        return clone

    async def ensure_connected(self) -> asyncssh.SSHClientConnection:
        """Return the open asyncssh connection. If there is none, try once to open it. Raises SshError."""
        if self._connection and not self._connection.is_closed():
            return self._connection
        # A caller that stops waiting must not take the prompt away from an operator who is typing.
        result = await asyncio.shield(self._start_login())
        if isinstance(result, SshError):
            raise result
        return result

    async def _log_in_again(self) -> bool:
        return not isinstance(await self._start_login(), SshError)

    def _on_bytes(self) -> None:
        self.monitor.on_bytes(self.peer)
        if self._dialogue:  # the open connection has won the race
            self._dialogue.end_unless_prompted()

    def _start_login(self) -> asyncio.Task[asyncssh.SSHClientConnection | SshError]:
        if self._opening is None or self._opening.done():
            self._opening = asyncio.create_task(self._try_to_connect())
        return self._opening

    async def _try_to_connect(self) -> asyncssh.SSHClientConnection | SshError:
        try:
            self._connection = await self._connect()
        except SshError as error:
            self._error = error
            return error
        else:
            self._error = None
            return self._connection
        finally:
            self._has_tried.set()
            self._has_tried.clear()

    async def session_command_to(self, endpoint: Endpoint) -> str | None:
        """Return a ProxyCommand through the operator's session on this bastion, unless we are logged in ourselves."""
        if self.is_open():
            return None
        return await self._control_master.command_to(endpoint.settings)

    def abort(self) -> None:
        """Drop an unresponsive connection without waiting for the host."""
        if self._connection is not None:
            self._connection.abort()
            self._connection = None
        if self._proxy is not None:
            self._proxy.stop()
            self._proxy = None

    async def close(self) -> None:
        """Close the connection and stop its ProxyCommand. If the host does not confirm in time, abort instead."""
        self.monitor.remove(self.peer)
        if self._opening and self._opening.cancel():
            await asyncio.wait((self._opening,))
        if self._connection is not None:
            connection, self._connection = self._connection, None
            proxy, self._proxy = self._proxy, None
            connection.close()
            try:
                async with asyncio.timeout(SSH_CLOSE_S):
                    await connection.wait_closed()
            except TimeoutError:
                connection.abort()
            finally:
                if proxy:
                    proxy.stop()

    async def _connect(self, certificate_fault: str = "") -> asyncssh.SSHClientConnection:
        if self._refusal:
            raise SshError(Failure.LOGIN, self._refusal, is_final=True)
        session_command = await self._via.session_command_to(self.endpoint) if self._via else None
        tunnel = await self._via.ensure_connected() if self._via and not session_command else None
        try:
            check = LoginDialogue(self.endpoint, certificate_fault, self._scope, key_sufficed=self._key_sufficed)
        except FileTooLargeError as error:
            reason = f"cannot read the known hosts in {error.filename}: {error.strerror}"
            raise SshError(Failure.LOGIN, f"{self.endpoint.label}: {reason}") from error
        with contextlib.ExitStack() as on_failure:
            proxy = None
            try:
                resolved = await self._lookup.resolve() if self._lookup else None
                self._is_proxied = bool(session_command or self.endpoint.proxy_command)
                async with self._login_turn(check):
                    if proxy := self._start_proxy(session_command):
                        on_failure.callback(proxy.stop)
                    began_s = asyncio.get_running_loop().time()
                    connection = await self._login(check, tunnel or resolved, proxy)
            except SshError as error:
                if error.failure is not Failure.LOGIN:
                    raise
                # Another try would ask the operator again for each host behind a bastion, or lock the account.
                self._refusal = error.detail
                if check.state.are_keys_refused:
                    self._refusal += _key_problem_hint(self.endpoint)
                raise SshError(Failure.LOGIN, self._refusal, is_final=True) from error
            except (asyncssh.Error, OSError, ValueError) as error:
                if fault := check.why_try_plain_key(error):  # asyncssh cannot fall back within one connection
                    on_failure.close()
                    return await self._connect(fault)
                failure, reason = _classify_login_error(error, check)
                if check.is_unknown_host:
                    self.host_key = fingerprint(check.presented_key) if check.presented_key else ""
                if failure is Failure.LOGIN:
                    reason += _key_problem_hint(self.endpoint)
                if failure is Failure.UNREACHABLE and proxy:
                    reason = await proxy.explain_failure(reason)
                self.last_error = f"{self.endpoint.label}: {reason}"
                raise SshError(failure, self.last_error) from error
            on_failure.pop_all()
        if self._first_login_s is None:
            self._first_login_s = min(asyncio.get_running_loop().time() - began_s, self._timeouts.connect_timeout_s)
            self.monitor.add(self.peer)
        self.peer.via = self._via.peer if self._via and tunnel else None  # the operator's session is not ours to watch
        self.abort()
        call_on_bytes(connection, self._on_bytes)
        self._on_bytes()
        self._proxy = proxy
        self._key_sufficed = not check.state.was_asked
        self.login = connection.get_extra_info("username", "")
        key = connection.get_server_host_key()
        self.host_key = fingerprint(key) if key else ""
        self.public_key = " ".join(key.export_public_key().decode().split()[:2]) if key else ""
        return connection

    @contextlib.asynccontextmanager
    async def _login_turn(self, check: HostKeyCheck) -> AsyncIterator[None]:
        slots = self._scope.proxy_slots if self._is_proxied else self._scope.slots
        if not self._tries:
            self._is_not_queued.clear()
        try:
            async with slots.turn(self.uplink, self.endpoint.name, self.peer.priority, check.has_greeted):
                self._is_not_queued.set()
                yield
        finally:
            self._is_not_queued.set()

    def _start_proxy(self, session_command: str | None) -> ProxyProcess | None:
        endpoint = self.endpoint
        if session_command and endpoint.via:
            return ProxyProcess(session_command, f"tunnel of your ssh session on {endpoint.via.name}")
        if endpoint.proxy_command:
            return ProxyProcess(endpoint.proxy_command, passes_socket=endpoint.settings.proxy_use_fdpass)
        return None

    async def _login(
        self,
        check: LoginDialogue,
        tunnel: asyncssh.SSHClientConnection | ResolvedHost | None,
        proxy: ProxyProcess | None,
    ) -> asyncssh.SSHClientConnection:
        endpoint, settings, timeouts = self.endpoint, self.endpoint.settings, self._timeouts
        # The ssh_config's ConnectTimeout may only extend our timeout: OpenSSH applies it to just a part of the login.
        timeout_s = max(timeouts.connect_timeout_s, settings.connect_timeout)
        async with contextlib.AsyncExitStack() as stack:
            sock = None
            async with asyncio.timeout(2 * timeout_s):
                if proxy:
                    sock = await proxy.connect()
                    stack.push(lambda failed, *_: sock.close() if failed else None)
                keys = await stack.enter_async_context(offered_keys(endpoint))
            await stack.enter_async_context(check.within(timeout_s))
            self._dialogue = check
            stack.callback(setattr, self, "_dialogue", None)
            if self._first_login_s is None:
                self._tries.append(check)
            elif not (self._error or _may_greet_late(endpoint)):  # a short first try finds a dead host sooner
                greeting_s = 2 * self.monitor.ping_s + self._first_login_s
                stack.callback(asyncio.get_running_loop().call_later(greeting_s, check.end_unless_greeted).cancel)
            return await asyncssh.connect(
                settings.hostname,
                settings.port,
                **connect_arguments(settings),
                client_factory=lambda: check,
                config=None,
                known_hosts=check.revoked_keys_only,
                server_host_key_algs=check.algorithms,
                tunnel=tunnel,
                sock=sock,
                proxy_command=None,
                client_keys=keys or None,
                client_certs=[],
                agent_path=None,
                agent_identities=None,
                agent_forwarding=False,
                x11_forwarding=False,
                # Large data is already compressed, and SSH's zlib would block the event loop for 38 s per GiB.
                compression_algs=("none", "zlib@openssh.com"),
                request_pty=False,
                command=None,
                login_timeout=0,  # asyncssh's own limit would include the operator's typing
                keepalive_interval=timeouts.factor * HEARTBEAT_S,
                # To a host, they only keep NAT entries alive. The monitor does not watch an SFTP store.
                keepalive_count_max=sys.maxsize if endpoint.is_in_cluster else 8,
            )


def _may_greet_late(endpoint: Endpoint) -> bool:
    is_resolved_by_bastion = endpoint.via and is_dns_name(endpoint.settings.hostname)
    return bool(endpoint.proxy_command or endpoint.settings.connect_timeout or is_resolved_by_bastion)


def _needs_lookup(endpoint: Endpoint) -> bool:
    """Return whether the host has a name that is not left to a bastion, a ProxyCommand or asyncssh to resolve."""
    if endpoint.via or endpoint.proxy_command:
        return False
    # Without OpenSSH, it is asyncssh that tries the CanonicalDomains.
    return is_dns_name(endpoint.settings.hostname) and not endpoint.settings.canonical_domains


def _classify_login_error(error: Exception, check: HostKeyCheck) -> tuple[Failure, str]:
    """Return the kind of failure and a message for a failed login.

    asyncssh's error classes overlap, so the most specific cases are tested first.
    """
    # An OSError without a number, such as that of our proxy, has its cause only as text.
    otherwise = str(error) if isinstance(error, OSError) else "an SSH setting or key is invalid"
    text = reason_for(error, otherwise or CONNECTION_LOST)
    if is_revoked(error):
        return Failure.HOST_KEY, "host key revoked: a known_hosts file marks the key, or its CA, as @revoked"
    if isinstance(error, asyncssh.HostKeyNotVerifiable):
        return Failure.HOST_KEY, check.untrusted_key_message()
    if isinstance(error, asyncssh.KeyExchangeFailed) and "host key" in text:
        return Failure.HOST_KEY, describe_mismatch(check.connection) or check.untrusted_key_message()
    if isinstance(error, _HANG_UPS) and (mismatch := describe_mismatch(check.connection)):
        return Failure.HOST_KEY, mismatch  # the host cannot prove its key, and no retry or other login helps
    if isinstance(error, asyncssh.PermissionDenied | asyncssh.KeyImportError | asyncssh.KeyEncryptionError):
        return Failure.LOGIN, f"login refused: {text.partition(' on host ')[0]}"
    if "too many authentication failures" in text.lower():
        return Failure.LOGIN, f"{text}: the ssh-agent offers too many keys; set `key:` and IdentitiesOnly"
    if isinstance(error, OSError) and error.filename:
        return Failure.LOGIN, f"cannot read a key or its configuration: {text}"
    if isinstance(error, TimeoutError):
        return Failure.UNREACHABLE, "no response in time"
    return Failure.UNREACHABLE, _describe_network_error(error) or text


def _describe_network_error(error: Exception) -> str:
    """Turn asyncio's "[Errno 113] Connect call failed (...)" into a message such as `no route to host`."""
    if isinstance(error, socket.gaierror):
        return f"cannot resolve the address: {error.strerror} (DNS on this laptop)"
    numbers = dict.fromkeys(re.findall(r"\[Errno (\d+)\]", str(error)))  # one per address that the name resolves to
    return ", ".join(os.strerror(int(number)).lower() for number in numbers)


def _key_problem_hint(endpoint: Endpoint) -> str:
    """Return a hint to append to the message of a refused login, or an empty string if no key file has a problem.

    The most likely problem is a key that has a passphrase and is not in the ssh-agent.
    """
    files = [Path(key) for key in endpoint.keys] or sorted(Path("~/.ssh").expanduser().glob("id_*"))
    for file in files:
        if file.suffix == ".pub":
            if endpoint.keys and not endpoint.agent:
                return f"; {file} is a public key, and no ssh-agent is set to sign for it"
            continue
        try:
            asyncssh.import_private_key(read_key_file(file))
        except asyncssh.KeyImportError as error:
            if str(error).startswith("Passphrase"):
                return f"; {file} has a passphrase: run `ssh-add {file}`"
            if endpoint.keys:
                return f"; {file} is not a usable private key: {error}"
        except OSError:
            continue
    return ""
