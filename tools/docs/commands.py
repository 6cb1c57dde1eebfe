"""Generate docs/reference/commands.md from the CLI's definitions of commands, arguments and options."""

import re
import textwrap
from typing import Any

from typer.core import TyperOption

from orchestrator.cli import main as cli
from orchestrator.cli.option_groups import group_options

PROGRAM = cli.load_all_commands()

SHARED_FLAGS = (
    "--inventory",
    "--identity",
    "--at",
    "--wal",
    "--dry-run",
    "--override",
    "--confirm",
    "--without",
    "--destroyed",
    "--volumes-done",
    "--steps",
    "--host-timeout",
    "--json",
    "--verbose",
    "--quiet",
)
"""Options that the page describes once, except where a command gives them another meaning."""

HEAD = """\
# Commands

`make docs-reference` generates this page from the CLI. Do not edit it manually.

Results go to standard output; progress and [errors](exit-codes.md) go to standard error.

The first Ctrl-C lets running steps finish without starting others. The second Ctrl-C exits at once;
running steps still finish on their hosts.

With `--json`, a command prints one document on standard output, even if it fails. Its `kind` is the
name of its schema: `orchestrator schema status` prints the JSON Schema of `status --json`. `format`
increases only if a key is renamed or changes its meaning. The files that `plan -o` and `backup`
write have the schemas `saved-plan` and `backup-facts`.

sudo prompts for its password [as SSH does](../login.md#the-hosts-take-a-password). In a script, set
[`ORCHESTRATOR_SUDO_PASSWORD_FILE`](files.md#environment-variables).
"""


def all_commands() -> dict[str, Any]:
    """Return every command by its full name, such as `plan` or `snapshot verify`."""
    commands: dict[str, Any] = {}
    for name, command in PROGRAM.commands.items():
        subcommands = getattr(command, "commands", None)
        if not subcommands or command.invoke_without_command:
            commands[name] = command
        commands |= {f"{name} {subname}": subcommand for subname, subcommand in (subcommands or {}).items()}
    return commands


def options_of(command: Any) -> list[TyperOption]:
    return [param for param in command.params if isinstance(param, TyperOption)]


def flags(command: Any) -> list[str]:
    """Return all option flags of a command, long and short."""
    return [flag for option in options_of(command) for flag in (*option.opts, *option.secondary_opts)]


def arguments_of(command: Any) -> list[Any]:
    return [param for param in command.params if not isinstance(param, TyperOption)]


def page() -> str:
    """Render the page as Markdown."""
    index = "".join(f"- [`{name}`](#{name.replace(' ', '-')})\n" for name in sorted(all_commands()))
    sections = "".join(_section(name, command) for name, command in sorted(all_commands().items()))
    return f"{HEAD}\n{index}\n{_shared_section()}{sections}{_program_section()}"


def _shared_rows() -> list[str]:
    options = options_of(all_commands()["restore"])
    return [_option_row(option) for option in options if set(option.opts) & set(SHARED_FLAGS)]


def _shared_section() -> str:
    return "\n".join(("## Shared options", "", "| option | meaning |", "| --- | --- |", *_shared_rows(), "", ""))


def _section(name: str, command: Any) -> str:
    text, _, example = (command.help or "").partition("Example: ")
    lines = [f"## {name}", "", textwrap.fill(_one_line(text), 100), ""]
    lines += [f"    {_one_line(example)}", ""] if example else []
    lines += ["| option | meaning |", "| --- | --- |"]
    lines += [_row(f"`{argument_name(argument)}`", argument) for argument in arguments_of(command)]
    shared = [option for option in options_of(command) if _option_row(option) in _shared_rows()]
    groups = group_options(command.name, options_of(command))
    for heading, options in groups.items():
        rows = [_option_row(option) for option in options if option not in shared]
        if rows and len(groups) > 1:
            lines.append(f"| **{heading}** | |")
        lines += rows
    if shared:
        names = ", ".join("/".join(f"`{flag}`" for flag in option.opts) for option in shared)
        lines.append(f"| [Shared options](#shared-options) | {names} |")
    return "\n".join((*lines, "", ""))


def _option_row(option: TyperOption) -> str:
    return _row(_flags(option), option)


def _row(usage: str, param: Any) -> str:
    meaning = (param.help or "") + _notes(param)
    return f"| {usage} | {_cell(meaning)} |"


def _program_section() -> str:
    rows = [f"| {_flags(option)} | {_cell(option.help or '')} |" for option in options_of(PROGRAM)]
    return "\n".join(("## For your shell", "", "| option | meaning |", "| --- | --- |", *rows, ""))


def argument_name(argument: Any) -> str:
    name = str(argument.metavar or argument.name).upper()
    return name if argument.required else f"[{name}]"


def _flags(option: TyperOption) -> str:
    names = ", ".join(f"`{flag}`" for flag in (*option.opts, *option.secondary_opts))
    return f"{names} `{option.metavar}`" if option.metavar else names


def _notes(param: Any) -> str:
    """Return a parameter's notes in parentheses: whether it is required, its default, whether it may be repeated."""
    notes = ["required"] if param.required and isinstance(param, TyperOption) else []
    switch = getattr(param, "is_flag", False) or getattr(param, "count", False)
    if param.default not in (None, "", (), []) and not switch and not callable(param.default):
        notes += [f"default: `{param.default}`"]
    notes += ["may be repeated"] if isinstance(param, TyperOption) and param.multiple else []
    return f" ({'; '.join(notes)})" if notes else ""


def _one_line(text: str) -> str:
    return re.sub(r"\s+", " ", text).strip()


def _cell(text: str) -> str:
    return _one_line(text).replace("|", "\\|")
