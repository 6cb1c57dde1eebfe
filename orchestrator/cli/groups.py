"""Command groups: lazy loading, the headings in `--help`, and suggestions for mistyped commands."""

from collections.abc import Iterator, Sequence
from difflib import get_close_matches
from importlib import import_module
from typing import Any, ClassVar, override

import typer
from typer.core import TyperCommand, TyperGroup

from orchestrator.cli.startup import is_completing

MODULES = {
    "init": ("init",),
    "restore": ("check", "plan", "restore", "apply"),
    "resume": ("resume", "restart-workers", "join", "reinit"),
    "status": ("status", "runs", "report"),
    "undo": ("abort", "rollback", "finish", "unlock"),
    "salvage": ("salvage", "put-back"),
    "recover": ("changes", "recover"),
    "rehearse": ("rehearse",),
    "fleet": ("fleet",),
    "schema": ("schema",),
    "version": ("version",),
    "snapshot": ("snapshot",),
    "backup": ("backup",),
}
"""The command names, keyed by the module that defines them. Each module has a Typer app named `commands`."""
SUMMARIES = {
    "Get started": {
        "init": "Discover a cluster from one master and write its inventory.",
        "check": "Report whether a restore is needed and what blocks it.",
        "plan": "Show what a restore will do and what will be lost.",
    },
    "Restore": {
        "restore": "Restore every master from one snapshot.",
        "apply": "Run a saved plan, unless it is stale or already used.",
        "status": "Show the unfinished run and what to do next, or recent runs.",
        "resume": "Continue an interrupted run.",
        "restart-workers": "Restart the workers in batches.",
    },
    "Undo and clean up": {
        "abort": "Undo a restore before its point of no return.",
        "rollback": "Undo a restore after its point of no return.",
        "finish": "Delete the old data and files that a run has kept.",
        "unlock": "Remove the lock of a run that has not stopped any service.",
    },
    "Repair without a snapshot": {
        "join": "Add one master's etcd to the running cluster.",
        "reinit": "Alias of `join`.",
        "salvage": "Create a snapshot from a master's data, without a quorum.",
        "put-back": "Restore the masters' certificates and keys from an archive.",
    },
    "Recover objects": {
        "changes": "Show the cluster's change history, from etcd's WAL.",
        "recover": "Recover deleted objects, or undo an action.",
    },
    "Backups and snapshots": {
        "backup": "Take a snapshot, verify it, and store it elsewhere.",
        "rehearse": "Test-restore a backup into a temporary etcd.",
        "snapshot": "Verify, inspect or roll forward a snapshot.",
    },
    "Many clusters": {
        "fleet": "Check or back up many clusters.",
    },
    "History and reference": {
        "runs": "List all runs, and which of them can still be undone.",
        "report": "Regenerate a run's report as HTML, Markdown and JSON.",
        "schema": "Print the JSON Schema of a file format or of JSON output.",
        "version": "Show the versions for a bug report.",
    },
}
"""The first line of each command's help, by its heading in `--help`. Listing the commands thus imports none of them."""
_READ_ONLY = {
    "orchestrator": (
        "changes",
        "check",
        "init",
        "plan",
        "rehearse",
        "report",
        "runs",
        "schema",
        "snapshot",
        "status",
        "version",
    ),
    "orchestrator backup": ("list", "status"),
    "orchestrator snapshot": ("diff", "get", "inspect", "ls", "status", "verify"),
}
"""The commands that never change a cluster, by parent command. Only these are suggested for a mistyped name."""
_MAX_SUMMARY_LENGTH = 200
"""The length limit for a command's summary. It is so high that Typer wraps a long summary instead of truncating it."""


def import_commands(module: str) -> Any:
    """Import a key of ``MODULES`` by its name, because the commands in turn look each other up to suggest a step."""
    return import_module(f"orchestrator.cli.{module}").commands


def _skip_conversion(parameters: Sequence[Any]) -> None:
    """Skip the conversion of values, for which Typer imports pydantic. That import doubles the time of a completion."""
    for parameter in parameters:
        parameter.process_value = lambda _context, value: value


def _hide_argument_types(parameters: Sequence[Any]) -> None:
    """Keep Python's types, such as `<str>`, out of the help. Typer has no setting for that."""
    for parameter in parameters:
        if parameter.param_type_name == "argument":
            parameter.display_type_rich = lambda **_: ""


class CommandContext(typer.Context):
    """A context that stays available after an error has left its command, so that a retry can be suggested."""

    latest: ClassVar[CommandContext | None] = None

    def __init__(self, *arguments: Any, **settings: Any) -> None:
        super().__init__(*arguments, **settings)
        CommandContext.latest = self


class CommandGroup(TyperGroup):
    """A group that never truncates a command's summary, and never suggests a command that changes a cluster."""

    @override
    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Treat a missing command as a request for help, which exits 0, instead of as a usage error."""
        wants_help = self.no_args_is_help and not args and not ctx.resilient_parsing
        return super().parse_args(ctx, ["--help"] if wants_help else args)

    @override
    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the typed command, or fail with the most similar read-only command as a suggestion."""
        name, path = args[0], ctx.command_path
        is_unknown = not ctx.resilient_parsing and self.get_command(ctx, name) is None
        if is_unknown and (similar := get_close_matches(name, _READ_ONLY.get(path, ()), n=1, cutoff=0.7)):
            ctx.fail(f"No such command {name!r}. Did you mean `{path} {similar[0]}`?")
        found_name, command, rest = super().resolve_command(ctx, args)
        if command:
            command.context_class = CommandContext
            _hide_argument_types(command.params)
            if is_completing():
                _skip_conversion(command.get_params(ctx))
        return found_name, command, rest

    @override
    def format_commands(self, ctx: Any, formatter: Any) -> None:
        with formatter.section("Commands"):
            formatter.write_dl(
                [(name, sub.get_short_help_str(_MAX_SUMMARY_LENGTH)) for name, sub in self.commands.items()]
            )


class LazyGroup(CommandGroup):
    """The root group, which imports a command's module on first use.

    This class follows the pattern of "Lazily Loading Subcommands" in Click's documentation.
    """

    @override
    def list_commands(self, ctx: Any) -> list[str]:
        """Return the names of all commands, without importing them."""
        return [*names for names in MODULES.values()]

    @override
    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Return the named command, or None if there is no such command."""
        for module, names in MODULES.items():
            if cmd_name in names and cmd_name not in self.commands:
                parent = typer.Typer(add_completion=False, rich_markup_mode=None, suggest_commands=False)
                parent.add_typer(import_commands(module))
                group: Any = typer.main.get_command(parent)
                self.commands.update(group.commands)
        return super().get_command(ctx, cmd_name)

    @override
    def get_params(self, ctx: Any) -> list[Any]:
        """Return the root options, which are all flags, with False as their default.

        Typer's own flags default to None, and Typer imports pydantic to convert any value that is not a bool. That
        import would slow down every help page and every completion.
        """
        flags = super().get_params(ctx)
        for flag in flags:
            flag.default = False
        return flags

    @override
    def format_commands(self, ctx: Any, formatter: Any) -> None:
        width = max(map(len, self.list_commands(ctx)))
        for heading, summaries in SUMMARIES.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), summary) for name, summary in summaries.items()])

    @override
    def shell_complete(self, ctx: Any, incomplete: str) -> Any:
        """Complete a command's name from placeholders, to avoid importing the real commands."""
        summaries = {name: summary for group in SUMMARIES.values() for name, summary in group.items()}
        self.commands = {name: TyperCommand(name, help=summary) for name, summary in summaries.items()}
        return super().shell_complete(ctx, incomplete)


def find_command(name: str) -> Any:
    """Return a command such as `plan` or `backup list`. Only its own module is imported."""
    command: Any = LazyGroup()
    for word in name.split():
        command = command.get_command(None, word)
    return command


def find_repeated_option(command: Any, words: Sequence[str]) -> str:
    """Return the first option that takes one value but is given two different ones, or an empty string if none is."""
    options = {name: option for option in command.params if option.param_type_name == "option" for name in option.opts}
    values: dict[str, str] = {}
    rest = iter(words)
    for word in rest:
        if word == "--":
            break
        if isinstance(command, TyperGroup) and (subcommand := command.get_command(typer.Context(command), word)):
            return find_repeated_option(subcommand, list(rest))
        for name, value in _options_in(word):
            option = options.get(name)
            if option is None or option.is_flag or option.count:
                continue
            value = next(rest, "") if value is None else value
            if not option.multiple and values.setdefault(option.name, value) != value:
                return name
            break
    return ""


def _options_in(word: str) -> Iterator[tuple[str, str | None]]:
    """Yield each option that an argument may name, together with its attached value or None.

    `--to=x` yields `--to` with "x". `-qi` yields `-q` with "i" and then `-i` with None, because only the caller knows
    whether `-q` takes a value.
    """
    if word.startswith("--"):
        name, equals, value = word.partition("=")
        yield name, value if equals else None
    elif word.startswith("-"):
        yield from ((f"-{letter}", word[end:] or None) for end, letter in enumerate(word[1:], start=2))
