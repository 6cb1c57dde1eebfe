"""A pseudo-terminal on a laptop, for testing interactive runs and a window that is closed."""

import contextlib
import fcntl
import os
import pty
import subprocess
import termios
import threading
import time
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Self

from harness.laptop import PROGRAM, WITHIN_S, Laptop


@dataclass
class Terminal:
    """Runs a command on its own pseudo-terminal until the block ends."""

    laptop: Laptop
    words: tuple[str, ...]
    seen: bytearray = field(default_factory=bytearray)

    def __init__(self, laptop: Laptop, *words: str | Path) -> None:
        self.laptop, self.words, self.seen = laptop, tuple(str(word) for word in words), bytearray()

    def __enter__(self) -> Self:
        self._window, program = pty.openpty()
        self.laptop.home.mkdir(parents=True, exist_ok=True)
        self._process = subprocess.Popen(
            [str(PROGRAM), *self.words],
            stdin=program,
            stdout=program,
            stderr=program,
            cwd=self.laptop.home,
            env={"TERM": "xterm-256color", "COLUMNS": "120", "LINES": "40", **self.laptop.environment()},
            start_new_session=True,
            preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
        )
        os.close(program)
        self._reader = threading.Thread(target=self._read, daemon=True)
        self._reader.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._process.poll() is None:
            self.kill()
        with contextlib.suppress(OSError):
            os.close(self._window)

    def _read(self) -> None:
        with contextlib.suppress(OSError):
            while data := os.read(self._window, 4096):
                self.seen += data

    def until(self, words: str) -> None:
        """Wait until the text has appeared on the screen."""
        deadline = time.monotonic() + WITHIN_S
        while words.encode() not in self.seen:
            assert self._process.poll() is None, self.seen.decode(errors="replace")
            assert time.monotonic() < deadline, f"no {words!r}: {self.seen.decode(errors='replace')}"
            time.sleep(0.05)

    def type(self, keys: str) -> None:
        os.write(self._window, keys.encode())

    def end(self) -> int:
        """Wait until the command has exited and all its output is read. Return its exit code."""
        code = self._process.wait(timeout=WITHIN_S)
        self._reader.join(timeout=WITHIN_S)
        return code

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def close(self) -> int:
        """Close the terminal window, and return the command's exit code."""
        os.close(self._window)
        return self._process.wait(timeout=60)
