"""Limits how many logins run at once. Masters go first, and a dead host soon gives its place to the next."""

import asyncio
import contextlib
from collections import deque
from collections.abc import AsyncIterator, Callable

from orchestrator.adapters.uplink import Priority, UplinkGate
from orchestrator.core.timeouts import CONNECT_S

MAX_CONCURRENT_LOGINS = 16
"""The number of login slots.

An SSH key on a hardware token signs about three logins a second. With many more slots, logins would reach their
timeout while they wait for the token.
"""
MAX_PROXIED_LOGINS = 8
"""The same for logins through a ProxyCommand, each of which may log in to the same bastion. sshd begins to drop logins
when ten are under way (sshd_config(5), MaxStartups)."""

MAX_LOGIN_SLOT_S = CONNECT_S / 2
"""How long one login may occupy a login slot.

A slower login continues without a slot, because it is only waiting for the host and uses neither the CPU nor the token.
"""
FIRST_GREETING_S = 1.0
"""How long a login keeps its slot without sshd's greeting, until other logins have shown how long a greeting takes."""

_FLIGHT_BYTES = 2000
"""About how much a login sends before it waits for an answer. It sends about three times as much in all."""
_TICK_S = 0.1


class LoginSlots:
    """The slots for one kind of login. A silent login continues without a slot after twice the usual greeting time."""

    def __init__(self, count: int, first_greeting_s: float) -> None:
        self._slots = asyncio.Semaphore(count)
        self._worker_slots = asyncio.Semaphore(count)  # workers queue here, so that a master finds no queue
        self._first_greeting_s = first_greeting_s
        self._greetings_s: deque[float] = deque(maxlen=count)

    @contextlib.asynccontextmanager
    async def turn(
        self, uplink: UplinkGate, host: str, priority: Priority, has_greeted: Callable[[], bool]
    ) -> AsyncIterator[None]:
        """Wait for a slot and for room on the link, and hold both while the body logs in."""
        with contextlib.ExitStack() as held:
            with uplink.waiting(host):
                if priority is Priority.WORKER:
                    await self._worker_slots.acquire()
                    held.callback(self._worker_slots.release)
                await self._slots.acquire()
                held.callback(self._slots.release)
            ticket = await uplink.admit(host, _FLIGHT_BYTES, priority)
            held.callback(uplink.forget, ticket)
            watch = asyncio.create_task(self._release_when_slow(held.close, has_greeted))
            try:
                yield
                uplink.confirm(ticket)
            finally:
                watch.cancel()

    async def _release_when_slow(self, release: Callable[[], None], has_greeted: Callable[[], bool]) -> None:
        """Count ticks instead of reading a clock: while the laptop is too busy to listen, the host is not to blame."""
        waited_s = 0.0
        while waited_s < self._greeting_limit_s():
            waited_s += _TICK_S
            try:
                await asyncio.sleep(_TICK_S)
            finally:  # a quick login ends within the tick
                is_alive = has_greeted()
                if is_alive:
                    self._greetings_s.append(waited_s)
            if is_alive:
                await asyncio.sleep(MAX_LOGIN_SLOT_S - waited_s)
                break
        release()

    def _greeting_limit_s(self) -> float:
        limit_s = 2 * max(self._greetings_s) if self._greetings_s else self._first_greeting_s
        return min(limit_s, MAX_LOGIN_SLOT_S)
