"""One SSH connection: opened when needed, reopened when broken, shared by all hosts on that route."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import re
import socket
from dataclasses import dataclass
from pathlib import Path

import asyncssh
from tenacity import (
    AsyncRetrying,
    retry_if_exception,
    stop_after_attempt,
    stop_after_delay,
    wait_random_exponential,
)
from tenacity.stop import StopBaseT

from orchestrator.adapters.ssh.identities import offered_keys
from orchestrator.adapters.ssh.known_hosts import HostKeyCheck, fingerprint
from orchestrator.adapters.ssh.proxy import Proxy
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.timeouts import BEAT_S, CONNECT_S, GOODBYE_S, JOIN_S, STALLED_S, UNANSWERED_S

log = logging.getLogger(__name__)

_CIPHERS = "^aes256-gcm@openssh.com,aes128-gcm@openssh.com"
"""AES-GCM before the other defaults: it takes one call of OpenSSL per packet, where asyncssh's ChaCha20, otherwise
first, takes four. On an idle machine, sending a GiB costs 3.2 s of CPU instead of 7.6, and sshd 1.5 s instead of
3.6."""


@dataclass(frozen=True, slots=True)
class Timeouts:
    """How long to wait for a host, in seconds.

    ``unanswered_s`` bounds the attempts to reconnect to a host that has answered before; ``join_s`` is how long one
    request for the end of an act may stay open; ``stalled_s`` how long one piece of a file may take.
    """

    connect_timeout_s: float = CONNECT_S
    connect_tries: int = 3
    unanswered_s: float = UNANSWERED_S
    keepalive_s: float = BEAT_S
    heartbeat_s: float = BEAT_S
    join_s: int = JOIN_S
    stalled_s: float = STALLED_S
    factor: float = 1.0

    @classmethod
    def longer_by(cls, factor: float) -> Timeouts:
        """Return the limits for slow hosts. The factor also applies to the limit of every command."""
        return cls(
            connect_timeout_s=factor * CONNECT_S,
            unanswered_s=factor * UNANSWERED_S,
            keepalive_s=factor * BEAT_S,
            stalled_s=factor * STALLED_S,
            factor=factor,
        )


class NoAnswerError(Exception):
    """A host gave no answer. It never leaves the adapter: each verb turns it into a value."""

    def __init__(self, failure: Failure, detail: str) -> None:
        super().__init__(detail)
        self.failure = failure
        self.detail = detail

    def output(self) -> Output:
        return Output(None, failure=self.failure, detail=self.detail)


def is_worth_retrying(error: BaseException) -> bool:
    """Return whether a retry can help: a broken network can recover, a refused login cannot."""
    return isinstance(error, NoAnswerError) and error.failure is Failure.UNREACHABLE


class Connection:
    """The connection to one endpoint, through the line to its bastion."""

    def __init__(self, endpoint: Endpoint, via: Connection | None, patience: Timeouts) -> None:
        self.endpoint = endpoint
        self.host_key = ""
        self.public_key = ""
        self.login = ""
        self._via = via
        self._patience = patience
        self._lock = asyncio.Lock()
        self._connection: asyncssh.SSHClientConnection | None = None
        self._proxy: Proxy | None = None

    async def open(self) -> None:
        """Connect for the first time, with a few attempts. Raises NoAnswerError."""
        await self._retrying(stop_after_attempt(self._patience.connect_tries))(self.connection)

    async def reopen(self) -> None:
        """Reconnect to a host that has answered before, within our patience. Raises NoAnswerError."""
        await self._retrying(stop_after_delay(self._patience.unanswered_s))(self.connection)

    def _retrying(self, stop: StopBaseT) -> AsyncRetrying:
        wait = wait_random_exponential(0.2, max=3)
        return AsyncRetrying(stop=stop, wait=wait, retry=retry_if_exception(is_worth_retrying), reraise=True)

    def another(self) -> Connection:
        """Return a line beside this one, for a host that allows few sessions on one connection."""
        return Connection(self.endpoint, self._via, self._patience)

    async def connection(self) -> asyncssh.SSHClientConnection:
        """Return the live connection, with one attempt to open it if there is none. Raises NoAnswerError."""
        async with self._lock:
            if self._connection is None or self._connection.is_closed():
                self._connection = await self._connect()
            return self._connection

    def abort(self) -> None:
        """Drop a connection that does not answer, without closing it properly."""
        if self._connection is not None:
            self._connection.abort()
            self._connection = None
            self._stop_proxy()

    def _stop_proxy(self) -> None:
        if self._proxy is not None:
            self._proxy.stop()
            self._proxy = None

    async def close(self) -> None:
        if self._connection is not None:
            connection, self._connection = self._connection, None
            proxy, self._proxy = self._proxy, None
            connection.close()
            try:
                async with asyncio.timeout(GOODBYE_S):
                    await connection.wait_closed()
            except TimeoutError:
                connection.abort()
            finally:
                if proxy:
                    proxy.stop()

    async def _connect(self) -> asyncssh.SSHClientConnection:
        tunnel = await self._via.connection() if self._via else None
        check = HostKeyCheck(self.endpoint)
        self._stop_proxy()
        with contextlib.ExitStack() as on_failure:
            proxy = None
            try:
                if self.endpoint.proxy_command:
                    proxy = Proxy(self.endpoint.proxy_command)
                    on_failure.callback(proxy.stop)
                connection = await self._login(check, tunnel, proxy)
            except (asyncssh.Error, OSError, ValueError) as error:
                failure, why = _reason(error, check)
                if check.is_new:
                    self.host_key = fingerprint(check.shown) if check.shown else ""
                if failure is Failure.LOGIN:
                    why += _locked_keys(self.endpoint)
                if failure is Failure.UNREACHABLE and proxy:
                    why = await proxy.explain(why)
                raise NoAnswerError(failure, f"{self.endpoint.name} ({self.endpoint}): {why}") from error
            on_failure.pop_all()
        self._proxy = proxy
        self.login = connection.get_extra_info("username", "")
        key = connection.get_server_host_key()
        self.host_key = fingerprint(key) if key else ""
        self.public_key = " ".join(key.export_public_key().decode().split()[:2]) if key else ""
        return connection

    async def _login(
        self, check: HostKeyCheck, tunnel: asyncssh.SSHClientConnection | None, proxy: Proxy | None
    ) -> asyncssh.SSHClientConnection:
        endpoint, patience = self.endpoint, self._patience
        settings = asyncssh.SSHClientConnectionOptions(config=None, client_keys=None)
        settings.config = endpoint.settings or settings.config
        # ConnectTimeout only extends the limit: to OpenSSH it covers less than the whole login.
        timeout_s = max(patience.connect_timeout_s, endpoint.connect_timeout_s)
        async with asyncio.timeout(2 * timeout_s), contextlib.AsyncExitStack() as stack:
            sock = None
            if proxy:
                sock = await proxy.connect(passes_socket=endpoint.proxy_passes_socket)
                stack.push(lambda failed, *_: sock.close() if failed else None)
            keys = await stack.enter_async_context(offered_keys(endpoint))
            return await asyncssh.connect(
                endpoint.address,
                endpoint.port,
                client_factory=lambda: check,
                options=settings,
                config=None,
                known_hosts=check.known,
                server_host_key_algs=check.algorithms,
                encryption_algs=() if endpoint.ciphers else _CIPHERS,  # an argument would override the ssh_config
                tunnel=tunnel,
                sock=sock,
                proxy_command=None,
                username=endpoint.user or (),
                client_keys=keys or None,
                client_certs=[],
                agent_path=None,
                agent_identities=None,
                agent_forwarding=False,
                x11_forwarding=False,
                # Large data is already compressed, and zlib here would block the event loop: 38 s per GiB.
                compression_algs=("none", "zlib@openssh.com"),
                request_pty=False,
                command=None,
                connect_timeout=timeout_s,
                login_timeout=timeout_s,
                keepalive_interval=patience.keepalive_s,
                keepalive_count_max=3,
            )


def _reason(error: Exception, check: HostKeyCheck) -> tuple[Failure, str]:
    """Return why the login failed, most specific first: asyncssh's errors overlap."""
    text = str(error) or type(error).__name__
    if isinstance(error, asyncssh.HostKeyNotVerifiable) and "key is revoked" in text:
        return Failure.HOST_KEY, "host key revoked: a known_hosts file marks the key, or its CA, as @revoked"
    if isinstance(error, asyncssh.HostKeyNotVerifiable):
        return Failure.HOST_KEY, check.refusal()
    if isinstance(error, asyncssh.KeyExchangeFailed) and "host key" in text:
        return Failure.HOST_KEY, check.refusal()
    if isinstance(error, asyncssh.PermissionDenied) and check.wants:
        return Failure.LOGIN, f"login refused: {check.second_factor()}"
    if isinstance(error, asyncssh.PermissionDenied | asyncssh.KeyImportError | asyncssh.KeyEncryptionError):
        return Failure.LOGIN, f"login refused: {text}"
    if "too many authentication failures" in text.lower():
        return Failure.LOGIN, f"{text}: the ssh-agent offers too many keys; set `key:` and IdentitiesOnly"
    if isinstance(error, OSError) and error.filename:
        return Failure.LOGIN, f"cannot read a key or its configuration: {text}"
    if isinstance(error, TimeoutError):
        return Failure.UNREACHABLE, "no answer in time"
    return Failure.UNREACHABLE, _network_error(error) or text


def _network_error(error: Exception) -> str:
    """Return `no route to host` and the like; asyncio buries it in "[Errno 113] Connect call failed (...)"."""
    if isinstance(error, socket.gaierror):
        return f"cannot resolve the address: {error.strerror}"
    numbers = dict.fromkeys(re.findall(r"\[Errno (\d+)\]", str(error)))  # one for each address of the name
    return ", ".join(os.strerror(int(number)).lower() for number in numbers)


def _locked_keys(endpoint: Endpoint) -> str:
    """Return the most likely cause of a refused login: a key with a passphrase that is in no agent."""
    files = [Path(key) for key in endpoint.keys] or sorted(Path("~/.ssh").expanduser().glob("id_*"))
    for file in files:
        if file.suffix == ".pub":
            if endpoint.keys and not endpoint.agent:
                return f"; {file} is a public key, and no ssh-agent is set to sign for it"
            continue
        try:
            asyncssh.read_private_key(file)
        except asyncssh.KeyImportError as error:
            if str(error).startswith("Passphrase"):
                return f"; {file} has a passphrase: run `ssh-add {file}`"
            if endpoint.keys:
                return f"; {file} is not a usable private key: {error}"
        except OSError:
            continue
    return ""
