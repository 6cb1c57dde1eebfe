"""The command line's help: commands in groups, in the order in which an operator needs them."""

from __future__ import annotations

from typing import Any

from typer.core import TyperGroup

GROUPS = {
    "Begin": ("init", "check", "plan"),
    "Restore": ("restore", "apply", "status", "resume", "restart-workers"),
    "Go back, clean up": ("abort", "rollback", "finish", "unlock"),
    "One member, no backup": ("join", "reinit", "salvage", "put-back"),
    "One namespace": ("recover",),
    "Backups and snapshots": ("backup", "rehearse", "snapshot"),
    "Many clusters": ("fleet",),
    "Look back": ("runs", "report", "schema", "version"),
}
"""The commands by heading."""
_WHOLE_SENTENCE = 200
"""With this limit, a long summary wraps instead of being cut."""


class Grouped(TyperGroup):
    """A group of commands whose help has a heading for each of ``GROUPS``."""

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        names = self.list_commands(ctx)
        grouped = {name for group in GROUPS.values() for name in group}
        width = max(len(name) for name in names)
        for heading, members in (*GROUPS.items(), ("Other", tuple(name for name in names if name not in grouped))):
            rows = []
            for name in (name for name in members if name in names):
                command = self.get_command(ctx, name)
                assert command is not None
                rows.append((name.ljust(width), command.get_short_help_str(_WHOLE_SENTENCE)))
            if rows:
                with formatter.section(heading):
                    formatter.write_dl(rows)


class Unabridged(TyperGroup):
    """A group of subcommands whose summaries are never cut."""

    def format_commands(self, ctx: Any, formatter: Any) -> None:
        with formatter.section("Commands"):
            formatter.write_dl([(name, sub.get_short_help_str(_WHOLE_SENTENCE)) for name, sub in self.commands.items()])
