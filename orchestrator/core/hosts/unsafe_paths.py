"""Path components (directories, links and files) that users other than root can change."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

_MAX_PATHS = 20
_MAX_PATH_LENGTH = 4096


def parse_unsafe_paths(text: str) -> tuple[str, ...]:
    """Parse the paths that the function `untrusted_parts` in ``templates/host/lib/is_trusted.sh`` prints."""
    lines = text.split("\n", _MAX_PATHS)[:_MAX_PATHS]
    return tuple(dict.fromkeys(line[:_MAX_PATH_LENGTH] for line in lines if line.startswith("/")))


def restrict_to_root_command(paths: Sequence[str]) -> str:
    """Return the shell command that makes these paths owned by root and writable only by root."""
    return f"chown -h root {shlex.join(paths)} && chmod go-w,-t {shlex.join(paths)}"
