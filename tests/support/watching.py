"""Observe the files and processes of a running command, which may appear and disappear at any moment."""

import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

TIMEOUT_S = 60.0


def wait_until(condition: Callable[[], object], within_s: float = TIMEOUT_S) -> None:
    """Return as soon as ``condition()`` is true, and fail after ``within_s``."""
    deadline_s = time.monotonic() + within_s
    while not condition():
        assert time.monotonic() < deadline_s, f"the condition is still false after {within_s:.0f} s"
        time.sleep(0.01)


def command_lines() -> list[str]:
    """Return the command lines of all processes, including those of the lab's hosts, which run on this machine."""
    commands = []
    for process in Path("/proc").glob("[0-9]*"):  # with "/cmdline", the glob itself raises if a process ends
        with suppress(OSError):
            commands.append((process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace"))
    return commands


def is_running(word: str | Path) -> bool:
    """Return whether any process has ``word`` in its command line."""
    return any(str(word) in line for line in command_lines())


@contextmanager
def started(argv: Sequence[str | Path], **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Start a command and kill it at the end of the block, so that a failing test leaves no process behind."""
    with subprocess.Popen(argv, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def record_command_lines() -> Iterator[set[str]]:
    """Collect all command lines during the block. A process that runs less than a tenth of a second may be missed."""
    seen: set[str] = set()
    finished = threading.Event()

    def poll() -> None:
        while not finished.wait(0.1):
            seen.update(command_lines())

    thread = threading.Thread(target=poll)
    thread.start()
    try:
        yield seen
    finally:
        finished.set()
        thread.join()
