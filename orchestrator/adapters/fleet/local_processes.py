"""Run the tasks of a `fleet` command, one per cluster, in local processes.

Each running task has its own process, so other tasks are unaffected if it hangs, crashes or is killed. Processes are
reused, because starting one takes longer than verifying a small backup. If a task times out or is cancelled, its
process is terminated and not reused.
"""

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

from orchestrator.core.timeouts import CLEANUP_S
from orchestrator.ports import TaskLostError

_CONTEXT = ForkContext() if sys.platform == "linux" else SpawnContext()
"""How to start a process. Forking is faster because the modules are loaded, but it crashes macOS's system libraries."""
_PARENT_POLL_S = 1.0


class LocalProcesses:
    """An executor that runs tasks in a pool of local processes; implements ``ports.Executor``.

    ``work`` is the function that runs one task. A new process is started whenever all existing ones are busy.
    """

    is_local = True

    def __init__(self, work: Callable[[str], str]) -> None:
        self._work = work
        self._idle: list[_Worker] = []

    async def __aenter__(self) -> LocalProcesses:
        return self

    async def __aexit__(self, *_: object) -> None:
        for worker in self._idle:
            worker.process.kill()  # an idle process has nothing to clean up
            worker.process.join()

    async def run_task(self, task: str, limit_s: float, zone: str = "") -> str:
        """Run a task in a worker process and return its result. Raises TaskLostError if the process dies.

        On a timeout or cancellation, the process receives SIGINT and cleans up as a command does after Ctrl-C. ``zone``
        is ignored, because all tasks run on this machine.
        """
        worker = self._idle.pop() if self._idle else _Worker(self._work)
        try:
            async with asyncio.timeout(limit_s):
                result = await worker.run_task(task)
        except EOFError, ConnectionError:
            worker.process.join()
            raise TaskLostError(f"its process exited without a result (exit {worker.process.exitcode})") from None
        except BaseException:
            await worker.interrupt()
            raise
        self._idle.append(worker)
        return result


class _Worker:
    def __init__(self, work: Callable[[str], str]) -> None:
        self._channel, child_channel = _CONTEXT.Pipe()
        self.process = _CONTEXT.Process(target=_serve, args=(work, child_channel, os.getpid()), daemon=True)
        self.process.start()
        child_channel.close()

    async def run_task(self, task: str) -> str:
        """Send a task and return its result. Raises EOFError or ConnectionError if the process exits first."""
        self._channel.send(task)
        await _wait_readable(self._channel.fileno())
        result: str = self._channel.recv()
        return result

    async def interrupt(self) -> None:
        """Stop the process: send SIGINT so that it can clean up, a second SIGINT if it is stuck, and then SIGKILL."""
        assert self.process.pid is not None
        try:
            self._channel.send("")  # an empty task tells the process to exit
            for _ in range(2):
                os.kill(self.process.pid, signal.SIGINT)
                with suppress(TimeoutError):
                    async with asyncio.timeout(CLEANUP_S):
                        return await _wait_readable(self.process.sentinel)
        except ProcessLookupError, ConnectionError:
            return None
        finally:
            self.process.kill()
            self.process.join()


async def _wait_readable(handle: int) -> None:
    """Wait until the other end of a pipe has written something or has been closed."""
    loop, ready = asyncio.get_running_loop(), asyncio.Event()
    loop.add_reader(handle, ready.set)
    try:
        await ready.wait()
    finally:
        loop.remove_reader(handle)


def _serve(work: Callable[[str], str], channel: Connection, parent: int) -> None:
    """Run tasks until an empty one arrives or the parent process exits."""
    os.setsid()  # Ctrl-C then reaches only the parent, which forwards a single SIGINT to this process
    signal.signal(signal.SIGINT, signal.default_int_handler)  # a forked process inherits the parent's handler
    threading.Thread(target=interrupt_if_orphaned, args=(parent,), daemon=True).start()
    with suppress(KeyboardInterrupt, asyncio.CancelledError):
        while os.getppid() == parent and (task := channel.recv()):
            channel.send(work(task))


def interrupt_if_orphaned(parent: int) -> None:
    """Wait until the parent process exits, then send SIGINT to this process.

    ``parent`` is the parent's process ID. It is polled because the pipe to the parent does not close when the parent
    exits: other workers have inherited the parent's end of the pipe.
    """
    while os.getppid() == parent:
        time.sleep(_PARENT_POLL_S)
    os.kill(os.getpid(), signal.SIGINT)
