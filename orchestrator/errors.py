"""The errors that a command can fail with, and their exit codes.

OrchestratorError                      1   failed, nothing changed on any host
├── RefusedError                       3   a check blocked the command
├── UnreachableError                   4   a host does not respond, or its host key changed
├── NotConfirmedError                  5   not confirmed; plan stale or already used
├── HaltedError                       10   partly applied; `resume` continues
├── LockedError                       11   another run has locked the cluster, or a newer attempt took over this run
├── LoginError                        12   login or sudo refused
├── UnverifiedError                   20   applied, but the result could not be verified
├── AwaitsOperatorError               21   the data is right, but something waits for the operator
├── UsageError                        64   invalid options or inventory, or a missing file
└── InterruptedRunError    129, 130, 143   a signal interrupted the command
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Literal


@dataclass(frozen=True, slots=True)
class Exactly:
    """Values of a repeatable option that replace the typed ones."""

    values: tuple[str, ...]


Change = str | bool | Sequence[str] | Exactly | None
"""A string sets an option, True sets a flag, and a list adds to the typed values. None, False or "" removes it."""
KEY_FILE = "FILE"
"""Stands for the value of `--identity`, which only the operator knows. A typed value takes its place."""


@dataclass(frozen=True, slots=True)
class NextStep:
    """A suggestion: a command, and a change to the operator's choices. `cli/choices.py` renders it as a shell line.

    Attributes:
        kind: Which of the typed options carry over. See the `suggest_` functions.
        options: The changes, by the option's long name: `take_over` for `--take-over`, `from_` for `--from`.
        commands: For `ssh`: what to run on the host, already quoted. Each command gets its own `ssh` call.
        then: The calls for further hosts, each of which runs only if all before it have succeeded.
    """

    kind: Literal["program", "editor", "ours", "variant", "again"]
    command: str = ""
    arguments: tuple[str, ...] = ()
    options: Mapping[str, Change] = field(default_factory=dict, hash=False)
    replaced_value: tuple[str, str] = ("", "")  # a retry replaces the first value with the second
    commands: tuple[str, ...] = ()
    then: tuple[NextStep, ...] = ()

    def with_options(self, **options: Change) -> NextStep:
        """Return the step with these changes in place of its own changes to the same options."""
        kept = {name: change for name, change in self.options.items() if name not in options}
        return replace(self, options=kept | options)


@dataclass(frozen=True, slots=True)
class Task:
    """Something that the operator does before an error's next step: a sentence, and the command that does it."""

    text: str
    step: NextStep | None = None


Render = Callable[[NextStep], str]
"""Returns a suggestion as a shell line, or an empty string if it could not run. `cli` supplies it."""


def render_nothing(step: NextStep) -> str:
    """Return an empty line, for contexts without a typed command: a stored report or a Dask worker."""
    return ""


def suggest_external(name: str, *words: str) -> NextStep:
    """Suggest any executable with exactly these arguments."""
    return NextStep("program", name, words)


def suggest_editing_inventory() -> NextStep:
    return NextStep("editor")


def suggest_command(command: str, /, *arguments: str, **options: Change) -> NextStep:
    """Suggest a command, such as `backup status`, with the same inventory, keys, timeout and excluded hosts."""
    return NextStep("ours", command, arguments, options)


def suggest_variant(command: str, /, *arguments: str, **options: Change) -> NextStep:
    """Suggest a command with every typed option that it accepts, except confirmations and output options."""
    return NextStep("variant", command, arguments, options)


def suggest_retry(**options: Change) -> NextStep:
    """Suggest the typed command again, with all its arguments and options."""
    return NextStep("again", options=options)


def suggest_point(revision: int) -> NextStep:
    return suggest_retry(at=str(revision))


class OrchestratorError(Exception):
    """A failure, shown to the operator as `error: ...` and, if there is a command to suggest, `next: ...`.

    Attributes:
        message: What failed, where and why. If no command can fix the problem, the message also says what to do.
            Each further line is indented by two spaces.
        tasks: What to do before the next step. The screen ends with them.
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
        self.tasks: Sequence[Task] = ()
        self.details = ""
        self.down: Mapping[str, Sequence[str]] | None = None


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


class UnverifiedError(OrchestratorError):
    """The restore was applied, but it could not be verified that every etcd member has the snapshot's data."""

    exit_code = 20


class AwaitsOperatorError(OrchestratorError):
    """The run is complete and its data is right, but something stays down until the operator acts."""

    exit_code = 21


class UsageError(OrchestratorError):
    """Invalid options, an invalid inventory, or a missing file."""

    exit_code = 64
    is_lasting = True


class MissingIdentityError(UsageError):
    """The file ``name`` is encrypted, and the operator has not specified a secret key."""

    def __init__(self, name: str) -> None:
        message = f"{name} is encrypted: pass your secret key with --identity {KEY_FILE}"
        super().__init__(message, suggest_retry(identity=KEY_FILE))
        self.name = name


class InterruptedRunError(OrchestratorError):
    """A signal interrupted the command. The exit code is 128 plus the signal's number."""

    def __init__(self, message: str, next_step: NextStep | None = None, *, signal_number: int = 2) -> None:
        super().__init__(message, next_step)
        self.exit_code = 128 + signal_number
