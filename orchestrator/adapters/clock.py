"""The clock of the machine that runs this program."""

from __future__ import annotations

import asyncio
import time
from datetime import UTC, datetime


class SystemClock:
    """The real clock, which implements ``ports.Clock``."""

    def now_utc(self) -> str:
        """Return the current UTC time in ISO 8601, for example `2025-01-31T12:00:00Z`."""
        return datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")

    def time(self) -> float:
        """Return the current Unix time in seconds."""
        return time.time()

    def monotonic(self) -> float:
        """Return the seconds since an arbitrary starting point, on a clock that never jumps."""
        return time.monotonic()

    async def sleep(self, seconds: float) -> None:
        """Sleep, letting other tasks run."""
        await asyncio.sleep(seconds)
