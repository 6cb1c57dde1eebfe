"""A visitor who runs the demo on a terminal of 80 columns, and types into its shell."""

import contextlib
import fcntl
import os
import re
import select
import subprocess
import sys
import termios
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from rich.text import Text

from harness.terminal_text import lines_of
from tools.demo.laptop import PROJECT, PROMPT
from tools.demo.narration import COLUMNS

WITHIN_S = 600
_QUESTION = r"Type the cluster's name[^:]*: $"
_PROMPT = re.escape(PROMPT) + "$"
_COMMAND = re.compile(r"(?:^|: |  |\$ )(?:orchestrator|ssh|cat) |^    --?[a-z]")
_MEASURED = re.compile(r"(?<![\w-])\d[\w:.,-]*(?: (?:[KM]i)?B)?|\d{8}t\d{6}z(?:-[0-9a-f]{4})?")
"""Counts, sizes and times, but not the digits in a name such as master-1."""


@dataclass
class Visitor:
    window: int
    process: subprocess.Popen[bytes]
    cluster: str = "demo"
    """The name with which the visitor confirms."""

    def read_until(self, pattern: str | None) -> str:
        """Return the new text on the screen, once the output ends with the pattern or, without one, has ended."""
        return _screen(self._read_bytes(pattern))

    def _read_bytes(self, pattern: str | None) -> bytes:
        output = b""
        deadline = time.monotonic() + WITHIN_S
        while not (pattern and re.search(pattern.encode(), output[-4096:])):
            is_readable, _, _ = select.select([self.window], [], [], max(0, deadline - time.monotonic()))
            assert is_readable, f"no {pattern} within {WITHIN_S} s:\n{_screen(output)}"
            try:
                output += os.read(self.window, 2048)
            except OSError:
                assert pattern is None, f"the demo has ended:\n{_screen(output)}"
                break
        return output

    def wait_for_shell(self) -> str:
        """Return all that the demo shows before its first prompt."""
        screen = self.read_until(_PROMPT)
        assert_no_broken_word(screen)
        return screen

    def type(self, line: str) -> str:
        """Type a line, confirm if asked, and return what appears before the next prompt."""
        os.write(self.window, f"{line}\n".encode())
        screen = self.read_until(f"{_PROMPT}|{_QUESTION}")
        if screen.endswith(PROMPT.strip()):
            return screen.removesuffix(PROMPT.strip())
        return f"{screen} {self.type(self.cluster)}"

    def run(self, command: str) -> str:
        """Return the output of a command that must succeed."""
        output = self.type(command).partition("\n")[2]
        code = self.type("echo $?").split()[-1]
        assert code == "0", f"$ {command}\n{output}\nexit {code}"
        return output

    def start(self, command: str) -> None:
        """Type a command, and leave it at its prompt."""
        os.write(self.window, f"{command}\n".encode())
        self.read_until(_QUESTION)

    def wait_for_file(self, directory: Path, pattern: str) -> None:
        """Discard the output meanwhile, so that a full terminal does not block the command."""
        deadline = time.monotonic() + WITHIN_S
        while not any(directory.rglob(pattern)):
            assert time.monotonic() < deadline, f"no {pattern} within {WITHIN_S} s"
            if select.select([self.window], [], [], 0.1)[0]:
                os.read(self.window, 65536)

    def press_ctrl_c_twice(self) -> str:
        os.write(self.window, b"\x03")
        self._read_bytes("Ctrl-C again")
        os.write(self.window, b"\x03")
        return _screen(self._read_bytes(_PROMPT).rpartition(b"error")[2])

    def interrupt(self, command: str, phase: str) -> str:
        """Start a run, and press Ctrl-C in one of its phases. Return the raw output from there on."""
        self.start(command)
        os.write(self.window, f"{self.cluster}\n".encode())
        self._read_bytes(rf"phase \d+/\d+.{{0,20}} {phase}")
        os.write(self.window, b"\x03")
        return self._read_bytes(_PROMPT).decode(errors="replace")  # The rest of a live screen cannot be rendered.

    def leave(self) -> str:
        os.write(self.window, b"exit\n")
        screen = self.read_until(None)
        assert self.process.wait(WITHIN_S) == 0, screen
        assert_no_broken_word(screen)
        return screen


@contextlib.contextmanager
def visit(directory: Path, *options: str) -> Iterator[Visitor]:
    window, terminal = os.openpty()
    termios.tcsetwinsize(terminal, (50, COLUMNS))
    with subprocess.Popen(
        [sys.executable, "-m", "tools.demo", "--folder", str(directory), *options],
        cwd=PROJECT,
        env=os.environ | {"SHELL": "/bin/sh", "TERM": "xterm", "COLUMNS": str(COLUMNS)},
        stdin=terminal,
        stdout=terminal,
        stderr=terminal,
        start_new_session=True,
        preexec_fn=lambda: fcntl.ioctl(0, termios.TIOCSCTTY, 0),
    ) as process:
        os.close(terminal)
        try:
            yield Visitor(window, process)
        finally:
            process.terminate()
            os.close(window)


def _screen(output: bytes) -> str:
    return "\n".join(Text.from_ansi(line).plain.rstrip() for line in lines_of(output.decode(errors="replace")))


def greeting_commands(screen: str) -> list[str]:
    commands: list[str] = re.findall(r"^  (\S.*)", screen.partition("This shell")[2], re.MULTILINE)
    assert commands, screen
    return commands


def next_command(output: str) -> str:
    commands: list[str] = re.findall(r"^next: +(.*)", output, re.MULTILINE)
    assert commands, f"no next command:\n{output}"
    return commands[-1]


def assert_no_broken_word(screen: str) -> None:
    """Only a command or a path may pass the last column: either stays on one line, so that it can be copied."""
    for line in screen.splitlines():
        if len(line) > COLUMNS:
            assert _COMMAND.search(line) or "/" in line.split()[-1], line


def _wording(text: str) -> str:
    """Return the text without what differs from run to run. A busy machine can add a warning, or a second estimate."""
    masked = _MEASURED.sub("N", " ".join(text.split()))
    return masked.replace("N warnings", "N warning").replace(" (N with Kublr's agent)", "")


def assert_sample(sample: str, output: str) -> None:
    """`...` in a page's sample stands for omitted lines. A busy machine can add a warning to a plan's."""
    for excerpt in re.split(r"\.\.\.|\n(?=warning  |snapshot  )", sample):
        assert _wording(excerpt) in _wording(output), f"{excerpt}\nis not in:\n{output}"
