"""The clock of the machine that runs this program."""

from __future__ import annotations

import asyncio
import math
import time
from datetime import UTC, datetime


class SystemClock:
    """The real clock, which implements ``ports.Clock``."""

    _offset_s = -math.inf
    """The furthest that the wall clock has been ahead of the monotonic clock, in this process."""

    def now_utc(self) -> str:
        """Return the current UTC time in ISO 8601, for example `2025-01-31T12:00:00Z`."""
        return datetime.fromtimestamp(self.time(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    def time(self) -> float:
        """Follow the wall clock forward, as after a sleep. If NTP sets it back, continue as if it had not."""
        wall_s = time.time()
        monotonic_s = time.monotonic()
        SystemClock._offset_s = max(SystemClock._offset_s, wall_s - monotonic_s)
        return monotonic_s + SystemClock._offset_s

    def monotonic(self) -> float:
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
