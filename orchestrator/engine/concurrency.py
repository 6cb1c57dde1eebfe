"""Run work on several hosts concurrently, optionally with staggered starts."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from typing import Any, TypeVar

from orchestrator.ports import Clock

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


async def gather_staggered(
    items: Iterable[_Item], run: Callable[[_Item], Awaitable[_Result]], clock: Clock, stagger_s: float = 0.0
) -> list[_Result]:
    """Call ``run`` for all items concurrently, and return the results in the order of the items.

    With ``stagger_s``, each call starts when the previous one has finished or that many seconds have passed, whichever
    comes first. If the previous call fails during that wait, no more calls start. The first exception is propagated.
    """
    running: list[asyncio.Future[_Result]] = []
    for item in items:
        running.append(asyncio.ensure_future(run(item)))
        if stagger_s:
            pause = asyncio.ensure_future(clock.sleep(stagger_s))
            awaited: set[asyncio.Future[Any]] = {running[-1], pause}
            await asyncio.wait(awaited, return_when=asyncio.FIRST_COMPLETED)
            pause.cancel()
            if running[-1].done() and running[-1].exception():
                break
    return await asyncio.gather(*running)
