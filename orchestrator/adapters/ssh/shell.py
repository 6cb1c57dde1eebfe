"""A shell on one host: runs command lines over its connection, and turns a login into root."""

from __future__ import annotations

import asyncio
import contextlib
import re
import shlex
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Sequence
from enum import Enum
from typing import TypeVar

import asyncssh

from orchestrator.adapters.ssh.command_text import (
    RUNS,
    WAITING,
    call_line,
    marked,
    open_stdin,
    script_stdin,
)
from orchestrator.adapters.ssh.connection import Connection, NoAnswerError, Timeouts, is_worth_retrying
from orchestrator.adapters.ssh.passwords import WrongPasswordError
from orchestrator.adapters.ssh.ready import Process, ReadyShells
from orchestrator.adapters.ssh.sessions import Sessions
from orchestrator.adapters.ssh.streams import PIECE_BYTES, WORDS_BYTES, TooLongError, last_words, read_marked
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.model.outcome import MAX_OUTPUT_BYTES, Failure, Output
from orchestrator.core.timeouts import LOGIN_S
from orchestrator.parse_limit import TOO_HEAVY, WEIGHT_MAX, weight

MOST_CHANNELS = 8
READY = 3
"""Concurrent sessions on one connection, and shells that wait for the next calls. sshd refuses the eleventh session by
default (sshd_config(5), MaxSessions). Starting a shell takes two round trips, a call one: with three, none is
waited for, even if two calls begin together."""

# What sudo is tried with is what we run: a password that it does not ask for would be the shell's first command.
_WHO = """
who=$(id -u)
echo "$who"
if [ "$who" = 0 ]; then echo root # and no line of sudo's in every host's log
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

_NO_RIGHTS = re.compile(r"not in the sudoers|not allowed to|may not run")
_WRONG_PASSWORD = re.compile(r"incorrect (password|authentication)|Authentication failed")
"""How sudo and sudo-rs refuse a login whose password was right, and one whose password was wrong."""

_MOST_BREAKS = 5

T = TypeVar("T")
Authenticate = Callable[[str, Callable[[str], Awaitable[None]]], Awaitable[None]]
"""Takes a login name and a function that tries a password; see ``PasswordGate.authenticate``."""


class Become(Enum):
    """How this login becomes root."""

    NOTHING = ""  # it is root already, or needs no root
    FREE = "sudo -n "
    PASSWORD = "sudo -k -S -p '' "  # noqa: S105 - the password is sent on standard input, before everything else


class Shell:
    """Runs command lines on one host, over a line that is reopened when it breaks."""

    def __init__(self, line: Connection, patience: Timeouts, authenticate: Authenticate | None) -> None:
        self.line = line
        self.patience = patience
        self._authenticate = authenticate
        self._password_refusal = ""
        self._become = Become.NOTHING
        self._password = b""
        self._channels = asyncio.Semaphore(MOST_CHANNELS)
        self._ready = ReadyShells(lambda: self._begin(WAITING))
        self._sessions = Sessions(line, patience, self._ready.drop)

    @property
    def login_s(self) -> float:
        """How long the host may take to start a shell."""
        return self.patience.factor * LOGIN_S

    async def find_root(self, sudo: Sudo) -> None:
        """Find out, once, how this login becomes root. Raises NoAnswerError if it cannot.

        A login named root is trusted: if it lacks a right, the first look at the host will show that.
        """
        if sudo is Sudo.NEVER or self.line.login == "root":
            return
        output = await self.ask_again(WAITING, script_stdin(_WHO), as_root=False, timeout_s=self.login_s)
        match output.text.split():
            case ["0", _]:
                return
            case [_, "free"]:
                self._become = Become.FREE
            case [_, "password"]:
                if self._authenticate is None:
                    raise self._refused("sudo needs a password, but none was given")
                await self._authenticate(self.line.login, self._try_password)
            case [_, "requiretty"]:
                raise self._refused(
                    "sudo requires a terminal (requiretty), which would corrupt transferred files;"
                    f" add `Defaults:{self.line.login} !requiretty` with visudo, or log in as root"
                )
            case [_, "missing"]:
                raise self._refused("this login is not root, and sudo is not installed")
            case _:
                raise self._no_shell(output.stdout + output.stderr)

    async def _try_password(self, password: str) -> None:
        """Send the password once and nothing after it: sudo would read each further line as another attempt.

        Raises WrongPasswordError, or NoAnswerError if the password is not to blame.
        """
        name, line = self.line.endpoint.name, password.encode() + b"\n"
        try:
            with _errors_as_no_answer(self.line):
                process = await self._sessions.start(_CHECK_PASSWORD)
                with contextlib.closing(process):
                    async with asyncio.timeout(self.login_s):
                        stderr = await _answer_one_prompt(process, line)
        except TimeoutError as error:
            why = f"sudo took longer than {self.login_s:g} s to check the password"
            raise NoAnswerError(Failure.TIMEOUT, f"{name}: {why}") from error
        if stderr is None or _WRONG_PASSWORD.search(stderr):
            raise WrongPasswordError(f"{name}: sudo refused the password of {self.line.login}")
        exit_code = self.exit_code(process)
        if exit_code and not _NO_RIGHTS.search(stderr):
            raise WrongPasswordError(f"{name}: sudo refused the password of {self.line.login}: {stderr}")
        self._password, self._become = line, Become.PASSWORD
        if exit_code:  # the sudoers may allow our shell only with its usual arguments
            await self.ask_again(("true",), timeout_s=self.login_s)

    def keep_ready(self) -> None:
        """Keep shells waiting from now on, so that a call costs one round trip instead of three."""
        self._ready.keep(READY)

    async def close(self) -> None:
        self._ready.drop()
        await self._sessions.close()

    @contextlib.asynccontextmanager
    async def channel(self, text: str) -> AsyncIterator[Process]:
        """Run a script as root, with open pipes. Raises NoAnswerError if the connection cannot carry it."""
        async with self._channels:
            ready = await self._ready.take()
            process = ready or await self._begin(WAITING)
            try:
                with _errors_as_no_answer(self.line):
                    process.stdin.write(open_stdin(text))
                    await self._has_begun(process, self.patience.connect_timeout_s if ready else self.login_s)
                yield process
            except TimeoutError as error:
                raise self.broken("the connection no longer answers") from error
            finally:
                process.channel.abort()  # `close` would wait for a host that reads nothing

    async def _has_begun(self, process: Process, alive_s: float) -> None:
        """Drop what was printed before the script. Raises NoAnswerError if it does not begin within that time."""
        for stream in (process.stdout, process.stderr):
            try:
                async with asyncio.timeout(alive_s):
                    await stream.readuntil(RUNS.encode())
            except TimeoutError as error:
                raise self._silent() from error
            except asyncio.IncompleteReadError as error:
                said = error.partial + await asyncio.wait_for(last_words(process), alive_s)
                raise self._not_begun(process, said) from error

    async def _begin(self, words: Sequence[str], *, as_root: bool = True) -> Process:
        """Start a command, as root if need be. Raises NoAnswerError."""
        become = self._become if as_root else Become.NOTHING
        if become is Become.PASSWORD and self._password_refusal:
            raise self._refused(self._password_refusal)
        with _errors_as_no_answer(self.line):
            process = await self._sessions.start(become.value + shlex.join(words))
            if become is Become.PASSWORD:
                process.stdin.write(self._password)
        return process

    async def ask(
        self, words: Sequence[str], text: bytes, *, as_root: bool, timeout_s: float, file_bytes: int
    ) -> Output:
        """Run a command to its end, once. Raises NoAnswerError (unreachable, sudo, or timeout)."""
        async with self._channels:
            ready = await self._ready.take() if as_root else None
            process = ready or await self._begin(WAITING, as_root=as_root)
            alive_s = self.patience.connect_timeout_s if ready else None
            try:
                with _errors_as_no_answer(self.line):
                    async with asyncio.timeout(timeout_s):
                        send(process, marked(words, text))
                        return await self._answer(process, file_bytes, alive_s, as_root=as_root)
            except TimeoutError as error:
                what = f"{shlex.join(words[:6])} took longer than {timeout_s:g} s"
                raise NoAnswerError(Failure.TIMEOUT, f"{self.line.endpoint.name}: {what}") from error
            finally:
                process.close()

    async def _answer(self, process: Process, file_bytes: int, alive_s: float | None, *, as_root: bool) -> Output:
        """Read all that a command says. Its first word must come within ``alive_s``.

        What stands before its mark is not its own. Without a mark it has not begun: that alone decides, for sudo also
        warns of things that do no harm, such as a host's name that does not resolve.
        """
        streams = read_marked(process.stdout, file_bytes or MAX_OUTPUT_BYTES), self._read_stderr(process, alive_s)
        (before, answer), (warned, errors) = await asyncio.gather(*streams)
        await process.wait_closed()
        if answer is None:
            raise self._not_begun(process, before + warned, as_root=as_root)
        if not file_bytes and weight(answer) > WEIGHT_MAX:
            raise NoAnswerError(Failure.TOO_LONG, f"{self.line.endpoint.name}: {TOO_HEAVY}")
        return Output(self.exit_code(process), answer, errors or b"")

    async def _read_stderr(self, process: Process, alive_s: float | None) -> tuple[bytes, bytes | None]:
        try:
            async with asyncio.timeout(alive_s):
                first = await process.stderr.read(PIECE_BYTES)
        except TimeoutError as error:
            raise self._silent() from error
        return await read_marked(process.stderr, WORDS_BYTES, first)

    def _silent(self) -> NoAnswerError:
        """Drop connections that do not answer."""
        self._ready.drop()  # or else sudo takes that long to start them
        self._sessions.abort()
        return self.broken("the connection no longer answers")

    def _not_begun(self, process: Process, said: bytes, *, as_root: bool = True) -> NoAnswerError:
        """Return why a host has not started our shell."""
        if process.returncode is None or process.returncode < 0:
            return self.broken("the connection broke before the command began")
        if not as_root or self._become is Become.NOTHING:
            return self._no_shell(said)
        lines = said.decode("utf-8", "replace").strip().splitlines() or ["sudo did not start the command"]
        if _WRONG_PASSWORD.search(lines[-1]):  # it has changed; sending it again would lock the account
            self._password_refusal = f"sudo refused the password of {self.line.login}"
        return self._refused(lines[-1])  # the last line sums up the others

    def _no_shell(self, said: bytes) -> NoAnswerError:
        why = said.decode("utf-8", "replace").strip()
        return NoAnswerError(Failure.LOGIN, f"{self.line.endpoint.name}: no shell for this login: {why}")

    async def ask_again(
        self,
        words: Sequence[str],
        text: bytes = b"",
        *,
        as_root: bool = True,
        timeout_s: float,
        file_bytes: int = 0,
    ) -> Output:
        """Run a command like ``ask``, and repeat it over a new connection if one breaks."""
        for _ in range(_MOST_BREAKS):
            try:
                return await self.ask(words, text, as_root=as_root, timeout_s=timeout_s, file_bytes=file_bytes)
            except NoAnswerError as error:
                if not is_worth_retrying(error):
                    raise
            await self.line.reopen()
        raise self.broken(f"the connection broke {_MOST_BREAKS} times")

    async def call(self, functions: str, name: str, *values: object, timeout_s: float, after: str = "") -> Output:
        """Call one of host.sh's functions as root, and then run ``after``; repeat both if the connection breaks.

        ``timeout_s`` is well above the time limit of the function itself.
        """
        text = script_stdin(f"{functions}\n{call_line(name, *values)}\n{after}")
        for _ in range(_MOST_BREAKS):
            try:
                return await self.ask_again(WAITING, text, timeout_s=timeout_s)
            except NoAnswerError as error:
                if error.failure is not Failure.TIMEOUT:
                    raise
            self._sessions.abort()
        raise self.broken(f"no answer to {name}")

    async def unless_stalled(self, piece: Awaitable[T]) -> T:
        """Wait until one piece of a file has moved. Raises NoAnswerError if that takes too long."""
        try:
            async with asyncio.timeout(self.patience.stalled_s):
                return await piece
        except TimeoutError as error:
            raise self.broken(f"no data for {self.patience.stalled_s:g} s") from error

    def exit_code(self, process: Process) -> int:
        """Return a process's exit status; 128 + the signal's number as in a shell. Raises NoAnswerError without one."""
        if process.returncode is None:
            raise self.broken("the connection broke before the command ended")
        return process.returncode if process.returncode >= 0 else 128 - process.returncode

    def broken(self, why: str) -> NoAnswerError:
        return NoAnswerError(Failure.UNREACHABLE, f"{self.line.endpoint.name}: {why}")

    def _refused(self, why: str) -> NoAnswerError:
        return NoAnswerError(Failure.SUDO, f"{self.line.endpoint.name}: {why}")


async def _answer_one_prompt(process: Process, password: bytes) -> str | None:
    """Give sudo a password and return its stderr; None if it prompts again. Raises TooLongError."""
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(password)
    stderr = b""
    while piece := await process.stderr.read(PIECE_BYTES):
        stderr += piece
        if stderr.count(_PROMPT) > 1:
            # PAM would count the end of the input as a second failure. sshd before 7.9 ignores the signal.
            with contextlib.suppress(OSError):
                process.kill()
            return None
        if len(stderr) > WORDS_BYTES:
            raise TooLongError(WORDS_BYTES)
    await last_words(process)
    return " ".join(stderr.replace(_PROMPT, b"").decode("utf-8", "replace").split())


def send(process: Process, data: bytes) -> None:
    """Write all of a command's input. If the command has ended meanwhile, its exit status says why."""
    with contextlib.suppress(BrokenPipeError):
        process.stdin.write(data)
        process.stdin.write_eof()


@contextlib.contextmanager
def _errors_as_no_answer(line: Connection) -> Iterator[None]:
    """Turn asyncssh's errors for a broken connection into NoAnswerError."""
    try:
        yield
    except TimeoutError:
        raise
    except TooLongError as error:
        raise NoAnswerError(Failure.TOO_LONG, f"{line.endpoint.name}: {error}") from error
    except (asyncssh.Error, OSError) as error:
        why = str(error) or type(error).__name__
        raise NoAnswerError(Failure.UNREACHABLE, f"{line.endpoint.name}: {why}") from error
