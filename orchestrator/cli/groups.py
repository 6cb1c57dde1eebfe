"""Command groups: lazy loading, the headings in `--help`, and suggestions for mistyped commands."""

from __future__ import annotations

from difflib import get_close_matches
from importlib import import_module
from typing import Any

import typer
from typer.core import TyperGroup

MODULES = {
    "init": ("init",),
    "restore": ("check", "plan", "restore", "apply"),
    "resume": ("resume", "restart-workers", "join", "reinit"),
    "status": ("status", "runs", "report"),
    "undo": ("abort", "rollback", "finish", "unlock"),
    "salvage": ("salvage",),
    "put_back": ("put-back",),
    "changes": ("changes",),
    "recover": ("recover",),
    "rehearse": ("rehearse",),
    "fleet": ("fleet",),
    "schema": ("schema",),
    "version": ("version",),
    "snapshot": ("snapshot",),
    "backup": ("backup",),
}
"""The command names, keyed by the module that defines them. Each module has a Typer app named `commands`."""
GROUPS = {
    "Get started": ("init", "check", "plan"),
    "Restore": ("restore", "apply", "status", "resume", "restart-workers"),
    "Undo and clean up": ("abort", "rollback", "finish", "unlock"),
    "Repair without a snapshot": ("join", "reinit", "salvage", "put-back"),
    "Recover objects": ("changes", "recover"),
    "Backups and snapshots": ("backup", "rehearse", "snapshot"),
    "Many clusters": ("fleet",),
    "History and reference": ("runs", "report", "schema", "version"),
}
"""The command names, keyed by their heading in `--help`."""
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


class CommandGroup(TyperGroup):
    """A group that never truncates a command's summary, and never suggests a command that changes a cluster."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Treat a missing command as a request for help, which exits 0, instead of as a usage error."""
        wants_help = self.no_args_is_help and not args and not ctx.resilient_parsing
        return super().parse_args(ctx, ["--help"] if wants_help else args)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Find the typed command, or fail with the most similar read-only command as a suggestion."""
        name, path = args[0], ctx.command_path
        is_unknown = not ctx.resilient_parsing and self.get_command(ctx, name) is None
        if is_unknown and (similar := get_close_matches(name, _READ_ONLY.get(path, ()), n=1, cutoff=0.7)):
            ctx.fail(f"No such command {name!r}. Did you mean `{path} {similar[0]}`?")
        return super().resolve_command(ctx, args)

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """List the commands with their full summaries."""
        with formatter.section("Commands"):
            formatter.write_dl(
                [(name, sub.get_short_help_str(_MAX_SUMMARY_LENGTH)) for name, sub in self.commands.items()]
            )


class LazyGroup(CommandGroup):
    """The root group, which imports a command's module on first use.

    Loading all commands at startup would take Typer a tenth of a second. This class follows the pattern of "Lazily
    Loading Subcommands" in Click's documentation.
    """

    def list_commands(self, ctx: Any) -> list[str]:
        """Return the names of all commands, without importing them."""
        return [name for names in MODULES.values() for name in names]

    def get_command(self, ctx: Any, cmd_name: str) -> Any:
        """Return the named command, or None if there is no such command."""
        for module, names in MODULES.items():
            if cmd_name in names and cmd_name not in self.commands:
                parent = typer.Typer(add_completion=False, rich_markup_mode=None, suggest_commands=False)
                parent.add_typer(import_module(f"orchestrator.cli.{module}").commands)
                group: Any = typer.main.get_command(parent)
                self.commands.update(group.commands)
        return super().get_command(ctx, cmd_name)

    def get_params(self, ctx: Any) -> list[Any]:
        """Return the root options, which are all flags, with False as their default.

        Typer's own flags default to None, and Typer imports pydantic to convert any value that is not a bool. That
        import would slow down every help page and every completion.
        """
        flags = super().get_params(ctx)
        for flag in flags:
            flag.default = False
        return flags

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        """List the commands under the headings of ``GROUPS``."""
        names = self.list_commands(ctx)
        grouped = {name for group in GROUPS.values() for name in group}
        width = max(len(name) for name in names)
        for heading, members in (*GROUPS.items(), ("Other", tuple(name for name in names if name not in grouped))):
            rows = []
            for name in (name for name in members if name in names):
                command = self.get_command(ctx, name)
                assert command is not None
                rows.append((name.ljust(width), command.get_short_help_str(_MAX_SUMMARY_LENGTH)))
            if rows:
                with formatter.section(heading):
                    formatter.write_dl(rows)
