"""Tell whether a hook that another invocation has started on this laptop is still running.

A hook outlives the command that started it. So `hook_supervisor` waits for it, and leaves two files beside its log:

    NAME.pid    the id of its process group, and its own; locked for as long as that group exists
    NAME.exit   its exit status

    exit status          group      the hook
    of its own accord    any        has finished; what is left of the group is a daemon
    none, or a signal    exists     may still write, itself or through a child
    none, or a signal    is gone    has ended

Once the group is gone, or the laptop has rebooted, another program may get its id. The lock tells the two apart.
"""

import fcntl
import os
import sys
from collections.abc import Sequence
from pathlib import Path

from orchestrator.adapters.user_file import read_file
from orchestrator.core.runs.hooks import HookProcess
from orchestrator.core.runs.markers import was_killed
from orchestrator.core.text import to_int

# An upgrade may replace the package and its virtual environment before the hook starts.
_SUPERVISOR = Path(__file__).with_name("hook_supervisor.py").read_text(encoding="utf-8")
_PYTHON = os.path.realpath(sys.executable)


def supervised(argv: Sequence[str], name: Path) -> tuple[str, ...]:
    """Return the command that runs the hook, and records it under ``name``. It must lead a process group."""
    return (_PYTHON, "-PSc", _SUPERVISOR, str(name), *argv)


def recorded_hooks(directory: Path) -> list[Path]:
    """Return the names under which hooks were recorded in a run's directory."""
    return sorted(path.with_suffix("") for path in directory.glob("*.pid") if len(_read_numbers(path)) == 2)


def find_hook_process(name: Path) -> HookProcess | None:
    """Return the hook's process if it may still write."""
    ids = _read_numbers(Path(f"{name}.pid"))
    statuses = _read_numbers(Path(f"{name}.exit"))
    if len(ids) != 2 or (statuses and not was_killed(statuses[0])):
        return None
    group, pid = ids
    if _is_unlocked(Path(f"{name}.pid")) or not group_exists(group):
        return None
    return HookProcess(group, None if statuses else pid)


def has_succeeded(name: Path) -> bool:
    return _read_numbers(Path(f"{name}.exit")) == [0]


def group_exists(group: int) -> bool:
    try:
        os.killpg(group, 0)
    except ProcessLookupError:
        return False
    except PermissionError:  # its processes belong to another user, as under sudo
        return True
    return True


def _is_unlocked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:  # it is locked, or the filesystem has no locks
        return False
    return True


def _read_numbers(path: Path) -> list[int]:
    try:
        words = read_file(path).decode(errors="replace").split()
    except OSError:
        return []
    return [to_int(word) for word in words]
