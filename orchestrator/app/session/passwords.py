"""Obtain login passwords and second factors from files or from the terminal.

A compromised host could ask for a password just to learn it, so the operator decides which host gets which password.
"""

import asyncio
import os
import sys
from collections import Counter
from pathlib import Path

from orchestrator.adapters.user_file import read_first_line
from orchestrator.app.session.terminal import ask_secret, ignore_typing, show_on_terminal
from orchestrator.core.model.login import may_hold_code
from orchestrator.core.text import printable
from orchestrator.errors import LoginError, suggest_external
from orchestrator.ports import Reporter
lazy from orchestrator.adapters.ssh.route import Endpoint

SSH_PASSWORD_FILE_ENV_VAR = "ORCHESTRATOR_SSH_PASSWORD_FILE"  # noqa: S105 - the name of a variable
"""The environment variable that names a directory with one password file per host, or a single password file.

A single file applies to the cluster's hosts, and never to a bastion or a store.
"""

_OR_SESSION = ", or if it is a bastion, first open an ssh session on it with ControlMaster"
_MAX_PASSWORD_CHARACTERS = 4096
_MAX_QUESTION_CHARACTERS = 2000
_PROMPT_S = 120  # the default of sshd's LoginGraceTime


class LoginPrompts:
    """The ``Operator`` of a command's SSH logins. Typed passwords are shared by the rules of ``SudoPasswords``.

    A host may ask for a one-time code with the words `Password:`. So an answer that may hold a code is used for one
    login only, until the operator gives it a second time.
    """

    def __init__(self, reporter: Reporter) -> None:
        self._reporter = reporter
        self._typed: dict[object, str] = {}
        self._times_given: Counter[str] = Counter()
        self._last = ""
        self._always_asked: set[Endpoint] = set()
        self._declined: set[Endpoint | None] = set()  # None stands for all hosts of the cluster
        self._prompt: asyncio.Task[str | None] | None = None
        self._asker: Endpoint | None = None

    async def password(self, endpoint: Endpoint, *, is_second_factor: bool) -> str:
        if file := _password_file(endpoint):
            return read_password(file, "SSH")
        if not endpoint.is_in_cluster:  # a bastion's password often ends in a one-time code, so it is not remembered
            remedy = f"set {SSH_PASSWORD_FILE_ENV_VAR} to a directory with a private file named {_host_name(endpoint)}"
            remedy += _OR_SESSION
            return await self._ask_password(endpoint, remedy, last="")
        remedy = f"set {SSH_PASSWORD_FILE_ENV_VAR} to a file that only you can read"
        if is_second_factor or endpoint in self._always_asked:
            return await self._ask_password(endpoint, remedy, last="")
        account = _account(endpoint)
        earlier = self._typed.get(account)
        if earlier and self._is_reusable(earlier):
            return earlier
        last = earlier or self._last
        self._last = ""  # if this answer is dropped, Enter must not repeat the answer before it
        password = await self._ask_password(endpoint, remedy, last)
        self._last = password
        self._typed[account] = password
        self._times_given[password] += 1
        return password

    def _is_reusable(self, password: str) -> bool:
        return self._times_given[password] > 1 or not may_hold_code(password)

    def forget_password(self, endpoint: Endpoint) -> bool:
        if endpoint in self._always_asked or _account(endpoint) not in self._typed:
            return False
        self._always_asked.add(endpoint)
        return True

    async def answer(self, endpoint: Endpoint, question: str) -> str:
        remedy = "run the command where it can prompt you"
        if not endpoint.is_in_cluster:
            remedy += _OR_SESSION
        _require_terminal(endpoint, "a second factor", remedy)
        typed = await self._ask(endpoint, "\n".join(_attributed_lines(endpoint, question)) + " ")
        if typed is None:
            raise LoginError("it asks for a second factor, but none was typed")
        return typed

    def tell(self, endpoint: Endpoint, text: str) -> None:
        for line in _attributed_lines(endpoint, text):
            if sys.stdin.isatty():  # instructions belong to the prompt, so `--quiet` must not hide them
                with self._reporter.suspended():
                    show_on_terminal(f"{line}\n")
            else:
                self._reporter.note(line)

    def withdraw(self, endpoint: Endpoint) -> None:
        if self._prompt and endpoint == self._asker and self._prompt.cancel():
            self._asker = None
            self._prompt = asyncio.create_task(ignore_typing(f"{endpoint.name} responds again, and needs no answer.\n"))

    async def aclose(self) -> None:
        if self._prompt and self._prompt.cancel():
            await asyncio.wait((self._prompt,))

    async def _ask_password(self, endpoint: Endpoint, remedy: str, last: str) -> str:
        _require_terminal(endpoint, "a password", remedy)
        hint = " (Enter repeats the last one)" if last else ""
        typed = await self._ask(
            endpoint, f"SSH password for {endpoint.settings.user} on {_host_name(endpoint)}{hint}: "
        )
        if typed is None or not (typed or last):
            raise LoginError("it asks for a password, but none was typed")
        return typed or last

    async def _ask(self, endpoint: Endpoint, question: str) -> str | None:
        while self._prompt and not self._prompt.done():
            await asyncio.wait((self._prompt,))
        self._asker = endpoint
        self._prompt = asyncio.create_task(self._ask_unless_declined(endpoint, question))
        # The prompt stays if the host hangs up. Otherwise the rest of the line would be echoed, or go to another host.
        return await asyncio.shield(self._prompt)

    async def _ask_unless_declined(self, endpoint: Endpoint, question: str) -> str | None:
        asker = None if endpoint.is_in_cluster else endpoint
        if asker in self._declined:
            return None
        with self._reporter.suspended():
            typed = await ask_secret(question, _PROMPT_S)
        if typed is None:
            self._declined.add(asker)
        return typed


def _account(endpoint: Endpoint) -> object:
    user = endpoint.settings.user
    # Not by name, because `init` learns the names between two logins.
    return user if endpoint.shares_password else (user, str(endpoint), endpoint.via)


def _host_name(endpoint: Endpoint) -> str:
    return endpoint.name.rpartition("@")[2]  # a ProxyJump or a store may be written with its user


def _password_file(endpoint: Endpoint) -> Path | None:
    location = os.environ.get(SSH_PASSWORD_FILE_ENV_VAR)
    if not location:
        return None
    if not Path(location).is_dir():
        return Path(location) if endpoint.is_in_cluster else None
    file = Path(location, _host_name(endpoint))
    return file if endpoint.is_in_cluster or os.path.lexists(file) else None


def _require_terminal(endpoint: Endpoint, wanted: str, remedy: str) -> None:
    if endpoint.settings.batch_mode:
        raise LoginError(f"it asks for {wanted}, but BatchMode in your ssh_config forbids a prompt; {remedy}")
    if not sys.stdin.isatty():
        raise LoginError(f"it asks for {wanted}, but there is no terminal for a prompt; {remedy}")


def _attributed_lines(endpoint: Endpoint, text: str) -> list[str]:
    """Name the host on every line of its text, so that it cannot imitate the prompt for another host."""
    lines = text[-_MAX_QUESTION_CHARACTERS:].splitlines() or [""]
    return [f"({endpoint.settings.user} on {_host_name(endpoint)}) {printable(line)}" for line in lines]


def read_password(path: Path, purpose: str) -> str:
    """Read a password from a file that only its owner can access.

    Only the first line is used, because sudo would count each further line as a failed login.
    """
    context = f"cannot read the {purpose} password from {path}"
    try:
        mode = path.stat().st_mode
        password = read_first_line(path, _MAX_PASSWORD_CHARACTERS)
    except OSError as error:
        raise LoginError(f"{context}: {error.strerror}") from error
    if "\0" in password or "\ufffd" in password:
        raise LoginError(f"{context}: it is not text in UTF-8, or in UTF-16 with a byte order mark; save it as UTF-8")
    if mode & 0o077:
        raise LoginError(f"{path} is readable by other users", suggest_external("chmod", "600", str(path)))
    if not password:
        raise LoginError(f"{context}: its first line is empty")
    return password
