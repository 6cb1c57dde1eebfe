"""The headings in the help of commands with many options.

Typer's `rich_help_panel` works only with rich's help formatter, which is too slow to import.
"""

from collections.abc import Sequence
from typing import Any, override

from typer.core import TyperCommand

_COMMON = "Common options"
_OUTPUT = ("--steps", "--summary", "--json", "--verbose", "--quiet")
_RESTORE_GROUPS = {
    "Data to restore": ("--identity", "--at", "--wal", "--salvage", "--from", "--with-settings"),
    "Lost hosts": ("--without", "--destroyed", "--gone", "--with-secrets"),
    "Checks": ("--override", "--take-over", "--protect", "--volumes-done", "--require-healthy"),
    "Output": ("--diff", "--runbook", "--detailed-exitcode", *_OUTPUT),
}
_GROUPS: dict[str, dict[str, tuple[str, ...]]] = {
    "restore": {_COMMON: ("--inventory", "--snapshot", "--dry-run", "--confirm"), **_RESTORE_GROUPS},
    "plan": {_COMMON: ("--inventory", "--snapshot", "--diff", "--out"), **_RESTORE_GROUPS},
    "resume": {
        _COMMON: ("--inventory", "--confirm", "--volumes-done"),
        "Unreachable or lost hosts": ("--late", "--without", "--destroyed"),
        "Output": _OUTPUT,
    },
    "rollback": {_COMMON: ("--inventory", "--dry-run", "--confirm"), **_RESTORE_GROUPS},
    "changes": {
        _COMMON: ("--inventory", "--since", "--namespace", "--deleted", "--diff"),
        "Data to read": ("--wal", "--snapshot", "--identity", "--encryption-config", "--override"),
        "Output": ("--all", "--show-secrets", *_OUTPUT),
    },
    "recover": {
        _COMMON: ("--inventory", "--snapshot", "--namespace", "--dry-run", "--confirm"),
        "Data to recover": ("--selector", "--undo", "--at", "--wal", "--identity", "--encryption-config"),
        "Conflicts and checks": ("--replace", "--keep-immutable", "--empty-volumes", "--override"),
        "Output": ("--output", "--show-secrets", *_OUTPUT),
    },
    "rehearse": {
        _COMMON: ("--inventory", "--snapshot", "--on", "--api", "--report"),
        "Programs to use": ("--etcd", "--kube-apiserver", "--image"),
        "Keys": ("--identity", "--encryption-config", "--override"),
        "Output": _OUTPUT,
    },
    "schedule": {
        _COMMON: ("--inventory", "--every", "--keep", "--dry-run", "--confirm"),
        "Data to back up": ("--with-secrets", "--wal"),
        "Storage": ("--on", "--folder", "--keep-days", "--encrypt-to", "--upload", "--unencrypted"),
        "Monitoring": ("--verify", "--on-failure"),
        "Output": _OUTPUT,
    },
}
"""The options under each heading, by command. An option appears under the first heading that lists it."""


def group_options(command_name: str, options: Sequence[Any]) -> dict[str, list[Any]]:
    """Return a command's options by heading, in the order of its help."""
    remaining = {max(option.opts, key=len): option for option in options}
    groups = {}
    for heading, flags in _GROUPS.get(command_name, {}).items():
        groups[heading] = [remaining.pop(flag) for flag in flags if flag in remaining]
    groups = {heading: members for heading, members in groups.items() if members}
    groups["Other options" if groups else "Options"] = list(remaining.values())
    return groups


class GroupedOptionsCommand(TyperCommand):
    @override
    def format_options(self, ctx: Any, formatter: Any) -> None:
        parameters: list[Any] = self.get_params(ctx)
        arguments = [parameter for parameter in parameters if parameter.param_type_name == "argument"]
        options = [parameter for parameter in parameters if parameter.param_type_name == "option"]
        sections = {"Arguments": arguments} if arguments else {}
        sections |= group_options(self.name or "", options)
        records = {parameter.name: parameter.get_help_record(ctx) for parameter in parameters}
        width = max(len(usage) for usage, _ in records.values())
        for heading, members in sections.items():
            rows = [records[member.name] for member in members]
            with formatter.section(heading):
                formatter.write_dl([(usage.ljust(width), text) for usage, text in rows])
