"""What a host's shell reads: the only place where values become command lines."""

from __future__ import annotations

import math
import shlex
from collections.abc import Sequence

from orchestrator.core.model.header import ECHO, assignments
from orchestrator.core.model.outcome import Command
from orchestrator.core.runs.markers import LOOKED

WAITING = ("sh", "-s")
"""A shell that reads its script from standard input. The login shell sees this command line and no other: csh takes no
newline between quotes, and fish changes backslashes there."""

RUNS = "orchestrator: it runs\n"
"""A script that runs prints this first, on both streams: sudo has started it, and the connection is alive. What stands
before it is a greeting of the login shell or a warning of sudo's."""

_SYNC = 'if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi\n'
"""uutils' `sync FILE` flushes all disks, and its `--data` ignores errors. Ubuntu keeps GNU's under this name."""


def look_words(command: Command) -> tuple[tuple[str, ...], bytes]:
    """Return the command line and the standard input of a look.

    The host also enforces the timeout, because a look must leave no process behind; and it answers in English,
    whatever the login's language.
    """
    limit = ("timeout", "-k", "5", str(math.ceil(command.timeout_s) + 1))
    if command.script:
        text = f"export LC_ALL=C\n{ECHO}{_SYNC}{assignments(command.values)}{command.script}"
        return (*limit, "sh", "-s", "--", *command.argv[1:]), script_stdin(text)
    return (*limit, "env", "LC_ALL=C", *command.argv), b""


_SAY_SO = f"printf %s {shlex.quote(RUNS)}; printf %s {shlex.quote(RUNS)} >&2\n"


def marked(words: Sequence[str], text: bytes) -> bytes:
    """Return what a waiting shell reads to run a command: first it says that it runs."""
    if tuple(words) != WAITING:
        text = script_stdin(_piped(words, text))
    return _SAY_SO.encode() + text


def _piped(words: Sequence[str], text: bytes) -> str:
    return (f"printf %s {shlex.quote(text.decode())} | " if text else "") + shlex.join(words)


def look_after_acts(command: Command) -> str:
    """Return what follows a call of `act` in host.sh: a look, if all acts have succeeded."""
    return f'[ -z "$all_done" ] || {{ printf %s {shlex.quote(LOOKED)}; {_piped(*look_words(command))}; }}'


def open_stdin(text: str) -> bytes:
    """Return what a waiting shell reads to run a script with open pipes. It says that it runs once it has read all of
    it: what follows is the script's standard input."""
    return f"{{\n{_SAY_SO}{text}\nexit\n}}\n".encode()


def script_stdin(text: str) -> bytes:
    """Wrap a script for ``sh -s``. As one compound command it runs whole or not at all, and cannot read itself."""
    return f"{{\n:\n{text}\n}} </dev/null\n".encode()


def call_line(function: str, *values: object) -> str:
    """Return a line that calls a function of host.sh."""
    return shlex.join((function, *(str(value) for value in values)))


def run_text(command: Command) -> str:
    """Return the text that act.sh runs: the script with its values set, or the program in place of the shell.

    A program, such as a hook, gets the usual umask: what it makes may be for others.
    """
    if command.script:
        return f"{ECHO}{_SYNC}{assignments(command.values)}set -- {shlex.join(command.argv[1:])}\n{command.script}"
    return f"umask 022\nexec {shlex.join(command.argv)}"
