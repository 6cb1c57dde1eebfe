"""A temporary home directory for a command, and the files that the command leaves in it."""

import os
from pathlib import Path


def environment(home: Path) -> dict[str, str]:
    """Return an environment in which the command writes only under ``home``."""
    home.mkdir(exist_ok=True)
    return {**os.environ, "HOME": str(home), "XDG_CACHE_HOME": str(home / "cache"), "TMPDIR": str(home)}


def leftover_files(home: Path) -> list[Path]:
    return [path for path in home.rglob("*") if not path.is_dir() or path.name.startswith("orchestrator-")]
