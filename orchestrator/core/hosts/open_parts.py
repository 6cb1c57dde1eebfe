"""The folders, links and files on the way to a path that others than root can change. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

_PARTS_MAX = 20
_PATH_MAX = 4096


def parse_open_parts(text: str) -> tuple[str, ...]:
    """Parse the lines of `open_parts` in ``templates/host/lib/is_trusted.sh``."""
    lines = text.split("\n", _PARTS_MAX)[:_PARTS_MAX]
    return tuple(dict.fromkeys(line[:_PATH_MAX] for line in lines if line.startswith("/")))


def give_to_root(parts: Sequence[str]) -> str:
    """The command that leaves these paths to root alone."""
    return f"chown -h root {shlex.join(parts)} && chmod go-w,-t {shlex.join(parts)}"
