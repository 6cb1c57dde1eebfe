"""Tasks in real child processes: results, crashes, timeouts and cancellation."""

import asyncio
import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from orchestrator.adapters.fleet.local_processes import LocalProcesses
from orchestrator.ports import TaskLostError
from tests.support.watching import TIMEOUT_S, started, wait_until

# The other thread is xdist's, and the children do not use it.
pytestmark = pytest.mark.filterwarnings("ignore:This process .* is multi-threaded")


def shout(text: str) -> str:
    return f"{text.upper()} {'x' * 200_000}"  # more than a pipe holds


def crash(text: str) -> str:
    os.kill(os.getpid(), signal.SIGKILL)
    return text


def hang(text: str) -> str:
    """Sleep, and record the start and the cleanup in the file at the path ``text``."""
    Path(text).write_text("begun")
    try:
        time.sleep(TIMEOUT_S)
    finally:
        Path(text).write_text("cleaned up")
    return text


def pid_or_crash(text: str) -> str:
    """Return the pid of this process, or crash if ``text`` is "crash"."""
    return crash(text) if text == "crash" else str(os.getpid())


async def run_task(work: Callable[[str], str], task: str, limit_s: float) -> str:
    async with LocalProcesses(work) as processes:
        return await processes.run_task(task, limit_s)


async def test_result_is_returned() -> None:
    assert (await run_task(shout, "hello", TIMEOUT_S)).startswith("HELLO xxx")


async def test_killed_process_is_reported_and_replaced() -> None:
    async with LocalProcesses(pid_or_crash) as processes:
        first = await processes.run_task("one", TIMEOUT_S)
        assert await processes.run_task("two", TIMEOUT_S) == first
        with pytest.raises(TaskLostError, match="without a result"):
            await processes.run_task("crash", TIMEOUT_S)
        assert await processes.run_task("three", TIMEOUT_S) != first


async def test_concurrent_tasks_run_in_separate_processes() -> None:
    async with LocalProcesses(pid_or_crash) as processes:
        pids = await asyncio.gather(*(processes.run_task("one", TIMEOUT_S) for _ in range(3)))
    assert len(set(pids)) == 3
    for pid in pids:
        with pytest.raises(ProcessLookupError):
            os.kill(int(pid), 0)


async def test_timed_out_task_can_clean_up(tmp_path: Path) -> None:
    with pytest.raises(TimeoutError):
        await run_task(hang, str(tmp_path / "state"), 3)
    assert (tmp_path / "state").read_text() == "cleaned up"


async def test_cancelled_task_can_clean_up(tmp_path: Path) -> None:
    task = asyncio.create_task(run_task(hang, str(tmp_path / "state"), TIMEOUT_S))
    while not task.done() and not (tmp_path / "state").exists():
        await asyncio.sleep(0.05)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (tmp_path / "state").read_text() == "cleaned up"


def test_task_stops_if_parent_is_killed(tmp_path: Path) -> None:
    state = tmp_path / "state"
    text = f"import asyncio, {__name__} as test; asyncio.run(test.run_task(test.hang, {str(state)!r}, 60))"
    with started([sys.executable, "-c", text]) as parent:
        wait_until(lambda: state.exists() and state.read_text() == "begun")
        parent.kill()
    wait_until(lambda: state.read_text() == "cleaned up")
