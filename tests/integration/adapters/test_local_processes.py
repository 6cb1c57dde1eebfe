"""Tasks in other processes: answers, ends and interruptions, with real processes."""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from orchestrator.adapters.local_processes import LocalProcesses
from orchestrator.ports import LostWorkError
from tests.support.watching import WITHIN_S, started, wait_until


def shout(text: str) -> str:
    return f"{text.upper()} {'x' * 200_000}"  # more than a pipe holds


def crash(text: str) -> str:
    os.kill(os.getpid(), signal.SIGKILL)
    return text


def hang(text: str) -> str:
    """Say when it has begun, and what it does when it is interrupted."""
    Path(text).write_text("begun")
    try:
        time.sleep(WITHIN_S)
    finally:
        Path(text).write_text("cleaned up")
    return text


def number(text: str) -> str:
    """The number of this process, or its end."""
    return crash(text) if text == "crash" else str(os.getpid())


async def do_one(work: Callable[[str], str], task: str, limit_s: float) -> str:
    async with LocalProcesses(work) as processes:
        return await processes.do(task, limit_s)


async def test_answer_comes_back() -> None:
    assert (await do_one(shout, "hello", WITHIN_S)).startswith("HELLO xxx")


async def test_killed_process_is_told_and_replaced() -> None:
    async with LocalProcesses(number) as processes:
        first = await processes.do("one", WITHIN_S)
        assert await processes.do("two", WITHIN_S) == first
        with pytest.raises(LostWorkError, match="without an answer"):
            await processes.do("crash", WITHIN_S)
        assert await processes.do("three", WITHIN_S) != first


async def test_tasks_at_the_same_time_have_processes_of_their_own() -> None:
    async with LocalProcesses(number) as processes:
        found = await asyncio.gather(*(processes.do("one", WITHIN_S) for _ in range(3)))
    assert len(set(found)) == 3
    for process in found:
        with pytest.raises(ProcessLookupError):
            os.kill(int(process), 0)


async def test_after_the_limit_it_may_clean_up(tmp_path: Path) -> None:
    with pytest.raises(TimeoutError):
        await do_one(hang, str(tmp_path / "state"), 3)
    assert (tmp_path / "state").read_text() == "cleaned up"


async def test_cancelled_work_may_clean_up(tmp_path: Path) -> None:
    task = asyncio.create_task(do_one(hang, str(tmp_path / "state"), WITHIN_S))
    while not (tmp_path / "state").exists():
        await asyncio.sleep(0.05)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (tmp_path / "state").read_text() == "cleaned up"


def test_work_ends_if_its_parent_is_killed(tmp_path: Path) -> None:
    state = tmp_path / "state"
    text = f"import asyncio, {__name__} as it; asyncio.run(it.do_one(it.hang, {str(state)!r}, 60))"
    with started([sys.executable, "-c", text]) as parent:
        wait_until(lambda: state.exists() and state.read_text() == "begun")
        parent.kill()
    wait_until(lambda: state.read_text() == "cleaned up")
