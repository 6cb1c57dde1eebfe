"""A plain screen that writes into memory."""

import io
from typing import Any

import pytest

from orchestrator.adapters.screen.plain import PlainReporter
from tests.support.screens import ManualClock


class Screen:
    """A plain reporter whose output a test can read."""

    def __init__(self, clock: ManualClock, **options: Any) -> None:
        self.stream = io.StringIO()
        self.clock = clock
        self.reporter = PlainReporter(self.stream, clock, **options)

    def lines(self) -> list[str]:
        """Return the lines printed since the last call."""
        text = self.stream.getvalue()
        self.stream.seek(0)
        self.stream.truncate()
        return text.splitlines()

    def tick(self, seconds: float) -> list[str]:
        """Advance the clock, second by second."""
        for _ in range(round(seconds)):
            self.clock.now_s += 1
            self.reporter.print_heartbeat_if_due()
        return self.lines()


@pytest.fixture
def screen(clock: ManualClock) -> Screen:
    return Screen(clock, verbose=1)
