"""Processes on this machine for tasks that may hang, crash or be killed: nothing else notices.

A process does one task after the other, because a new one for each takes longer than to verify a small backup. If a
task does not end well, its process ends with it.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from multiprocessing.connection import Connection
from multiprocessing.context import ForkContext, SpawnContext

from orchestrator.core.timeouts import LEAVE_S
from orchestrator.ports import TaskLostError

_CONTEXT = ForkContext() if sys.platform == "linux" else SpawnContext()
"""A copy of this process has already imported what the work needs. On macOS, system libraries crash in a copy."""
_PARENT_POLL_S = 1.0


class LocalProcesses:
    """Implements ``ports.Workplace``. Starts a process if all others have a task."""

    is_local = True

    def __init__(self, work: Callable[[str], str]) -> None:
        self._work = work
        self._idle: list[_Worker] = []

    async def __aenter__(self) -> LocalProcesses:
        return self

    async def __aexit__(self, *_: object) -> None:
        for worker in self._idle:
            worker.process.kill()  # it has nothing to delete
            worker.process.join()

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        """After the limit, or if this coroutine is cancelled, the work gets a Ctrl-C, and ends as a command does."""
        worker = self._idle.pop() if self._idle else _Worker(self._work)
        try:
            async with asyncio.timeout(limit_s):
                answer = await worker.answer(task)
        except (EOFError, ConnectionError):
            worker.process.join()
            raise TaskLostError(f"its process ended without an answer (exit {worker.process.exitcode})") from None
        except BaseException:
            await worker.interrupt()
            raise
        self._idle.append(worker)
        return answer


class _Worker:
    """One process, and this end of the pipe to it."""

    def __init__(self, work: Callable[[str], str]) -> None:
        self._channel, its = _CONTEXT.Pipe()
        self.process = _CONTEXT.Process(target=_serve, args=(work, its, os.getpid()), daemon=True)
        self.process.start()
        its.close()

    async def answer(self, task: str) -> str:
        """Raises EOFError or ConnectionError if the process ends first."""
        self._channel.send(task)
        await _readable(self._channel.fileno())
        answer: str = self._channel.recv()
        return answer

    async def interrupt(self) -> None:
        """Ctrl-C, so that it can clean up; once more if something blocks it; then SIGKILL."""
        assert self.process.pid is not None
        try:
            self._channel.send("")  # no other task after this one
            for _ in range(2):
                os.kill(self.process.pid, signal.SIGINT)
                with suppress(TimeoutError):
                    async with asyncio.timeout(LEAVE_S):
                        return await _readable(self.process.sentinel)
        except (ProcessLookupError, ConnectionError):
            return None
        finally:
            self.process.kill()
            self.process.join()


async def _readable(handle: int) -> None:
    """Wait until the other end of a pipe has written something, or is closed."""
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(handle, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(handle)


def _serve(work: Callable[[str], str], channel: Connection, parent: int) -> None:
    """Do tasks until an empty one comes, or the parent is gone."""
    os.setsid()  # a Ctrl-C on the terminal is for the parent, which then interrupts this process once
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a copy has the parent's handler
    threading.Thread(target=interrupt_if_orphaned, args=(parent,), daemon=True).start()
    with suppress(KeyboardInterrupt, asyncio.CancelledError):
        while os.getppid() == parent and (task := channel.recv()):
            channel.send(work(task))


def interrupt_if_orphaned(parent: int) -> None:
    """Interrupt this process if its parent is gone. The pipe cannot tell: other processes have its end, too."""
    while os.getppid() == parent:
        time.sleep(_PARENT_POLL_S)
    os.kill(os.getpid(), signal.SIGINT)
