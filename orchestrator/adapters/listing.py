"""The command to suggest for a local file that cannot be used."""

import os
from pathlib import Path

from orchestrator.errors import NextStep, suggest_external


def suggest_listing(path: Path) -> NextStep:
    """Suggest a look at the path or, since `ls` fails for a missing one, at the nearest directory that exists."""
    nearest = next((candidate for candidate in (path, *path.parents) if os.path.lexists(candidate)), path)
    is_closed = nearest.is_dir() and not os.access(nearest, os.R_OK | os.X_OK)
    return suggest_external("ls", "-ld" if is_closed else "-l", str(nearest))
