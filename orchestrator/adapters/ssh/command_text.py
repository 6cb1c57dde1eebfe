"""Builds the text that is sent to a host's shell. This is the only place where values become command lines.

templates/host.sh defines shell functions, and templates/act.sh runs an action detached from the connection.
"""

import math
import shlex
from collections.abc import Sequence

from orchestrator.core.model.outcome import Command
from orchestrator.core.model.script_header import COMMAND_FIXES, COMPLETE_PATH, exec_script, shell_assignments
from orchestrator.core.runs.markers import QUERY_SEPARATOR

STDIN_SHELL_ARGV = ("sh", "-s")
"""The command line of a shell that reads its script from standard input.

Scripts are never passed on the login shell's command line, because csh rejects a newline between quotes and fish
changes backslashes there.
"""

START_MARKER = "orchestrator: it runs\n"
"""A new shell prints this first, on stdout and stderr, to show that sudo has started it.

Any output before the marker comes from the login scripts or is a warning from sudo.
"""


def query_argv_and_stdin(command: Command) -> tuple[tuple[str, ...], bytes]:
    """Return the command line and the standard input for running a query.

    The timeout is also enforced on the host, because a query must not leave a process behind. The locale is set to C,
    so that the output is in English regardless of the login user's language.
    """
    timeout_argv = ("timeout", "-k", "5", str(math.ceil(command.timeout_s) + 1))
    if command.script:
        text = f"export LC_ALL=C\n{COMMAND_FIXES}{shell_assignments(command.values)}{command.script}"
        return (*timeout_argv, "sh", "-s", "--", *command.argv[1:]), wrap_script(text)
    return (*timeout_argv, "env", "LC_ALL=C", *command.argv), b""


_PRINT_START_MARKER = f"printf %s {shlex.quote(START_MARKER)}; printf %s {shlex.quote(START_MARKER)} >&2\n"


def shell_input(argv: Sequence[str], stdin: bytes) -> bytes:
    """Return the input that makes `sh -s` run ``argv`` with ``stdin`` as its input."""
    if tuple(argv) == STDIN_SHELL_ARGV:
        return stdin
    return wrap_script(_pipeline(argv, stdin))


def _pipeline(argv: Sequence[str], stdin: bytes) -> str:
    return (f"printf %s {shlex.quote(stdin.decode())} | " if stdin else "") + shlex.join(argv)


def query_line(command: Command) -> str:
    """Return shell code that runs the query."""
    return _pipeline(*query_argv_and_stdin(command))


def query_after_actions(command: Command) -> str:
    """Return shell code that runs the query if all preceding actions succeeded.

    The code must follow a call of `act`, the function of host.sh that runs actions.
    """
    return f'[ -z "$all_done" ] || {{ printf %s {shlex.quote(QUERY_SEPARATOR)}; {query_line(command)}; }}'


def wrap_streaming_script(text: str) -> bytes:
    """Return the input that makes `sh -s` run a script whose standard input stays open.

    The shell prints the start marker after it has read the whole script. Once the caller has seen the marker, anything
    else that it sends goes to the script's standard input.
    """
    return f"{{\n{_PRINT_START_MARKER}{COMPLETE_PATH}{text}\nexit\n}}\n".encode()


def wrap_script(text: str) -> bytes:
    """Return the input that makes `sh -s` run a script whose standard input is /dev/null.

    The script is wrapped in one compound command. As a result, a truncated script does not run at all, and the script's
    commands cannot consume the rest of the script as their input.
    """
    return f"{{\n{COMPLETE_PATH}{text}\n}} </dev/null\n".encode()


def format_function_call(function: str, *values: object) -> str:
    """Return a shell line that calls a function of host.sh, with the arguments quoted."""
    return shlex.join((function, *(str(value) for value in values)))


def action_script(command: Command) -> str:
    """Return the script that act.sh runs for an action.

    If the command is a script, the result is the script's text, preceded by code that sets its variables and arguments.
    Otherwise the command is an executable, such as an operator's hook, and the result runs it with `exec`.
    """
    if command.script:
        return (
            f"{COMMAND_FIXES}{shell_assignments(command.values)}set -- {shlex.join(command.argv[1:])}\n{command.script}"
        )
    return exec_script(command.argv)
