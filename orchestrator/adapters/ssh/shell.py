"""Runs commands on one host over its SSH connection, with sudo if the login user is not root.

Commands run in shells that stay open; see `interpreter`. A new shell first prints a fixed line, the start marker. The
marker shows that the shell has started, and separates its output from the output of login scripts and sudo.

Every time limit counts from delivery, on the host's clock of `UplinkGate`. `adapters.liveness` pauses that clock
and replaces the connection if the host stops responding.
"""

import asyncio
import contextlib
import re
import shlex
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from enum import Enum

import asyncssh

from orchestrator.adapters.ssh.command_text import (
    START_MARKER,
    STDIN_SHELL_ARGV,
    format_function_call,
    shell_input,
    wrap_script,
    wrap_streaming_script,
)
from orchestrator.adapters.ssh.connection import Connection, Timeouts
from orchestrator.adapters.ssh.delivery import Upload
from orchestrator.adapters.ssh.errors import ShellStartTimeoutError, SshError, is_worth_retrying
from orchestrator.adapters.ssh.interpreter import START_SCRIPT, Interpreter
from orchestrator.adapters.ssh.passwords import WrongPasswordError
from orchestrator.adapters.ssh.sessions import SessionOpener, ShellPool
from orchestrator.adapters.ssh.streams import (
    CHUNK_BYTES,
    MAX_DIAGNOSTIC_BYTES,
    CallOutput,
    OutputTooLongError,
    Process,
    Watcher,
    read_past_marker,
    read_to_end,
    wait_and_read_stderr,
)
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES, Failure, Output
from orchestrator.core.timeouts import BECOME_ROOT_S
from orchestrator.parse_limit import MAX_PARSE_MEMORY_BYTES, MEMORY_LIMIT_MESSAGE, estimate_parse_memory
from orchestrator.reasons import CONNECTION_LOST, reason_for

MAX_CHANNELS = 8
"""The limit on concurrent commands on one host. By default sshd allows ten sessions (sshd_config(5), MaxSessions)."""
READY_SHELL_COUNT = 3
"""How many unused shells wait for the next calls.

Starting a shell takes three round trips, and a call takes one. A stream uses up its shell, and several may begin
together.
"""

# Test sudo with exactly the command that is run later, `sh -s`. sudoers may exempt just that command from the password.
# If we sent a password anyway, the shell would read it and run it as its first command.
_DETECT_SUDO = """
who=$(id -u)
echo "$who"
if [ "$who" = 0 ]; then echo root # skip sudo, which would add a line to every host's log
elif ! command -v sudo >/dev/null; then echo missing
elif refusal=$(LC_ALL=C sudo -k -n sh -s </dev/null 2>&1); then echo free
else
    case $refusal in
    *'must have a tty'*) echo requiretty ;;
    *) echo password ;;
    esac
fi
"""

_PROMPT = b"orchestrator-password:"
_CHECK_PASSWORD = f"env LC_ALL=C sudo -k -S -p {_PROMPT.decode()} sh -c exit"

_NO_RIGHTS = re.compile(r"not in the sudoers|not allowed to|may not run|I'm afraid I can't do that")
"""Matches the errors of sudo and sudo-rs when the password was right, but the user may not run the command."""
_WRONG_PASSWORD = re.compile(r"incorrect (password|authentication)|Authentication failed")
"""Matches the errors of sudo and sudo-rs when the password was wrong."""

MAX_TRIES = 5
_PACKET_BYTES = 300
"""What SSH adds to a call, through a bastion."""

Authenticate = Callable[[str], contextlib.AbstractAsyncContextManager[str]]
"""Takes the user's name, and yields the host's sudo password; see ``PasswordGate.trial``."""


class SudoPrefix(Enum):
    """How the login user becomes root. The value is the prefix for command lines."""

    NONE = ""  # the user is already root, or does not need to be
    PASSWORDLESS = "sudo -n "
    PASSWORD = "sudo -k -S -p '' "  # noqa: S105 - the password is sent on standard input, before everything else


class Shell:
    """Runs commands on one host, and reopens the connection when it breaks.

    ``authenticate`` supplies the sudo password. It is None if no password is available.
    """

    def __init__(self, connection: Connection, timeouts: Timeouts, authenticate: Authenticate | None) -> None:
        self.connection = connection
        self.timeouts = timeouts
        self._authenticate = authenticate
        self._password_refusal = ""
        self._become = SudoPrefix.NONE
        self._password = b""
        self._channels = asyncio.Semaphore(MAX_CHANNELS)
        self.pool = ShellPool(self._start_shell)
        self._sessions = SessionOpener(connection, timeouts, self.pool.drop)

    @property
    def login_timeout_s(self) -> float:
        """How long the host may take to start a shell."""
        return self.timeouts.factor * BECOME_ROOT_S

    def timeout(self, limit_s: float) -> contextlib.AbstractAsyncContextManager[None]:
        """Like `asyncio.timeout`, but without the time in which the host waits for the laptop's link."""
        return self.connection.uplink.timeout(self.connection.endpoint.name, limit_s)

    async def detect_sudo(self, sudo: Sudo) -> None:
        """Find out how the login user becomes root, and remember it. Raises SshError if the user cannot become root.

        The check is skipped for a user named root. If that user lacks a permission, the first command will show it.
        """
        if sudo is Sudo.NEVER or self.connection.login == "root":
            return
        output = await self.run_with_reconnect(
            STDIN_SHELL_ARGV, wrap_script(_DETECT_SUDO), as_root=False, timeout_s=self.login_timeout_s
        )
        match output.text.split():
            case ["0", _]:
                return
            case [_, "free"]:
                self._become = SudoPrefix.PASSWORDLESS
            case [_, "password"]:
                if self._authenticate is None:
                    raise self._sudo_error("sudo needs a password, but none was given")
                async with self._authenticate(self.connection.login) as password:
                    await self._try_password(password)
            case [_, "requiretty"]:
                raise self._sudo_error(
                    "sudo requires a terminal (requiretty), which would corrupt transferred files;"
                    f" add `Defaults:{self.connection.login} !requiretty` with visudo, or log in as root"
                )
            case [_, "missing"]:
                raise self._sudo_error("this login is not root, and sudo is not installed")
            case _:
                raise self._no_shell_error(output.stdout + output.stderr)

    async def _try_password(self, password: str) -> None:
        """Test a sudo password, and keep it for later commands if sudo accepts it.

        The password is sent once, with nothing after it, because sudo would read each further line as another attempt.
        Raises WrongPasswordError, or SshError if the failure has another cause.
        """
        name, password_line = self.connection.endpoint.name, password.encode() + b"\n"
        try:
            with _convert_connection_errors(self.connection), self.connection.monitor.watching(name):
                process = await self._sessions.start(_CHECK_PASSWORD)
                with contextlib.closing(process):
                    async with self.timeout(self.login_timeout_s):
                        stderr = await _answer_one_prompt(process, password_line)
        except TimeoutError as error:
            reason = f"sudo took longer than {self.login_timeout_s:g} s to check the password"
            raise SshError(Failure.TIMEOUT, f"{name}: {reason}") from error
        if stderr is None or _WRONG_PASSWORD.search(stderr):
            raise WrongPasswordError(Failure.SUDO, f"{name}: sudo refused the password of {self.connection.login}")
        exit_code = self.exit_code(process)
        if exit_code and not _NO_RIGHTS.search(stderr):
            raise WrongPasswordError(
                Failure.SUDO, f"{name}: sudo refused the password of {self.connection.login}: {stderr}"
            )
        self._password, self._become = password_line, SudoPrefix.PASSWORD
        if exit_code:  # sudoers forbids the test command, but may still allow `sh -s`
            await self.run_with_reconnect(("true",), timeout_s=self.login_timeout_s)

    def keep_shells_ready(self) -> None:
        """Keep shells waiting from now on, so that a call costs one round trip instead of four."""
        self.pool.keep_spare(READY_SHELL_COUNT)

    async def close(self) -> None:
        self.pool.drop()
        await self._sessions.close()

    @contextlib.asynccontextmanager
    async def _borrow(self, text: bytes, *, as_root: bool = True) -> AsyncIterator[Interpreter]:
        """Yield a shell for the text, and watch the connection meanwhile. Raises SshError."""
        with self.connection.monitor.watching(self.connection.endpoint.name):
            async with self._channels:
                shell = await (self.pool.take(text) if as_root else self._start_shell(as_root=False))
                with contextlib.ExitStack() as cleanup:
                    cleanup.callback(shell.close)
                    yield shell
                    if as_root:
                        cleanup.pop_all()
                        self.pool.give_back(shell)

    @contextlib.asynccontextmanager
    async def open_channel(self, script: str) -> AsyncIterator[Process]:
        """Start a script as root, and yield its process so that the caller can stream its input. Raises SshError."""
        await self.connection.wait_until_open()
        async with self._borrow(b"") as shell:  # the script uses up its shell, so take the emptiest one
            with contextlib.closing(shell):
                with _convert_connection_errors(self.connection):
                    await self.with_stall_timeout(self._hand_over(shell, script))
                yield shell.process

    async def _hand_over(self, shell: Interpreter, script: str) -> None:
        await self.deliver(shell.process, shell.hand_over(wrap_streaming_script(script)))
        await shell.process.stdout.readexactly(len(START_MARKER))
        await shell.process.stderr.readexactly(len(START_MARKER))

    @contextlib.asynccontextmanager
    async def upload_to(self, process: Process) -> AsyncIterator[Upload]:
        """Yield an upload to a process of ``open_channel``. Raises SshError."""
        shell = self.pool.take_idle(b"") or await self._start_shell(as_root=False)
        with contextlib.closing(shell):
            yield Upload(self.connection.uplink, process, shell.process)

    async def deliver(self, process: Process, request: bytes) -> None:
        """Send a request in its turn, and read the two newlines that acknowledge it. Raises SshError."""
        peer = self.connection.peer
        ticket = await self.connection.uplink.admit(peer.name, len(request) + _PACKET_BYTES, peer.priority)
        with _convert_connection_errors(self.connection):
            process.stdin.write(request)
            await self._sessions.read_acknowledgement(process)
            await process.stdout.readexactly(1)
        self.connection.uplink.confirm(ticket)

    @contextlib.asynccontextmanager
    async def call(self, text: bytes, *, as_root: bool = True) -> AsyncIterator[tuple[CallOutput, CallOutput]]:
        """Run the text, and yield its stdout and stderr, which the caller must read to their ends. Raises SshError.

        The shell stays open, and marks those ends. If it exited instead, sudo's `log_output` would drop the last bytes.
        """
        async with self._borrow(text, as_root=as_root) as shell:
            request, stdout, stderr = shell.call(text)
            await self.with_stall_timeout(self.deliver(shell.process, request))
            with _convert_connection_errors(self.connection):
                yield stdout, stderr
            if stdout.exit_code is None:
                raise self.unreachable_error("the connection broke before the command ended")

    async def _start_shell(self, *, as_root: bool = True) -> Interpreter:
        """Start a shell, with sudo if it must run as root and the login user is not root. Raises SshError."""
        become = self._become if as_root else SudoPrefix.NONE
        if become is SudoPrefix.PASSWORD and self._password_refusal:
            raise self._sudo_error(self._password_refusal)
        password = self._password if become is SudoPrefix.PASSWORD else b""
        try:
            with _convert_connection_errors(self.connection), contextlib.ExitStack() as on_failure:
                process = await self._sessions.start(become.value + shlex.join(STDIN_SHELL_ARGV))
                on_failure.callback(process.close)
                async with self.timeout(self.login_timeout_s):
                    with contextlib.suppress(BrokenPipeError):  # the process has ended, and its output says why
                        process.stdin.write(password + START_SCRIPT)
                    unpacker = await self._read_greeting(process, as_root=as_root)
                on_failure.pop_all()
        except TimeoutError as error:
            reason = f"starting {'sudo' if become.value else 'a shell'} took longer than {self.login_timeout_s:g} s"
            raise ShellStartTimeoutError(Failure.TIMEOUT, f"{self.connection.endpoint.name}: {reason}") from error
        return Interpreter(process, has_gzip=unpacker.startswith(b"gzip"))

    async def _read_greeting(self, process: Process, *, as_root: bool) -> bytes:
        """Return the line that a new shell prints after the start marker. Raises SshError if there is no marker.

        Output before the marker is discarded, because login scripts and sudo may print. Such output does not mean
        failure: sudo also prints harmless warnings, for example if the host's name does not resolve.
        """
        streams = (read_past_marker(process.stdout), read_past_marker(process.stderr))
        (login_output, line), (warnings, _) = await asyncio.gather(*streams)
        if line is None:
            await process.wait_closed()
            raise self._start_error(process, login_output + warnings, as_root=as_root)
        if not line.endswith(b"\n"):
            line += await process.stdout.readline()
        return line

    def _start_error(self, process: Process, output: bytes, *, as_root: bool = True) -> SshError:
        """Return an error that explains why the host did not start the shell."""
        if process.returncode is None or process.returncode < 0:
            return self.unreachable_error("the connection broke before the command started")
        if not as_root or self._become is SudoPrefix.NONE:
            return self._no_shell_error(output)
        lines = output.decode("utf-8", "replace").strip().splitlines() or ["sudo did not start the command"]
        if _WRONG_PASSWORD.search(lines[-1]):  # the password has changed; sending it again would lock the account
            self._password_refusal = f"sudo refused the password of {self.connection.login}"
        return self._sudo_error(lines[-1])  # the last line sums up the others

    def _no_shell_error(self, output: bytes) -> SshError:
        reason = output.decode("utf-8", "replace").strip()
        return SshError(Failure.LOGIN, f"{self.connection.endpoint.name}: no shell for this login: {reason}")

    async def run_with_reconnect(
        self,
        argv: Sequence[str],
        stdin: bytes = b"",
        *,
        as_root: bool = True,
        timeout_s: float,
        label: str = "",
        file_bytes: int = 0,
        watcher: Watcher | None = None,
    ) -> Output:
        """Run a command and return its output. Repeat it over a new connection if the connection breaks.

        If the command prints the content of a file, ``file_bytes`` is that file's maximum size. Raises SshError if the
        host is unreachable, if sudo refuses, or if the command times out or prints too much.
        """
        for _ in range(MAX_TRIES):
            await self.connection.wait_until_open()
            try:
                async with self.call(shell_input(argv, stdin), as_root=as_root) as (out, err), self.timeout(timeout_s):
                    stdout, stderr = await asyncio.gather(
                        read_to_end(out, file_bytes or MAX_OUTPUT_BYTES, watcher),
                        read_to_end(err, MAX_DIAGNOSTIC_BYTES),
                    )
            except TimeoutError as error:
                reason = f"{label or shlex.join(argv)} took longer than {timeout_s:g} s"
                raise SshError(Failure.TIMEOUT, f"{self.connection.endpoint.name}: {reason}") from error
            except SshError as error:
                if is_worth_retrying(error):
                    continue
                raise
            if not file_bytes and estimate_parse_memory(stdout) > MAX_PARSE_MEMORY_BYTES:
                raise SshError(Failure.TOO_LONG, f"{self.connection.endpoint.name}: {MEMORY_LIMIT_MESSAGE}")
            return Output(out.exit_code, stdout, stderr)
        raise self.unreachable_error(f"the connection broke {MAX_TRIES} times")

    async def call_function(
        self,
        functions: str,
        name: str,
        *values: object,
        timeout_s: float,
        after: str = "",
        watcher: Watcher | None = None,
    ) -> Output:
        """Call the shell function ``name`` as root, and then run the shell code ``after``.

        If the connection breaks, both are repeated. ``functions`` is the shell code that defines the function, usually
        from `templates/host.sh`, and ``values`` are the arguments. ``timeout_s`` must be well above the function's own
        time limit, because a timeout is treated as a broken connection.
        """
        text = wrap_script(f"{functions}\n{format_function_call(name, *values)}\n{after}")
        for _ in range(MAX_TRIES):
            try:
                return await self.run_with_reconnect(STDIN_SHELL_ARGV, text, timeout_s=timeout_s, watcher=watcher)
            except SshError as error:
                if error.failure is not Failure.TIMEOUT or isinstance(error, ShellStartTimeoutError):
                    raise
            self._sessions.abort()
        raise self.unreachable_error(f"no response to {name}")

    async def with_stall_timeout[T](self, operation: Awaitable[T]) -> T:
        """Await the transfer of one chunk of a file, and return its result. Raises SshError if it takes too long."""
        try:
            async with self.timeout(self.timeouts.stall_s):
                return await operation
        except TimeoutError as error:
            reason = f"no data for {self.timeouts.stall_s:g} s"
            raise SshError(Failure.TIMEOUT, f"{self.connection.endpoint.name}: {reason}") from error

    def exit_code(self, process: Process) -> int:
        """Return a process's exit status. As in a shell, death by a signal gives 128 plus the signal's number.

        Raises SshError if the connection broke before the status arrived.
        """
        if process.returncode is None:
            raise self.unreachable_error("the connection broke before the command ended")
        return process.returncode if process.returncode >= 0 else 128 - process.returncode

    def unreachable_error(self, reason: str) -> SshError:
        return SshError(Failure.UNREACHABLE, f"{self.connection.endpoint.name}: {reason}")

    def _sudo_error(self, reason: str) -> SshError:
        return SshError(Failure.SUDO, f"{self.connection.endpoint.name}: {reason}")


async def _answer_one_prompt(process: Process, password: bytes) -> str | None:
    """Send a password to sudo and return sudo's stderr, or None if sudo prompts again. Raises OutputTooLongError."""
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(password)
    stderr = b""
    while chunk := await process.stderr.read(CHUNK_BYTES):
        stderr += chunk
        if stderr.count(_PROMPT) > 1:
            # Kill sudo, because PAM would count the end of input as a second wrong password. sshd ignores this signal
            # before OpenSSH 7.9.
            with contextlib.suppress(OSError):
                process.kill()
            return None
        if len(stderr) > MAX_DIAGNOSTIC_BYTES:
            raise OutputTooLongError(MAX_DIAGNOSTIC_BYTES)
    await wait_and_read_stderr(process)
    return " ".join(stderr.replace(_PROMPT, b"").decode("utf-8", "replace").split())


@contextlib.contextmanager
def _convert_connection_errors(connection: Connection) -> Iterator[None]:
    """Convert asyncssh's errors for a broken connection to SshError."""
    try:
        yield
    except TimeoutError:
        raise
    except OutputTooLongError as error:
        raise SshError(Failure.TOO_LONG, f"{connection.endpoint.name}: {error}") from error
    except (asyncssh.Error, OSError, EOFError) as error:
        reason = reason_for(error, CONNECTION_LOST)
        raise SshError(Failure.UNREACHABLE, f"{connection.endpoint.name}: {reason}") from error
