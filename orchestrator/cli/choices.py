"""The command line that the operator typed, as one value, and the suggested commands that are derived from it.

Click does the parsing, and its command objects define which options each command accepts.
"""

import os
import re
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

import typer

from orchestrator.cli.groups import CommandContext, find_command
from orchestrator.core.backups.locations import IDENTITY_FILE_VARIABLE
from orchestrator.core.text import quote_readably, shell_line
from orchestrator.errors import KEY_FILE, Change, Exactly, NextStep, OrchestratorError

Value = tuple[str, ...] | int
"""The values of an option, or how often a flag is given."""

_ACCESS = {"inventory", "kubeconfig", "host_timeout", "identity", "encryption_config", "etcd"}
_CLUSTER_OPTIONS = _ACCESS | {"without", "gone", "at", "wal"}
"""The options that carry over to every suggested command that accepts them."""
_DISPLAY = {"json", "quiet", "verbose"}
_CONFIRMATIONS = {"confirm", "destroyed", "volumes_done"}
_PREVIEW = {"dry_run", "diff", "steps", "summary", "detailed_exitcode", "out", "runbook"}
_THIS_TIME_ONLY = _DISPLAY | _CONFIRMATIONS | _PREVIEW
"""The options that carry over only to a retry."""
_CHECKING = ("check", "fleet")
"""The commands whose `--require-healthy` is about the control plane. A run's is about the applications."""
_EXCLUSIVE = ({"at", "undo"},)
_PIPE = re.compile(r"/(dev|proc/self)/fd/\d+|/.*/-")
"""The address of a snapshot that came through a pipe, which no later command can read."""


@dataclass(frozen=True, slots=True)
class Choices:
    """A command with its arguments and options, however they were spelled. Options are named as in `NextStep`.

    Attributes:
        is_at_terminal: Whether the command may ask a question.
        has_key_variable: Whether the environment names the file with the secret keys.
    """

    command: str = ""
    arguments: tuple[str, ...] = ()
    options: Mapping[str, Value] = field(default_factory=dict)
    is_at_terminal: bool = field(default=False, compare=False)
    has_key_variable: bool = field(default=False, compare=False)

    @property
    def can_ask_for_key(self) -> bool:
        """Whether a person is likely to answer, and the command can then start again."""
        is_script = self.command == "fleet" or not self.options.keys().isdisjoint({"confirm", "json", "quiet"})
        if is_script or not self.is_at_terminal or "identity" not in options_of(self.command):
            return False
        values = [*_texts(value) for value in self.options.values()]
        return not any(map(_PIPE.fullmatch, (*self.arguments, *values)))

    def overrides(self, check: str) -> bool:
        return check in _texts(self.options.get("override", ()))

    def shell_line(self) -> str:
        inventory = list(self._words("inventory"))
        others = [*self._words(name) for name in self.options if name != "inventory"]
        words = [*self.arguments, *others]
        if any(argument.startswith("-") and argument != "-" for argument in self.arguments):
            words = [*others, "--", *self.arguments]
        return shell_line(("orchestrator", *self.command.split(), *inventory, *words))

    def _words(self, name: str) -> Iterator[str]:
        if value := self.options.get(name):
            spellings = options_of(self.command)[name].opts
            if isinstance(value, int):
                yield from [spellings[0] if name in _DISPLAY else spellings[-1]] * value
            else:
                yield from (word for text in value for word in (spellings[0], text))


def typed_choices() -> Choices:
    """Return the choices of the running command."""
    if CommandContext.latest is None:
        return Choices()
    return replace(
        read_choices(CommandContext.latest),
        is_at_terminal=sys.stdin.isatty() and sys.stderr.isatty(),
        has_key_variable=bool(os.environ.get(IDENTITY_FILE_VARIABLE)),
    )


def read_choices(context: Any) -> Choices:
    """Return what Click has parsed from the command line, without defaults and environment variables."""
    parameters = {parameter.name: parameter for parameter in context.command.params}
    arguments: list[str] = []
    options: dict[str, Value] = {}
    for name, value in context.params.items():
        if value is None or context.get_parameter_source(name).name != "COMMANDLINE":
            continue
        if name == "protect":  # the operator must choose the less safe way each time
            continue
        parameter = parameters[name]
        texts = tuple(map(str, value if isinstance(value, list | tuple) else [value]))
        if parameter.param_type_name == "option":
            options[_name(parameter)] = int(value) if parameter.is_flag or parameter.count else texts
        elif name == "place" and "snapshot" in parameters:  # the argument that is the same as --snapshot
            options["snapshot"] = texts
        else:
            arguments += texts
    return Choices(_command_name(context), tuple(arguments), options)


def _command_name(context: Any) -> str:
    return f"{_command_name(context.parent)} {context.info_name}".strip() if context.parent else ""


@cache
def options_of(command: str) -> dict[str, Any]:
    """Return Click's options of a command, by their names in a `NextStep`."""
    return {_name(option): option for option in find_command(command).params if option.param_type_name == "option"}


def foreign_options(typed: str) -> dict[str, str]:
    """Map each option that a remedy may suggest, but that the typed command lacks, to a command that takes it."""
    preferred = "check" if typed == "fleet" else "plan"
    command_by_option: dict[str, str] = {}
    for command in (preferred, "plan", "check", "resume", "backup", "rehearse"):
        for name, option in options_of(command).items():
            if name not in options_of(typed):
                command_by_option.setdefault(max(option.opts, key=len), command)
    return command_by_option


def _name(option: Any) -> str:
    name: str = max(option.opts, key=len).lstrip("-").replace("-", "_")
    return "from_" if name == "from" else name


def render(step: NextStep, typed: Choices, inventory: str = "") -> str:
    """Return a suggestion as a shell line, or an empty string if it could not run."""
    if step.kind == "program":  # its name is not quoted: it may be a shell variable
        line = " ".join((step.command, *map(quote_readably, step.arguments)))
        calls = [f"{line} {command}" for command in step.commands] or [line]
        return " && ".join((*calls, *(render(further, typed, inventory) for further in step.then)))
    if step.kind == "editor":
        file = str(step.options.get("inventory", inventory))  # in a fleet, each cluster has its own
        return f"${{EDITOR:-vi}} {quote_readably(file)}" if file else ""
    suggested = apply_step(step, typed, inventory)
    return suggested.shell_line() if suggested else ""


def render_remedy(error: OrchestratorError, typed: Choices, inventory: str = "") -> str:
    """Return the shell line that an error suggests, if any. A persistent error never suggests a plain retry."""
    step = error.next_step
    if step is None:
        return ""
    if error.is_lasting and step.kind not in ("program", "editor"):
        suggested = apply_step(step, typed, inventory)
        if suggested and _repeats(suggested, typed):
            return ""
    return render(step, typed, inventory)


def apply_step(step: NextStep, typed: Choices, inventory: str = "") -> Choices | None:
    """Return the choices that a step suggests, or None if they could not run. ``inventory`` is the file in use."""
    suggested = _retry(step, typed) if step.kind == "again" else _follow_up(step, typed, inventory)
    if suggested and any(pair <= suggested.options.keys() for pair in _EXCLUSIVE):
        return None
    return suggested


def _retry(step: NextStep, typed: Choices) -> Choices | None:
    # A slow host may respond to a second try, even if the command cannot wait longer.
    if not typed.command or step.options.keys() - options_of(typed.command).keys() - {"host_timeout"}:
        return None
    old, new = step.replaced_value

    def replaced(texts: tuple[str, ...]) -> tuple[str, ...]:
        return tuple(new if text == old else text for text in texts)

    options = {name: value if isinstance(value, int) else replaced(value) for name, value in typed.options.items()}
    return _changed(Choices(typed.command, replaced(typed.arguments), options), step.options)


def _follow_up(step: NextStep, typed: Choices, inventory: str) -> Choices | None:
    accepted = options_of(step.command)
    changes = {"inventory": inventory, **step.options} if inventory else dict(step.options)
    gets_key = "identity" in typed.options or typed.has_key_variable or typed.can_ask_for_key
    if gets_key and changes.get("identity") == KEY_FILE:
        del changes["identity"]
    suggested = _changed(Choices(step.command, step.arguments, _inherited(step, typed)), changes)
    # The default inventory may describe another cluster.
    needs_inventory = "inventory" in accepted and accepted["inventory"].default and "kubeconfig" not in accepted
    if needs_inventory and "inventory" not in suggested.options:
        return None
    files = (*suggested.arguments, *_texts(suggested.options.get("snapshot", ())))
    return None if any(map(_PIPE.fullmatch, files)) else suggested


def _inherited(step: NextStep, typed: Choices) -> dict[str, Value]:
    """Return the typed options that carry over to the suggested command, and that it reads in the same way."""
    accepted = options_of(step.command)
    names = typed.options.keys() - _THIS_TIME_ONLY if step.kind == "variant" else _CLUSTER_OPTIONS
    shared = accepted.keys() & names
    options = {name: value for name, value in typed.options.items() if name in shared}
    # `--wal` is a directory for a restore, but a flag for a schedule.
    options = {name: value for name, value in options.items() if accepted[name].is_flag == isinstance(value, int)}
    if (typed.command in _CHECKING) != (step.command in _CHECKING):
        options.pop("require_healthy", None)
    if overrides := _texts(options.get("override", ())):
        options["override"] = tuple(check for check in overrides if _can_override(step.command, check))
    return options


def _can_override(command: str, check: str) -> bool:
    """Return whether the command's `--override` accepts this name. Each command has its own list."""
    option = options_of(command)["override"]
    try:
        option.callback(None, option, [check] if option.multiple else check)
    except typer.BadParameter:
        return False
    return True


def _changed(choices: Choices, changes: Mapping[str, Change]) -> Choices:
    """Apply the changes to the options that the command accepts. They come last, where the operator sees them."""
    accepted = options_of(choices.command)
    options = dict(choices.options)
    for name, change in changes.items():
        if name in accepted and (value := _changed_value(options.pop(name, ()), change)):
            options[name] = value
    return replace(choices, options=options)


def _changed_value(old: Value, change: Change) -> Value:
    if change is None or isinstance(change, bool):
        return int(bool(change))
    if isinstance(change, str):
        return (change,) if change else ()
    if isinstance(change, Exactly):
        return change.values
    return tuple(dict.fromkeys((*_texts(old), *change)))


def _texts(value: Value) -> tuple[str, ...]:
    return () if isinstance(value, int) else value


def _repeats(suggested: Choices, typed: Choices) -> bool:
    """Return whether the suggestion does no more than the typed command, ignoring output options."""
    confirms = suggested.options.get("confirm") not in (None, typed.options.get("confirm"))
    return not confirms and _essentials(suggested) == _essentials(typed)


def _essentials(choices: Choices) -> Choices:
    names = choices.options.keys() - _DISPLAY - {"inventory", "confirm"}
    return replace(choices, options={name: choices.options[name] for name in names})
