"""The clock of the machine that runs this program."""

import asyncio
import time
from datetime import UTC, datetime


class SystemClock:
    """The real clock, which implements ``ports.Clock``."""

    def __init__(self) -> None:
        self._offset_s = time.time() - time.monotonic()  # grows when the laptop sleeps, and never shrinks

    def now_utc(self) -> str:
        """Return the current UTC time in ISO 8601, for example `2025-01-31T12:00:00Z`."""
        return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    def time(self) -> float:
        return time.time()

    def steady_time(self) -> float:
        wall_s = time.time()
        monotonic_s = time.monotonic()
        self._offset_s = max(self._offset_s, wall_s - monotonic_s)
        return monotonic_s + self._offset_s

    def monotonic(self) -> float:
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)
