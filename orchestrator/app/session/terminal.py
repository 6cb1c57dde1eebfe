"""Questions on the terminal, and the signals that end a run."""

from __future__ import annotations

import asyncio
import signal
import sys
import termios
import tty
from contextlib import suppress
from pathlib import Path

from orchestrator.engine.stop import Stop, record_signal


class stop_on_signals:  # noqa: N801 - used as a statement
    """First SIGINT or SIGTERM: start no new steps. A second one, or SIGHUP: exit now; running steps finish on hosts."""

    def __init__(self, stop: Stop) -> None:
        self._stop = stop
        self._task = asyncio.current_task()
        self._before = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGHUP)}

    def __enter__(self) -> None:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            loop.add_signal_handler(number, self._handle, number)

    def __exit__(self, *_: object) -> None:
        loop = asyncio.get_running_loop()
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            loop.remove_signal_handler(number)
        for number, handler in self._before.items():  # the command may go on without hosts
            signal.signal(number, handler)

    def _handle(self, number: int) -> None:
        record_signal(number, during_a_run=self._stop.gracefully)
        again = bool(self._stop.signal_number)
        self._stop.signal_number = number
        if again or number == signal.SIGHUP or not self._stop.gracefully:
            if self._task:
                self._task.cancel()
            return
        print(
            "\ninterrupted: waiting for running steps to finish; press Ctrl-C again to leave now",
            file=sys.stderr,
        )


async def ask(question: str) -> str:
    """Read one typed line, without the blanks around it. Connections stay alive meanwhile, and a signal ends it."""
    print(f"\n{question}", end="", file=sys.stderr, flush=True)
    return (await _typed_line()).strip()


async def ask_secret(question: str) -> str | None:
    """Read one line that the terminal does not show; None after Ctrl-D. Unlike `getpass`, a signal ends it."""
    before = termios.tcgetattr(sys.stdin)
    hidden = before.copy()
    hidden[tty.LFLAG] = before[tty.LFLAG] & ~termios.ECHO | termios.ECHONL
    termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, hidden)  # drops what was typed ahead: it answers no question
    try:
        _show_on_terminal(question)
        line = await _typed_line()
    finally:
        with suppress(termios.error):  # the terminal is gone
            termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, before)
    return line.removesuffix("\n") if line else None


def _show_on_terminal(text: str) -> None:
    """Standard error may go to a file."""
    try:
        Path("/dev/tty").write_text(text, encoding="utf-8")
    except OSError:
        print(text, end="", file=sys.stderr, flush=True)


async def _typed_line() -> str:
    loop = asyncio.get_running_loop()
    typed: asyncio.Future[str] = loop.create_future()

    def read() -> None:
        if not typed.done():
            typed.set_result(sys.stdin.readline())

    loop.add_reader(sys.stdin, read)
    try:
        return await typed
    finally:
        loop.remove_reader(sys.stdin)
