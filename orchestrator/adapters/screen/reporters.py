"""The choice of a command's reporter and consoles. Modules that a command does not need are not loaded.

The consoles that results and failures are printed on: they wrap only on a terminal.
"""

from __future__ import annotations

import logging
import re
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import TYPE_CHECKING, TextIO

if TYPE_CHECKING:
    from rich.console import Console

UNWRAPPED = 20_000
"""The width of a console that is no terminal, in characters: a path or a hash in a log is never cut in two."""
_BLANKS = re.compile(r" +((?:\x1b\[[0-9;]*m)*)(?=\n|$)")


class _Trimmed:
    """Writes to a stream without the blanks that fill the lines of a table."""

    def __init__(self, stream: TextIO) -> None:
        self._stream = stream

    def write(self, text: str) -> int:
        return self._stream.write(_BLANKS.sub(r"\1", text))

    def __getattr__(self, name: str) -> object:
        return getattr(self._stream, name)


def make_console(stream: TextIO) -> Console:
    """Return a console that prints texts literally: no markup, no emoji, no guessed highlights.

    Only a terminal has a width. Elsewhere nothing is wrapped, whatever COLUMNS says.
    """
    from rich.console import Console

    plain = {"markup": False, "emoji": False, "highlight": False}
    if stream.isatty():
        return Console(file=stream, **plain)  # type: ignore[arg-type]
    return Console(file=_Trimmed(stream), width=UNWRAPPED, height=25, **plain)  # type: ignore[arg-type]


if TYPE_CHECKING:
    from rich.console import Console

    from orchestrator.adapters.screen.live import LiveReporter
    from orchestrator.adapters.screen.plain import PlainReporter
    from orchestrator.ports import Clock


class QuietReporter:
    """Shows nothing: the error at the end reports a failure. Implements ``ports.Reporter``."""

    def __enter__(self) -> QuietReporter:
        return self

    def __exit__(self, *_: object) -> None:
        pass

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Do nothing: there is no display to hide."""
        yield

    def begin(self, phases: tuple[str, ...]) -> None:
        pass

    def phase(self, name: str, title: str, hosts: tuple[str, ...]) -> None:
        pass

    def step(self, host: str, step: str, state: str, detail: str = "") -> None:
        pass

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        pass

    def waiting(self, phase: str, reasons: dict[str, str]) -> None:
        pass

    def note(self, text: str) -> None:
        logging.getLogger(__name__).info("%s", text)


def stdout() -> Console:
    """Return the console for results."""
    return make_console(sys.stdout)


def stderr() -> Console:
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
    """Return the reporter that fits stderr; use it as a context manager while the command runs.

    ``phases`` are those of the plan, in order, for `phase 5/12`; a run sets them when it starts.
    """
    if quiet:
        return QuietReporter()
    from orchestrator.adapters.clock import SystemClock

    console = stderr()
    clock = SystemClock() if clock is None else clock
    moving = sys.stderr.isatty() if stderr_is_terminal is None else stderr_is_terminal
    if moving and not console.is_dumb_terminal:
        from orchestrator.adapters.screen.live import LiveReporter

        return LiveReporter(console, clock, phases=phases, verbose=verbose)
    from orchestrator.adapters.screen.plain import PlainReporter

    return PlainReporter(sys.stderr, clock, phases=phases, verbose=verbose)
