"""Run work that only informs the operator. It reads broken hosts, and must not make the command fail."""

import asyncio
import logging
import signal
import threading
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from contextvars import ContextVar
from dataclasses import dataclass
from types import FrameType
from typing import override

from orchestrator.core.text import format_duration, printable
from orchestrator.reasons import reason_for

_WATCHDOG_SIGNAL = signal.SIGURG
"""Nothing else uses this signal."""
_SHORTEST_GRACE_S = 0.5
"""The watchdog may strike between a process's start and its cleanup, so asyncio must get to cancel the work first."""
_is_overdue: ContextVar[threading.Event | None] = ContextVar("is_overdue", default=None)


@dataclass(frozen=True, slots=True)
class Unavailable:
    """Stands for the result of work that failed or took too long. ``reason`` is one line."""

    reason: str


async def optional[Result](work: Awaitable[Result], limit_s: float) -> Result | Unavailable:
    try:
        with _watchdog(limit_s + max(limit_s / 10, _SHORTEST_GRACE_S)):
            async with asyncio.timeout(limit_s):
                return await work
    except TimeoutError:
        return Unavailable(f"it took more than {format_duration(limit_s)}")
    except Exception as error:  # noqa: BLE001 - see the module's docstring
        return Unavailable(log_failure(error))


def log_failure(error: Exception) -> str:
    """Write the traceback to the debug log, and return one line for the operator."""
    logging.getLogger(__name__).error("optional work failed", exc_info=error)
    reason = reason_for(error, f"this tool has a bug ({type(error).__name__}; see its debug log)")
    return printable(reason.partition("\n")[0])


class OptionalWorkExecutor(ThreadPoolExecutor):
    """The event loop's executor. A command would wait at its end for a hung thread, so optional work gets daemons."""

    @override
    def submit[Result](self, function: Callable[..., Result], /, *args: object, **kwargs: object) -> Future[Result]:
        if _is_overdue.get() is None:  # the caller is not optional work
            return super().submit(function, *args, **kwargs)
        future: Future[Result] = Future()
        future.set_running_or_notify_cancel()

        def run() -> None:
            try:
                future.set_result(function(*args, **kwargs))
            except Exception as error:  # noqa: BLE001 - the caller gets it
                future.set_exception(error)

        threading.Thread(target=run, daemon=True).start()
        return future


@contextmanager
def _watchdog(limit_s: float) -> Iterator[None]:
    """Raise TimeoutError in an endless computation. asyncio can cancel only work that awaits something."""
    if threading.current_thread() is not threading.main_thread():  # only that thread gets signals
        yield
        return
    thread = threading.get_ident()
    is_overdue = threading.Event()

    def interrupt() -> None:
        is_overdue.set()
        signal.pthread_kill(thread, _WATCHDOG_SIGNAL)

    signal.signal(_WATCHDOG_SIGNAL, _raise_if_overdue)
    token = _is_overdue.set(is_overdue)
    timer = threading.Timer(limit_s, interrupt)
    timer.start()
    try:
        yield
    finally:
        timer.cancel()
        is_overdue.clear()
        _is_overdue.reset(token)


def _raise_if_overdue(_number: int, _frame: FrameType | None) -> None:
    # The handler runs in the context of whatever it has interrupted, so it never raises in a step of the run.
    is_overdue = _is_overdue.get()
    if is_overdue and is_overdue.is_set() and asyncio.current_task():
        raise TimeoutError
