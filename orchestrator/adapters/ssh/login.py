"""One try to log in to an sshd, and the reasons why it can fail."""

import contextlib
import os
import re
import socket
import sys
from pathlib import Path

import asyncssh
from asyncssh.packet import PacketDecodeError, SSHPacket

from orchestrator.adapters.liveness import LoginStage
from orchestrator.adapters.ssh.arguments import connect_arguments
from orchestrator.adapters.ssh.dialogue import LoginDialogue
from orchestrator.adapters.ssh.errors import NoGreetingError, SshError
from orchestrator.adapters.ssh.identities import offered_keys, read_key_file
from orchestrator.adapters.ssh.known_hosts import HostKeyCheck, is_revoked
from orchestrator.adapters.ssh.ping import ping
from orchestrator.adapters.ssh.proxy import ProxyProcess
from orchestrator.adapters.ssh.route import Endpoint
from orchestrator.core.model.outcome import Failure
from orchestrator.core.text import printable
from orchestrator.reasons import CONNECTION_LOST, reason_for

Opened = tuple[asyncssh.SSHClientConnection, ProxyProcess | None]
_HANG_UPS = (asyncssh.KeyExchangeFailed, asyncssh.ConnectionLost, ConnectionResetError, BrokenPipeError)
_NAME_LISTS = (
    ("key exchange", "KexAlgorithms"),
    ("host key", "HostKeyAlgorithms"),
    ("encryption", "Ciphers"),
    ("encryption", "Ciphers"),
    ("MAC", "MACs"),
    ("MAC", "MACs"),
)
"""The lists of an offer (RFC 4253, 7.1), with their OpenSSH options. Each direction has its own ciphers and MACs."""
_HEADER_BYTES = 17  # the message's number and a cookie
_EXTENSION_MARKERS = ("ext-info-", "kex-strict-")
_CIPHERS_WITHOUT_MAC = ("-gcm@openssh.com", "-poly1305@openssh.com")


async def log_in(
    check: LoginDialogue, tunnel: object, session_command: str | None, *, keepalive_s: float, must_answer: bool
) -> Opened:
    """Return the connection and its ProxyCommand, after a ping if it ``must_answer``. Raises SshError."""
    endpoint = check.endpoint
    with contextlib.ExitStack() as on_failure:
        proxy = None
        try:
            if proxy := _start_proxy(endpoint, session_command):
                on_failure.callback(proxy.stop)
            connection = await _authenticate(check, tunnel, proxy, keepalive_s)
            on_failure.callback(connection.abort)
            async with check.time_limit():
                if must_answer and not await ping(connection):
                    raise ConnectionError(CONNECTION_LOST)
        except SshError as error:
            if error.failure is not Failure.LOGIN:
                raise
            hint = _key_problem_hint(endpoint) if check.state.are_keys_refused else ""
            raise SshError(Failure.LOGIN, error.detail + hint, is_final=True) from error
        except (asyncssh.Error, OSError, ValueError) as error:
            if fault := check.why_try_plain_key(error):  # asyncssh cannot fall back within one connection
                on_failure.close()
                check.certificate_fault = fault
                return await log_in(check, tunnel, session_command, keepalive_s=keepalive_s, must_answer=must_answer)
            if isinstance(error, TimeoutError) and check.stage is LoginStage.AGENT:
                failure = Failure.UNREACHABLE if must_answer else Failure.LOGIN  # a reconnection keeps trying
                reason = f"the ssh-agent at {endpoint.agent} does not respond: unlock it, or set `IdentityAgent none`"
                raise SshError(failure, f"{endpoint.label}: {reason}") from error
            failure, reason = _classify_login_error(error, check)
            if failure is Failure.HOST_KEY and check.has_changed_key:
                raise SshError(failure, f"{endpoint.label}: {reason}", next_step=check.suggest_new_key()) from error
            if failure is Failure.LOGIN:
                reason += _key_problem_hint(endpoint)
            if failure is Failure.UNREACHABLE and proxy:
                reason = await proxy.explain_failure(reason)
            if isinstance(error, TimeoutError) and check.stage is not LoginStage.GREETED:
                raise NoGreetingError(failure, f"{endpoint.label}: {reason}") from error
            raise SshError(failure, f"{endpoint.label}: {reason}") from error
        on_failure.pop_all()
    return connection, proxy


def _start_proxy(endpoint: Endpoint, session_command: str | None) -> ProxyProcess | None:
    if session_command and endpoint.via:
        return ProxyProcess(session_command, f"tunnel of your ssh session on {endpoint.via.name}")
    if endpoint.proxy_command:
        return ProxyProcess(endpoint.proxy_command, passes_socket=endpoint.settings.proxy_use_fdpass)
    return None


async def _authenticate(
    check: LoginDialogue, tunnel: object, proxy: ProxyProcess | None, keepalive_s: float
) -> asyncssh.SSHClientConnection:
    settings = check.endpoint.settings
    async with check.authenticating(), contextlib.AsyncExitStack() as stack:
        sock = None
        if proxy:
            sock = await proxy.connect()
            stack.push(lambda failed, *_: sock.close() if failed else None)
        with check.asking_agent():
            check.offered_keys = await stack.enter_async_context(offered_keys(check.endpoint))
        return await asyncssh.connect(
            settings.hostname,
            settings.port,
            **connect_arguments(settings),
            client_factory=lambda: check,
            config=None,
            known_hosts=check.revoked_keys_only,
            server_host_key_algs=check.algorithms,
            tunnel=tunnel,  # type: ignore[arg-type]  # asyncssh's protocol for it is private
            sock=sock,
            proxy_command=None,
            client_keys=check.offered_keys or None,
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
            keepalive_interval=keepalive_s,
            # To a host, they only keep NAT entries alive. The monitor does not watch an SFTP store.
            keepalive_count_max=sys.maxsize if check.endpoint.is_in_cluster else 8,
        )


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
        return Failure.HOST_KEY, _describe_mismatch(check.connection) or check.untrusted_key_message()
    if isinstance(error, _HANG_UPS) and (mismatch := _describe_mismatch(check.connection)):
        return Failure.HOST_KEY, mismatch  # the host cannot prove its key, and no retry or other login helps
    if isinstance(error, asyncssh.PermissionDenied | asyncssh.KeyImportError | asyncssh.KeyEncryptionError):
        return Failure.LOGIN, f"login refused: {text.partition(' on host ')[0]}"
    if "too many authentication failures" in text.lower():
        return Failure.LOGIN, f"{text}: the ssh-agent offers too many keys; set `key:` and IdentitiesOnly"
    if isinstance(error, OSError) and error.filename:
        return Failure.LOGIN, f"cannot read a key or its configuration: {text}"
    if isinstance(error, TimeoutError):
        return Failure.UNREACHABLE, "no response in time"
    return Failure.UNREACHABLE, describe_network_error(error) or text


def describe_network_error(error: Exception) -> str:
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


def _describe_mismatch(connection: asyncssh.SSHClientConnection | None) -> str | None:
    """Return which kind of algorithm is not shared, or None if all are, or if the host has made no offer.

    asyncssh's error does not tell: sshd hangs up right after its offer, and asyncssh reports whichever it handles
    first. So the two offers are compared here.
    """
    try:  # asyncssh has no public way to read the offers
        our_offer = _parse_offer(getattr(connection, "_client_kexinit", b""))
        their_offer = _parse_offer(getattr(connection, "_server_kexinit", b""))
    except PacketDecodeError:
        return None
    needs_mac = False
    for (kind, option), ours, theirs in zip(_NAME_LISTS, our_offer, their_offer, strict=True):
        if kind == "MAC" and not needs_mac:
            break
        chosen = next((name for name in ours if name in theirs), None)
        if chosen is None:
            return (
                f"no {kind} algorithm is shared: the host offers {printable(', '.join(theirs)) or 'none'}; "
                f"extend {option} in your ssh_config"
            )
        if kind == "encryption" and not chosen.endswith(_CIPHERS_WITHOUT_MAC):
            needs_mac = True
    return None


def _parse_offer(payload: bytes) -> list[list[str]]:
    packet = SSHPacket(payload[_HEADER_BYTES:])
    offer = []
    for _ in _NAME_LISTS:
        names = [name.decode("ascii", "replace") for name in packet.get_namelist()]
        offer.append([name for name in names if not name.startswith(_EXTENSION_MARKERS)])
    return offer
