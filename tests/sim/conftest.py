"""The choice of points at which a fault is simulated, and a summary that counts the mistakes."""

from collections.abc import Callable, Sequence

import pytest

Some = Callable[..., Sequence[int]]

THINNING = 6
"""Keeps the simulator within `make test`'s time."""


@pytest.fixture
def some(request: pytest.FixtureRequest) -> Some:
    """Choose a sample of a story's points; all of them with `--all-points`.

    The sample begins at ``first``, so that each fate is tested at other points.
    """
    if request.config.getoption("--all-points"):
        return lambda points, *_, **__: points

    def sample(points: Sequence[int], every: int, first: int, thinning: int = THINNING) -> Sequence[int]:
        step = max(1, min(thinning * every, len(points)))
        return points[first % step :: step]

    return sample


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the number of deliberate mistakes, and how many of them the simulation caught."""
    ended = [report for name in ("passed", "failed") for report in terminalreporter.stats.get(name, [])]
    made = [report for report in ended if "test_a_mistake_is_caught" in report.nodeid]
    if made:
        terminalreporter.write_line(f"{len(made)} mistakes, {sum(report.passed for report in made)} caught")
