"""Find and read the templates that ship with the package: the shell scripts for hosts, and the texts of reports."""

from functools import cache
from pathlib import Path

import orchestrator

_PACKAGE = Path(orchestrator.__file__).parent


def bundled_directory(name: str) -> Path:
    """Return the path of the bundled directory `templates` or `inventories`.

    In an installation, the directory is inside the package. In a checkout, it is next to the package.
    """
    installed = _PACKAGE / name
    return installed if installed.is_dir() else _PACKAGE.parent / name


def read_templates() -> dict[str, str]:
    """Return the text of every template, keyed by its path relative to `templates`."""
    return dict(_read_once())


@cache
def _read_once() -> dict[str, str]:
    """Read the files only once, because an upgrade may replace them during a run."""
    root = bundled_directory("templates")
    return {
        path.relative_to(root).as_posix(): path.read_text(encoding="utf-8")
        for path in sorted(root.rglob("*"))
        if path.is_file()
    }
