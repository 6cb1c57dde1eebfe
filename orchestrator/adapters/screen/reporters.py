"""Creates the consoles for a command's output, and chooses the reporter that shows its progress."""

import logging
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TextIO

from rich.console import Console

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.live import LiveReporter
from orchestrator.adapters.screen.plain import PlainReporter
from orchestrator.ports import Clock

UNWRAPPED_WIDTH = 20_000
"""The width in characters of a console that is not a terminal. It is so large that no path or hash is ever split."""
_TRAILING_SPACES = re.compile(r" +((?:\x1b\[[0-9;]*m)*)(?=\n|$)")


class _TrimmingStream:
    """A stream wrapper that removes trailing spaces. The rich library pads the lines of a table with them."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        return self._stream.write(_TRAILING_SPACES.sub(r"\1", text))

    def __getattr__(self, name: str) -> object:
        return getattr(self._stream, name)


def make_console(stream: TextIO) -> Console:
    """Return a console that prints text literally, without markup, emoji or automatic highlighting.

    Text is wrapped only on a terminal. For any other stream, the COLUMNS variable is ignored.
    """
    literal_options = {"markup": False, "emoji": False, "highlight": False}
    if stream.isatty():
        return Console(file=stream, **literal_options)  # type: ignore[arg-type]
    return Console(file=_TrimmingStream(stream), width=UNWRAPPED_WIDTH, height=25, **literal_options)  # type: ignore[arg-type]


class QuietReporter:
    """A ``ports.Reporter`` that shows no progress. A failure is still reported by the command's final error."""

    def __enter__(self) -> QuietReporter:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Do nothing: there is no display to hide."""
        yield

    def begin(self, phases: tuple[str, ...]) -> None:
        """Ignore the list of phases."""

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        """Ignore the start of a phase."""

    def step(self, host: str, step: str, state: str, detail: str = "") -> None:
        """Ignore the state of a step."""

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        """Ignore the progress of a transfer."""

    def restart_progress(self, done: int, total: int, left_s: float | None) -> None:
        """Ignore the progress of the rolling restart."""

    def waiting(self, phase: str, reasons: dict[str, str]) -> None:
        """Ignore the reasons why a phase is waiting."""

    def note(self, text: str) -> None:
        """Write a note to the log only."""
        logging.getLogger(__name__).info("%s", text)


def stdout_console() -> Console:
    """Return the console for results."""
    return make_console(sys.stdout)


def stderr_console() -> Console:
    """Return the console for progress and failures."""
    return make_console(sys.stderr)


def make_reporter(
    *,
    quiet: bool = False,
    verbose: int = 0,
    stderr_is_terminal: bool | None = None,
    clock: Clock | None = None,
    phases: Sequence[str] = (),
) -> LiveReporter | PlainReporter | QuietReporter:
    """Return a progress reporter for stderr: a live display on a terminal, and plain lines anywhere else.

    Use the reporter as a context manager while the command runs. ``phases`` are the names of the plan's phases, in
    order, for headings such as `phase 5/12`. They can be omitted, because running a plan also sets them.
    """
    if quiet:
        return QuietReporter()

    console = stderr_console()
    clock = SystemClock() if clock is None else clock
    is_terminal = sys.stderr.isatty() if stderr_is_terminal is None else stderr_is_terminal
    if is_terminal and not console.is_dumb_terminal:
        return LiveReporter(console, clock, phases=phases, verbose=verbose)

    return PlainReporter(sys.stderr, clock, phases=phases, verbose=verbose)
