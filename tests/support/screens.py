"""In-memory consoles, a manually advanced clock, and comparison with the files in `golden/`."""

import io
import os
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from rich.console import Console

from orchestrator.adapters.screen.reporters import make_console

GOLDEN = Path(__file__).parents[1] / "unit/core/report/golden"
Printed = Callable[..., str]


@pytest.fixture
def printed(monkeypatch: pytest.MonkeyPatch) -> Printed:
    """Return a helper that calls a `print_...` function with a console of ``width`` columns and returns the text."""
    for name in ("NO_COLOR", "FORCE_COLOR", "COLUMNS", "TTY_COMPATIBLE", "TTY_INTERACTIVE"):
        monkeypatch.delenv(name, raising=False)

    def call(function: Callable[..., None], *args: object, width: int = 80, **options: object) -> str:
        stream = io.StringIO()
        console = make_console(stream)
        console.width = width
        function(console, *args, **options)
        return stream.getvalue()

    return call


def text_of(console: Console) -> str:
    """Return the output of an in-memory console, without trailing spaces."""
    assert isinstance(console.file, io.StringIO)
    return "".join(f"{line.rstrip()}\n" for line in console.file.getvalue().splitlines())


def assert_golden(name: str, text: str) -> None:
    """Compare text with a golden file. `UPDATE_GOLDEN=1 pytest tests/unit/core/report` rewrites it; review the diff."""
    path = GOLDEN / name
    if os.environ.get("UPDATE_GOLDEN"):
        path.write_text(text, encoding="utf-8")
    assert text == path.read_text(encoding="utf-8")


@dataclass
class ManualClock:
    """A ``ports.Clock`` that advances only when the test sets it or sleeps."""

    now_s: float = 1000.0

    def now_utc(self) -> str:
        start = datetime(2026, 11, 22, 3, 10, 0, tzinfo=UTC)
        return (start + timedelta(seconds=self.now_s - 1000)).strftime("%Y-%m-%dT%H:%M:%SZ")

    def time(self) -> float:
        return self.now_s

    def steady_time(self) -> float:
        return self.time()

    def monotonic(self) -> float:
        return self.now_s

    async def sleep(self, seconds: float) -> None:
        self.now_s += seconds


@pytest.fixture
def clock() -> ManualClock:
    return ManualClock()
