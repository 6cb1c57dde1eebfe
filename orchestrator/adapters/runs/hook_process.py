"""Tell whether a hook that another invocation has started on this laptop is still running.

A hook outlives the command that started it. So `hook_supervisor` waits for it, and leaves two files beside its log:

    NAME.pid    the id of its process group, and its own; locked for as long as that group exists
    NAME.exit   its exit status

    exit status          group      the hook
    of its own accord    any        has finished; what is left of the group is a daemon
    none, or a signal    exists     may still write, itself or through a child
    none, or a signal    is gone    has ended

Once the group is gone, or the laptop has rebooted, another program may get its id. The lock tells the two apart. A
damaged file, as after a power cut, counts as missing.
"""

import fcntl
import os
import re
import signal
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from orchestrator.adapters.user_file import read_file
from orchestrator.core.runs.hooks import HookProcess
from orchestrator.core.runs.markers import was_killed

# An upgrade may replace the package and its virtual environment before the hook starts.
_SUPERVISOR = Path(__file__).with_name("hook_supervisor.py").read_text(encoding="utf-8")
_PYTHON = os.path.realpath(sys.executable)
TIMEOUT_SIGNALS = (signal.SIGUSR1, signal.SIGUSR2)
"""The signals with which the supervisor's group is told to terminate the hook's group, and to kill it."""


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
    """Zombies do not count. In a container whose first process reaps no orphans, they stay for ever."""
    try:
        os.killpg(group, 0)
    except ProcessLookupError:
        return False
    except PermissionError:  # its processes belong to another user, as under sudo
        pass
    zombies = list(_find_zombies(group))
    return not zombies or not all(zombies)  # without a member in /proc, as on macOS, the signal decides


def _find_zombies(group: int) -> Iterator[bool]:
    """Yield for each visible member of the group whether it is a zombie. proc_pid_stat(5) lists the fields."""
    for path in Path("/proc").glob("[0-9]*/stat"):
        try:
            state, _, its_group, *others = path.read_bytes().rpartition(b")")[2].split()
        except OSError, ValueError:  # it has just ended
            continue
        if int(its_group) == group:
            thread_count = int(others[14])  # a process looks like a zombie once its first thread has exited
            yield state == b"Z" and thread_count <= 1


def _is_unlocked(path: Path) -> bool:
    try:
        with path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:  # it is locked, or the filesystem has no locks
        return False
    return True


def _read_numbers(path: Path) -> list[int]:
    try:
        content = read_file(path)
    except OSError:
        return []
    if not re.fullmatch(rb"[0-9]{1,9}( [0-9]{1,9})?\n", content):
        return []
    return [int(word) for word in content.split()]
