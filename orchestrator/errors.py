"""The errors that a command can fail with, and their exit codes.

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

import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Literal

from orchestrator.command_line import (
    WITHOUT_INVENTORY,
    inherited_options,
    is_same_command,
    typed_inventory,
    with_options,
)

_PIPE = re.compile(r"/(dev|proc/self)/fd/\d+|/.*/-")
"""The address of a snapshot that came through a pipe, which no later command can read."""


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
    replaced_value: tuple[str, str] = ("", "")  # a retry has the second value wherever the first was typed

    def to_shell(self, inventory: str, typed: Sequence[str] = ()) -> str:
        """Return the command as a shell line, or an empty string if it could not run.

        ``typed`` holds the arguments of the command that makes the suggestion.
        """
        if self.kind == "program":  # its name is not quoted: it may be a shell variable
            return f"{self.words[0]} {shlex.join(self.words[1:])}"
        arguments = self._arguments(inventory, typed)
        return shlex.join(("orchestrator", *arguments)) if arguments else ""

    def repeats(self, inventory: str, typed: Sequence[str]) -> bool:
        return self.kind != "program" and is_same_command(self._arguments(inventory, typed) or (), typed)

    def _arguments(self, inventory: str, typed: Sequence[str]) -> list[str] | None:
        if self.kind == "again":
            return with_options(_with_value(typed, *self.replaced_value), self.words)
        command, *words = self.words
        inventory = inventory or typed_inventory(typed)
        if (not inventory and command not in WITHOUT_INVENTORY) or any(map(_PIPE.fullmatch, words)):
            return None
        inventory_option = ("-i", inventory) if inventory and command != "apply" else ()  # a plan has its own
        return [*command.split(), *inventory_option, *inherited_options(command, words, typed), *words]


def _with_value(words: Sequence[str], old: str, new: str) -> list[str]:
    return [word.removesuffix(old) + new if old and old in (word, word.partition("=")[2]) else word for word in words]


def suggest_external(name: str, *words: str) -> NextStep:
    """Return a suggestion to run any executable with these arguments."""
    return NextStep((name, *words), "program")


def suggest_command(command: str, *words: str) -> NextStep:
    """Return a suggestion to run an orchestrator command, such as `backup status`, on the same inventory."""
    return NextStep((command, *words), "ours")


def suggest_retry(*options: str) -> NextStep:
    """Return a suggestion to repeat the command that failed, with these options added or replaced."""
    return NextStep(options, "again")


def suggest_point(revision: int) -> NextStep:
    """Return a suggestion to repeat the command that failed, with this revision as the value of `--at`."""
    return suggest_retry("--at", str(revision))


class OrchestratorError(Exception):
    """A failure, shown to the operator as `error: ...` and, if there is a command to suggest, `next: ...`.

    Attributes:
        message: What failed, where and why. If no command can fix the problem, the message also says what to do.
        details: The path of a file on the laptop with more information, or an empty string.
        down: For each host, the components that a run has stopped and not restarted. None if this is not yet known.
        is_lasting: Whether the same command fails again until someone removes the cause. Each class has a default.
    """

    exit_code = 1
    is_lasting = False

    def __init__(self, message: str, next_step: NextStep | None = None, *, is_lasting: bool | None = None) -> None:
        super().__init__(message)
        if is_lasting is not None:
            self.is_lasting = is_lasting
        self.message = message
        self.next_step = next_step
        self.details = ""
        self.down: Mapping[str, Sequence[str]] | None = None

    def next_command(self, inventory: str, typed: Sequence[str]) -> str:
        """Return the suggested shell line, if any. A lasting error never suggests the ``typed`` command again."""
        if self.next_step is None or (self.is_lasting and self.next_step.repeats(inventory, typed)):
            return ""
        return self.next_step.to_shell(inventory, typed)


class RefusedError(OrchestratorError):
    """A check blocked the command, and nothing was changed."""

    exit_code = 3
    is_lasting = True


class UnreachableError(OrchestratorError):
    """A host does not respond, or its host key differs from the known one."""

    exit_code = 4


class NotConfirmedError(OrchestratorError):
    """The operator did not confirm, or the saved plan does not match the cluster any more."""

    exit_code = 5
    is_lasting = True


class HaltedError(OrchestratorError):
    """The run stopped partway, for example because the check at the end of a phase failed. The run can be resumed."""

    exit_code = 10


class LockedError(OrchestratorError):
    """Another run has locked the cluster, or a newer attempt of the same run has taken over."""

    exit_code = 11


class LoginError(OrchestratorError):
    """A host refused the login, or sudo refused root access."""

    exit_code = 12
    is_lasting = True


class UnprovenError(OrchestratorError):
    """The restore was applied, but it could not be verified that every etcd member has the snapshot's data."""

    exit_code = 20


class UsageError(OrchestratorError):
    """Invalid options, an invalid inventory, or a missing file."""

    exit_code = 64
    is_lasting = True


class InterruptedRunError(OrchestratorError):
    """A signal interrupted the command. The exit code is 128 plus the signal's number."""

    def __init__(self, message: str, next_step: NextStep | None = None, *, signal_number: int = 2) -> None:
        super().__init__(message, next_step)
        self.exit_code = 128 + signal_number
