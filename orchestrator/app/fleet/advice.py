"""Adapts the advice in a cluster's result, which was written for the commands that work on one cluster."""

from __future__ import annotations

import re
from collections.abc import Mapping

_ADVISED_OPTION = re.compile(
    r"(?P<lead>: |\b(?:add|and|needs|omit|or|pass|use|with|without) )"
    r"(?P<option>--[a-z-]+)"
    r"(?P<value> [A-Z][A-Z:]*\b| [\w.:-]*\w(?=[;,]|$))?",
    re.MULTILINE,
)
"""Matches an option in a sentence. An option in a command line, of this program or another, has no such lead."""


def name_commands(text: str, command_by_option: Mapping[str, str]) -> str:
    """Put the command that takes it before each advised option that `fleet` lacks: `check --without HOST`."""

    def with_command(match: re.Match[str]) -> str:
        command = command_by_option.get(match["option"])
        if command is None:
            return match[0]
        return f"{match['lead']}`{command} {match['option']}{match['value'] or ''}`"

    return _ADVISED_OPTION.sub(with_command, text)
