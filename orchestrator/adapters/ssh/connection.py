"""One SSH connection, which is opened on demand and reopened when it breaks.

The connection to a bastion is shared by all hosts behind that bastion.
"""

import asyncio
import contextlib
import math
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass
from functools import partial
from typing import cast

import asyncssh
from tenacity import AsyncRetrying, retry_if_exception, stop_after_attempt, stop_after_delay, wait_random_exponential

from orchestrator.adapters.liveness import TICK_S, LoginStage, State, WatchedPeer
from orchestrator.adapters.ssh.control_master import ControlMaster
from orchestrator.adapters.ssh.dialogue import LoginDialogue
from orchestrator.adapters.ssh.dns import NameLookup, is_dns_name
from orchestrator.adapters.ssh.errors import NoGreetingError, SshError, is_worth_retrying
from orchestrator.adapters.ssh.known_hosts import fingerprint
from orchestrator.adapters.ssh.login import Opened, describe_network_error, log_in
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
from orchestrator.reasons import CONNECTION_LOST


@dataclass(frozen=True, slots=True)
class Timeouts:
    """How long to wait for a host. All times are in seconds.

    Attributes:
        connect_timeout_s: About how long a try waits for a greeting before another begins beside it.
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

    @property
    def stage_s(self) -> float:
        """How long each stage may take: connecting, the greeting, authentication, and opening a session."""
        return self.connect_tries * self.connect_timeout_s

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
        error: Why the latest login failed.
    """

    def __init__(
        self, endpoint: Endpoint, via: Connection | None, timeouts: Timeouts, scope: LoginScope | None = None
    ) -> None:
        self.endpoint = endpoint
        self.host_key = ""
        self.public_key = ""
        self.login = ""
        self.error: SshError | None = None
        self.peer = WatchedPeer(endpoint.name, endpoint.is_in_cluster, self)
        self._is_not_queued = asyncio.Event()
        self._is_not_queued.set()
        self._tries: dict[LoginDialogue, asyncio.Task[Opened]] = {}
        self._best_stage = LoginStage.NONE  # of the logins that have ended
        self._next_login_s = 0.0
        self._refusals = 0
        self._via = via
        self._timeouts = timeouts
        self._scope = scope or LoginScope()
        self.uplink = self._scope.uplink
        self.monitor = self._scope.monitor
        self._control_master = ControlMaster(endpoint.settings, timeouts.connect_timeout_s / 2)
        self._is_proxied = False
        self._key_sufficed = False
        self._refusal = ""
        self._opening: asyncio.Task[SshError | None] | None = None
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
        stage = max((self._best_stage, *(check.stage for check in self._tries)))
        if stage <= LoginStage.AGENT:
            return self._via.silent_hop if self._via else None
        sign_of_life = LoginStage.GREETED if self._is_proxied else LoginStage.ACCEPTED  # a proxy accepts at once
        return self if stage < sign_of_life else None

    @property
    def waits_for_agent(self) -> bool:
        return self.login_stage() is LoginStage.AGENT or bool(self._via and self._via.waits_for_agent)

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
        has_hung_twice = stop_after_attempt(2) & stop_after_delay(self._timeouts.stage_s)
        retrying = AsyncRetrying(
            stop=stop_after_attempt(self._timeouts.connect_tries) | has_hung_twice,
            wait=wait_random_exponential(0.2, max=3),
            retry=retry_if_exception(lambda error: is_worth_retrying(error) and not isinstance(error, NoGreetingError)),
            reraise=True,
        )
        with self.monitor.watching((self._via or self).endpoint.name):
            try:
                await retrying(self.ensure_connected)
            except SshError as error:
                if not (is_worth_retrying(error) and await self.monitor.wait_for_link()):
                    raise
                await retrying(self.ensure_connected)

    async def ping(self) -> bool:
        return await ping(self._connection)

    def is_open(self) -> bool:
        return self._connection is not None and not self._connection.is_closed()

    async def wait_until_open(self) -> None:
        """Wait until the monitor has logged in again, or until ``reconnect_s`` after its verdict. Raises SshError."""
        failed_since_s = _now_s()
        with self.monitor.watching(self.endpoint.name):
            while not self.is_open():
                self.monitor.add(self.peer)  # `close` removes it
                earlier_error = self.error
                await asyncio.sleep(TICK_S)
                if not self.peer.state.has_failed:
                    failed_since_s = _now_s()
                is_late = _now_s() - failed_since_s > self._timeouts.reconnect_s - self._timeouts.ping_s
                if self.error and self.error is not earlier_error and (is_late or not is_worth_retrying(self.error)):
                    raise self.error

    def clone(self) -> Connection:
        """Return a new, unopened connection to the same endpoint. This helps if sshd limits sessions per connection."""
        clone = Connection(self.endpoint, self._via, self._timeouts, self._scope)
        clone.peer.priority = self.peer.priority
        clone._key_sufficed = self._key_sufficed
        clone._refusal = self._refusal
        return clone

    async def ensure_connected(self) -> asyncssh.SSHClientConnection:
        """Return the open asyncssh connection. If there is none, try once to open it. Raises SshError."""
        # A caller that stops waiting must not take the prompt away from an operator who is typing.
        if not self.is_open() and (error := await asyncio.shield(self.start_login())):
            raise error
        if self._connection is None:
            raise SshError(Failure.UNREACHABLE, f"{self.endpoint.label}: {CONNECTION_LOST}")
        return self._connection

    def start_login(self) -> asyncio.Task[SshError | None]:
        """Start a login, unless one is running. If it succeeds, it replaces the open connection."""
        if self._opening is None or self._opening.done():
            self._opening = asyncio.create_task(self._try_to_connect())
        return self._opening

    def login_stage(self) -> LoginStage:
        if self._opening and not self._opening.done():
            stage = max((check.stage for check in self._tries), default=LoginStage.QUEUED)
            # A slow agent does not excuse a host whose previous login has failed.
            return max(stage, LoginStage.DIALING) if self.error else stage
        # One more try allows for a locked agent, or a missed touch of a token.
        is_retry_due = self._refusals == 1 and _now_s() > self._next_login_s + self._timeouts.connect_timeout_s / 2
        if self.is_open() and self._refusals and not is_retry_due:
            return LoginStage.REFUSED
        return LoginStage.DIALING if _now_s() < self._next_login_s else LoginStage.NONE

    def drop_login(self) -> None:
        """End the login and its prompt, because the open connection works."""
        if self._opening and self.is_open():
            if self._opening.cancel() and self._scope.operator:
                self._scope.operator.withdraw(self.endpoint)
            self._opening = None
            self._refusals = 0

    async def create_connection(
        self, factory: Callable[[], asyncssh.SSHTCPSession[bytes]], host: str, port: int
    ) -> object:
        """Open a tunnel through this bastion. asyncssh calls this method."""
        if is_dns_name(host):
            await self.monitor.expect_lookup(self.peer)
        if self._connection is None:
            raise ConnectionError(CONNECTION_LOST)
        return await self._connection.create_connection(factory, host, port)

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

    async def _try_to_connect(self) -> SshError | None:
        self._next_login_s = _now_s() + min(self._timeouts.ping_s, PING_S)
        try:
            connection, proxy = await self._connect()
        except SshError as error:
            self.error = error
            self._refusals += not is_worth_retrying(error)
            return error
        self.abort()
        self._connection = connection
        self._proxy = proxy
        self._opening = self.error = None
        self._refusals = 0
        self.login = connection.get_extra_info("username", "")
        key = connection.get_server_host_key()
        self.host_key = fingerprint(key) if key else ""
        self.public_key = " ".join(key.export_public_key().decode().split()[:2]) if key else ""
        call_on_bytes(connection, partial(self.monitor.on_bytes, self.peer))
        self.monitor.on_bytes(self.peer)
        self.monitor.add(self.peer)
        return None

    async def _connect(self) -> Opened:
        # Another try would ask the operator again for each host behind a bastion, or lock the account.
        if self._refusal:
            raise SshError(Failure.LOGIN, self._refusal, is_final=True)
        session_command = await self._via.session_command_to(self.endpoint) if self._via else None
        self._is_proxied = bool(session_command or self.endpoint.proxy_command)
        bastion = None if session_command else self._via  # the operator's session is not ours to watch
        if bastion:
            await bastion.ensure_connected()
        self.peer.via = bastion.peer if bastion else None
        try:
            tunnel = await self._lookup.resolve() if self._lookup else bastion
        except OSError as error:
            raise SshError(Failure.UNREACHABLE, f"{self.endpoint.label}: {describe_network_error(error)}") from error
        async with self._login_turn():
            return await self._race(partial(self._start_try, tunnel, session_command))

    async def _race(self, start_try: Callable[[], None]) -> Opened:
        """Add tries until one is greeted: a silent try may be slow, or on a network that the laptop has left."""
        tries = self._tries
        start_try()
        # The last try begins just before the first times out.
        interval_s = max(0.9 * self._timeouts.connect_timeout_s, self.endpoint.settings.connect_timeout)
        waited_s = 0.0
        blocked_s = 0.0
        at_agent: set[LoginDialogue] = set()
        try:
            while not tries[leader := max(tries, key=lambda check: check.stage)].done():
                if leader.stage is LoginStage.AGENT:
                    at_agent = set(tries)
                elif leader in at_agent:  # the agent has answered, so the race for the host begins only here
                    at_agent.clear()
                    self._drop_tries(winner=leader)
                    waited_s = 0.0
                is_due = interval_s * len(tries) <= waited_s < self._timeouts.stage_s
                if is_due and leader.stage is not LoginStage.GREETED:
                    start_try()
                began_s = _now_s()
                await asyncio.wait((tries[leader],), timeout=TICK_S)
                counted_s = 0 if self.peer.waits_for_bastion else TICK_S  # a busy laptop does not count either
                waited_s += counted_s
                if self.peer.via and self.peer.via.state is State.BLOCKED:
                    blocked_s = min(blocked_s + TICK_S, self._timeouts.connect_timeout_s)
                for check in tries:
                    check.postpone(_now_s() - began_s - counted_s)
            self._best_stage = max(self._best_stage, leader.stage)
            if leader.is_unknown_host and leader.presented_key:
                self.host_key = fingerprint(leader.presented_key)
            opened = tries.pop(leader).result()
        except SshError as error:
            self._refusal = error.detail if error.is_final else ""
            # Without a pause, the look-ups of a dead host's name would keep the bastion from serving the other hosts.
            self._next_login_s = max(self._next_login_s, _now_s() + blocked_s)
            raise
        finally:
            self._drop_tries()
        self._key_sufficed = not leader.state.was_asked
        return opened

    def _start_try(self, tunnel: object, session_command: str | None) -> None:
        try:
            check = LoginDialogue(self.endpoint, self._scope, self._timeouts.stage_s, key_sufficed=self._key_sufficed)
        except FileTooLargeError as error:
            reason = f"cannot read the known hosts in {error.filename}: {error.strerror}"
            raise SshError(Failure.LOGIN, f"{self.endpoint.label}: {reason}") from error
        check.on_greeting = partial(self._drop_tries, winner=check)  # so that only one asks for a signature
        keepalive_s = self._timeouts.factor * HEARTBEAT_S
        login = log_in(check, tunnel, session_command, keepalive_s=keepalive_s, must_answer=bool(self.login))
        self._tries[check] = asyncio.create_task(login)

    def _drop_tries(self, winner: LoginDialogue | None = None) -> None:
        if winner and winner not in self._tries:  # another try was greeted at the same moment
            return
        for check in self._tries.keys() - {winner}:
            task = self._tries.pop(check)
            task.add_done_callback(_discard)
            task.cancel()

    @contextlib.asynccontextmanager
    async def _login_turn(self) -> AsyncIterator[None]:
        def has_greeted() -> bool:
            return self._opening is None or self.login_stage() is LoginStage.GREETED

        slots = self._scope.proxy_slots if self._is_proxied else self._scope.slots
        if self._best_stage is LoginStage.NONE:
            self._is_not_queued.clear()
        try:
            async with slots.turn(self.uplink, self.endpoint.name, self.peer.priority, has_greeted):
                self._is_not_queued.set()
                yield
        finally:
            self._is_not_queued.set()


def _discard(login: asyncio.Task[Opened]) -> None:
    if not login.cancelled() and login.exception() is None:
        connection, proxy = login.result()
        connection.abort()
        if proxy:
            proxy.stop()


def _now_s() -> float:
    return asyncio.get_running_loop().time()


def _needs_lookup(endpoint: Endpoint) -> bool:
    """Return whether the host has a name that is not left to a bastion, a ProxyCommand or asyncssh to resolve."""
    if endpoint.via or endpoint.proxy_command:
        return False
    # Without OpenSSH, it is asyncssh that tries the CanonicalDomains.
    return is_dns_name(endpoint.settings.hostname) and not endpoint.settings.canonical_domains
