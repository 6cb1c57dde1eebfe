"""Prompt the operator on the terminal, and handle the signals that interrupt a command."""

import asyncio
import signal
import sys
import termios
import tty
from collections.abc import AsyncIterator, Awaitable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import lru_cache
from pathlib import Path
from types import FrameType

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import stderr_console
from orchestrator.adapters.screen.wrapping import fit_line
from orchestrator.engine.stop import StopState, record_signal

_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
_IGNORE_TYPING_S = 15


def _signals_not_ignored() -> list[signal.Signals]:
    """Omit the signals that are ignored, as under nohup."""
    return [number for number in _SIGNALS if signal.getsignal(number) != signal.SIG_IGN]


class stop_on_signals:  # noqa: N801 - used as a statement
    """A context manager that turns signals into requests to stop.

    While a plan is being executed, the first SIGINT or SIGTERM prevents new steps from starting. A second signal, or
    SIGHUP, makes the command exit at once, and the running steps finish on their hosts. At any other time, the first
    signal cancels the command.
    """

    def __init__(self, stop: StopState) -> None:
        self._stop = stop
        self._task = asyncio.current_task()
        # A script's `&` ignores SIGINT without being asked to, and that script may still stop its run with `kill -INT`.
        numbers = {signal.SIGINT, *_signals_not_ignored()}
        self._previous_handlers = {number: signal.getsignal(number) for number in numbers}

    def __enter__(self) -> None:
        loop = asyncio.get_running_loop()
        for number in self._previous_handlers:
            loop.add_signal_handler(number, self._handle, number)

    def __exit__(self, *_: object) -> None:
        loop = asyncio.get_running_loop()
        for number, handler in self._previous_handlers.items():
            loop.remove_signal_handler(number)  # SIGINT gets Python's default
            if number != signal.SIGINT:  # the command may continue after disconnecting
                signal.signal(number, handler)

    def _handle(self, number: int) -> None:
        record_signal(number, during_a_run=self._stop.is_plan_running)
        is_repeated = bool(self._stop.signal_number)
        self._stop.signal_number = number
        if is_repeated or number == signal.SIGHUP or not self._stop.is_plan_running:
            if self._task:
                self._task.cancel()
            return
        print(
            "\ninterrupted: waiting for running steps to finish; press Ctrl-C again to exit now",
            file=sys.stderr,
        )


async def unless_interrupted[Result](work: Awaitable[Result], stop: StopState, *, will_prompt: bool) -> Result | None:
    """Return None after Ctrl-C if a prompt follows. Otherwise the command must end: a script would go on."""
    try:
        return await work
    except asyncio.CancelledError:
        if not (will_prompt and _withdraw_ctrl_c(stop)):
            raise
        return None


def _withdraw_ctrl_c(stop: StopState) -> bool:
    """Let the cancelled command continue if a single Ctrl-C was the cause, and return whether it was."""
    task = asyncio.current_task()
    if stop.signal_number != signal.SIGINT or task is None or task.cancelling() != 1:
        return False
    task.uncancel()
    stop.signal_number = 0
    return True


@contextmanager
def interruptible() -> Iterator[None]:
    """Let a signal interrupt long work that never awaits. The event loop's handlers would run only after it."""

    def interrupt(number: int, _: FrameType | None) -> None:
        record_signal(number)
        raise KeyboardInterrupt

    previous = {number: signal.signal(number, interrupt) for number in _signals_not_ignored()}
    try:
        yield
    finally:
        for number, handler in previous.items():
            signal.signal(number, handler)


class _Keyboard:
    """Keeps two questions from sharing one answer. A login can ask at any time."""

    def __init__(self) -> None:
        self.lock = asyncio.Lock()
        self.waited_s = 0.0

    @asynccontextmanager
    async def in_use(self) -> AsyncIterator[None]:
        clock = SystemClock()
        async with self.lock:
            began_s = clock.steady_time()
            try:
                yield
            finally:
                self.waited_s += clock.steady_time() - began_s


@lru_cache(maxsize=1)
def _keyboard(_: asyncio.AbstractEventLoop) -> _Keyboard:
    return _Keyboard()


def is_asking() -> bool:
    return _keyboard(asyncio.get_running_loop()).lock.locked()


def time_at_prompts_s() -> float:
    return _keyboard(asyncio.get_running_loop()).waited_s


async def ask(question: str) -> str:
    """Ask a question and return the typed line without surrounding whitespace.

    Waiting for the reply does not block the event loop, so connections stay alive and a signal can interrupt the wait.
    """
    width = stderr_console().width
    lines = [*fit_line(line, width) for line in question.rstrip().splitlines()]
    async with _keyboard(asyncio.get_running_loop()).in_use():
        print("", *lines, sep="\n", end=" ", file=sys.stderr, flush=True)
        return (await _read_line()).strip()


async def ask_secret(question: str, timeout_s: float | None = None) -> str | None:
    """Read one line without echoing it, or return None after Ctrl-D or the timeout. A signal can interrupt this."""
    try:
        async with _keyboard(asyncio.get_running_loop()).in_use(), asyncio.timeout(timeout_s):
            return await _read_hidden(question)
    except TimeoutError:
        return None


async def _read_hidden(question: str) -> str | None:
    original = termios.tcgetattr(sys.stdin)
    hidden = original.copy()
    hidden[tty.LFLAG] = original[tty.LFLAG] & ~termios.ECHO | termios.ECHONL
    termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, hidden)  # discards input that was typed before the prompt
    try:
        show_on_terminal(question)
        line = await _read_line()
    except asyncio.CancelledError:
        show_on_terminal("(cancelled)\n")
        raise
    finally:
        with suppress(termios.error):  # the terminal is gone
            termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, original)
    return line.removesuffix("\n") if line else None


async def ignore_typing(notice: str) -> None:
    """Discard the answer to a withdrawn prompt, so that it is neither echoed nor taken for the next answer."""
    with suppress(termios.error, OSError):
        await ask_secret(notice, _IGNORE_TYPING_S)


def show_on_terminal(text: str) -> None:
    """Write directly to the terminal if possible, because standard error may be redirected to a file."""
    try:
        Path("/dev/tty").write_text(text, encoding="utf-8")
    except OSError:
        print(text, end="", file=sys.stderr, flush=True)


async def _read_line() -> str:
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
