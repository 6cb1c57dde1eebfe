"""Builds the text that is sent to a host's shell. This is the only place where values become command lines."""

from __future__ import annotations

import math
import shlex
from collections.abc import Sequence

from orchestrator.core.model.header import ECHO, assignments
from orchestrator.core.model.outcome import Command
from orchestrator.core.runs.markers import LOOKED

WAITING = ("sh", "-s")
"""The command line of a shell that reads its script from standard input.

Scripts are never passed on the login shell's command line, because csh rejects a newline between quotes and fish
changes backslashes there.
"""

RUNS = "orchestrator: it runs\n"
"""Every script prints this first, on stdout and stderr, to show that sudo started it and the connection is alive.

Any output before the marker comes from the login scripts or is a warning from sudo.
"""

_USE_GNU_SYNC = 'if command -v gnusync >/dev/null; then sync() { gnusync "$@"; }; fi\n'
"""Shell code that makes `sync` run GNU's version, which Ubuntu installs as `gnusync`.

The uutils version of `sync FILE` flushes all disks, and its `--data` option ignores errors.
"""


def look_words(command: Command) -> tuple[tuple[str, ...], bytes]:
    """Return the command line and the standard input that run a query (a read-only command).

    The timeout is also enforced on the host, because a query must not leave a process behind. The locale is set to C,
    so that the output is in English whatever the login user's language is.
    """
    timeout_argv = ("timeout", "-k", "5", str(math.ceil(command.timeout_s) + 1))
    if command.script:
        text = f"export LC_ALL=C\n{ECHO}{_USE_GNU_SYNC}{assignments(command.values)}{command.script}"
        return (*timeout_argv, "sh", "-s", "--", *command.argv[1:]), script_stdin(text)
    return (*timeout_argv, "env", "LC_ALL=C", *command.argv), b""


_PRINT_START_MARKER = f"printf %s {shlex.quote(RUNS)}; printf %s {shlex.quote(RUNS)} >&2\n"


def marked(words: Sequence[str], text: bytes) -> bytes:
    """Return the input that makes `sh -s` print the start marker and then run ``argv`` with ``stdin`` as its input."""
    if tuple(words) != WAITING:
        text = script_stdin(_pipeline(words, text))
    return _PRINT_START_MARKER.encode() + text


def _pipeline(argv: Sequence[str], stdin: bytes) -> str:
    return (f"printf %s {shlex.quote(stdin.decode())} | " if stdin else "") + shlex.join(argv)


def look_after_acts(command: Command) -> str:
    """Return shell code to append to a call of `act` in host.sh, which runs the query if all actions succeeded."""
    return f'[ -z "$all_done" ] || {{ printf %s {shlex.quote(LOOKED)}; {_pipeline(*look_words(command))}; }}'


def open_stdin(text: str) -> bytes:
    """Return the input that makes `sh -s` run a script whose standard input stays open.

    The shell prints the start marker after it has read the whole script. Everything that is sent after the marker
    appears goes to the script's standard input.
    """
    return f"{{\n{_PRINT_START_MARKER}{text}\nexit\n}}\n".encode()


def script_stdin(text: str) -> bytes:
    """Return the input that makes `sh -s` run a script whose standard input is /dev/null.

    The script is wrapped in one compound command. It therefore does not run at all if it arrives truncated, and its
    commands cannot consume the script's own text.
    """
    return f"{{\n:\n{text}\n}} </dev/null\n".encode()


def call_line(function: str, *values: object) -> str:
    """Return a shell line that calls a function of host.sh, with the arguments quoted."""
    return shlex.join((function, *(str(value) for value in values)))


def run_text(command: Command) -> str:
    """Return the script that act.sh runs for an action.

    If the command is a script, this is its text with its variables and arguments set. Otherwise the shell replaces
    itself with the executable. An executable, such as a hook, gets the usual umask, because other users may need to
    read the files that it creates.
    """
    if command.script:
        return (
            f"{ECHO}{_USE_GNU_SYNC}{assignments(command.values)}set -- {shlex.join(command.argv[1:])}\n{command.script}"
        )
    return f"umask 022\nexec {shlex.join(command.argv)}"
