"""Watch a command from outside while it runs: its files and its processes come and go under the test's eyes."""

from __future__ import annotations

import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

WITHIN_S = 60.0


def wait_until(is_so: Callable[[], object], within_s: float = WITHIN_S) -> None:
    """Return as soon as ``is_so()`` is true, and fail after ``within_s``."""
    until_s = time.monotonic() + within_s
    while not is_so():
        assert time.monotonic() < until_s, f"it is not so after {within_s:.0f} s"
        time.sleep(0.01)


def paths_below(folder: Path, pattern: str = "*") -> list[Path]:
    """Return the paths at any depth whose ends match ``pattern``.

    `Path.rglob` of Python 3.11 raises if a folder is renamed or removed during the walk. `os.walk` passes it by.
    """
    found = (Path(parent, name) for parent, folders, files in os.walk(folder) for name in (*folders, *files))
    return [path for path in found if path.match(pattern)]


def command_lines() -> list[str]:
    """Return the arguments of all processes, with blanks between them. The lab's hosts run on this machine too."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):  # with "/cmdline", the glob itself raises if a process ends
        with suppress(OSError):
            found.append((process / "cmdline").read_bytes().replace(b"\0", b" ").decode(errors="replace"))
    return found


def is_running(word: str | Path) -> bool:
    """Return whether any process has this among its arguments."""
    return any(str(word) in line for line in command_lines())


@contextmanager
def started(argv: Sequence[str | Path], **options: Any) -> Iterator[subprocess.Popen[str]]:
    """Start a command, and kill it at the end of the block: a test that fails leaves no process to the next one."""
    with subprocess.Popen(argv, text=True, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def overheard() -> Iterator[set[str]]:
    """Collect all command lines during the block. A process that runs less than a tenth of a second may be missed."""
    seen: set[str] = set()
    over = threading.Event()

    def listen() -> None:
        while not over.wait(0.1):
            seen.update(command_lines())

    thread = threading.Thread(target=listen)
    thread.start()
    try:
        yield seen
    finally:
        over.set()
        thread.join()
