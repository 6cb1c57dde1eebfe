"""Shells that wait on a host. That real ones do so is shown by the contract tests of Remote."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import Any

from orchestrator.adapters.ssh.connection import SshError
from orchestrator.adapters.ssh.ready_shells import ReadyShells
from orchestrator.core.model.outcome import Failure


@dataclass(eq=False)
class Started:
    """What `ReadyShells` needs of a process."""

    closed: bool = False

    def is_closing(self) -> bool:
        return self.closed

    def close(self) -> None:
        self.closed = True


@dataclass
class Host:
    """Starts shells, and counts them."""

    started: list[Started] = field(default_factory=list)
    silent: bool = False

    async def start(self) -> Any:
        if self.silent:
            raise SshError(Failure.UNREACHABLE, "no answer")
        self.started.append(Started())
        return self.started[-1]


async def test_a_taken_shell_was_started_before_and_is_replaced() -> None:
    host = Host()
    shells = ReadyShells(host.start)
    assert await shells.take() is None, "none is kept yet"
    shells.keep(2)
    await asyncio.sleep(0)
    waiting: list[object] = list(host.started)
    assert [await shells.take(), await shells.take()] == waiting
    await asyncio.sleep(0)
    assert len(host.started) == 4


async def test_shells_of_a_broken_connection_are_passed_over() -> None:
    host = Host()
    shells = ReadyShells(host.start)
    shells.keep(2)
    await asyncio.sleep(0)
    host.started[0].close()
    taken: object = await shells.take()
    assert taken is host.started[1]


async def test_a_host_that_starts_none_gives_none() -> None:
    shells = ReadyShells(Host(silent=True).start)
    shells.keep(2)
    assert await shells.take() is None


async def test_dropped_shells_are_closed() -> None:
    host = Host()
    shells = ReadyShells(host.start)
    shells.keep(2)
    await asyncio.sleep(0)
    shells.drop()
    await asyncio.sleep(0)
    assert [shell.closed for shell in host.started] == [True, True]
    assert await shells.take() is None
