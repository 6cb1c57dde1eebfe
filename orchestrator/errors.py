"""The errors that a command can fail with, and their exit codes. This module imports nothing from the package.

OrchestratorError                      1   failed, nothing changed on any host
├── RefusedError                       3   a check blocked the command
├── UnreachableError                   4   a host does not respond, or its host key changed
├── NotConfirmedError                  5   not confirmed; plan stale or already used
├── HaltedError                       10   partly applied; `resume` continues
├── LockedError                       11   another run has locked the cluster, or a newer attempt took over this run
├── LoginError                        12   login or sudo refused
├── UnprovenError                     20   applied, but the result could not be verified
├── UsageError                        64   invalid options or inventory, or a missing file
└── InterruptedRunError    129, 130, 143   a signal interrupted the command
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True)
class NextStep:
    """The command that an error suggests running next. It must work exactly as printed.

    The CLI later supplies the path of the inventory and the arguments that the operator typed; see `to_shell`.

    Attributes:
        words: The command and its arguments. For a retry, these are only the options to add.
        kind: "program" for an external command, "ours" for an orchestrator command on the same inventory, and "again"
            for a retry of the command that failed.
    """

    words: tuple[str, ...]
    kind: Literal["program", "ours", "again"]
    replaced_option: str = ""  # a retry drops this option and its value from the typed arguments
    replaced_value: tuple[str, str] = ("", "")  # a retry has the second value wherever the first was typed

    def to_shell(self, inventory: str, typed: Sequence[str] = ()) -> str:
        """Return the command as a shell line. Return an empty string if it needs an inventory but has none.

        ``typed`` holds the arguments of the command that failed.
        """
        if self.kind == "again":
            kept = _with_value(_without_option(typed, self.replaced_option), *self.replaced_value)
            return shlex.join(("orchestrator", *kept, *self.words))
        program, *words = self.words  # an external command's name is not quoted: it may be a shell variable
        if self.kind == "program":
            return f"{program} {shlex.join(words)}"
        return shlex.join(("orchestrator", *program.split(), "-i", inventory, *words)) if inventory else ""


def _without_option(words: Sequence[str], option: str) -> Sequence[str]:
    if not option:
        return words
    pairs = zip(("", *words), words, strict=False)
    return [word for previous, word in pairs if option not in (previous, word.partition("=")[0])]


def _with_value(words: Sequence[str], old: str, new: str) -> list[str]:
    return [word.removesuffix(old) + new if old and old in (word, word.partition("=")[2]) else word for word in words]


def suggest_external(name: str, *words: str) -> NextStep:
    """Return a suggestion to run any executable with these arguments."""
    return NextStep((name, *words), "program")


def suggest_command(command: str, *words: str) -> NextStep:
    """Return a suggestion to run an orchestrator command, such as `backup status`, on the same inventory."""
    return NextStep((command, *words), "ours")


def suggest_retry(*options: str) -> NextStep:
    """Return a suggestion to repeat the command that failed, with these options added."""
    return NextStep(options, "again")


def suggest_point(revision: int) -> NextStep:
    """Return a suggestion to repeat the command that failed, with this revision as the value of `--at`."""
    return NextStep(("--at", str(revision)), "again", replaced_option="--at")


class OrchestratorError(Exception):
    """A failure, shown to the operator as `error: ...` and, if there is a command to suggest, `next: ...`.

    Attributes:
        message: What failed, where and why. If no command can fix the problem, the message also says what to do.
        details: The path of a file on the laptop with more information, or an empty string.
        down: For each host, the components that a run has stopped and not restarted. None if this is not yet known.
    """

    exit_code = 1

    def __init__(self, message: str, next_step: NextStep | None = None) -> None:
        super().__init__(message)
        self.message = message
        self.next_step = next_step
        self.details = ""
        self.down: Mapping[str, Sequence[str]] | None = None


class RefusedError(OrchestratorError):
    """A check blocked the command, and nothing was changed."""

    exit_code = 3


class UnreachableError(OrchestratorError):
    """A host does not respond, or its host key differs from the known one."""

    exit_code = 4


class NotConfirmedError(OrchestratorError):
    """The operator did not confirm, or the saved plan does not match the cluster any more."""

    exit_code = 5


class HaltedError(OrchestratorError):
    """The run stopped partway, for example because the check at the end of a phase failed. The run can be resumed."""

    exit_code = 10


class LockedError(OrchestratorError):
    """Another run has locked the cluster, or a newer attempt of the same run has taken over."""

    exit_code = 11


class LoginError(OrchestratorError):
    """A host refused the login, or sudo refused root access."""

    exit_code = 12


class UnprovenError(OrchestratorError):
    """The restore was applied, but it could not be verified that every etcd member has the snapshot's data."""

    exit_code = 20


class UsageError(OrchestratorError):
    """Invalid options, an invalid inventory, or a missing file."""

    exit_code = 64


class InterruptedRunError(OrchestratorError):
    """A signal interrupted the command. The exit code is 128 plus the signal's number."""

    def __init__(self, message: str, next_step: NextStep | None = None, *, signal_number: int = 2) -> None:
        super().__init__(message, next_step)
        self.exit_code = 128 + signal_number
