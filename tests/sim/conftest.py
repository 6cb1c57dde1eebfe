"""Sample the fault injection points, and count the caught mutations in the test summary."""

from collections.abc import Callable, Sequence
from typing import Any

import pytest

Sampler = Callable[..., Sequence[Any]]

THINNING = 15
"""Keeps the simulator within `make test`'s time."""


@pytest.fixture
def sample(request: pytest.FixtureRequest) -> Sampler:
    """Return a function that samples a scenario's injection points, or keeps them all with `--all-points`.

    The sample starts at ``first``, so that each kind of fault is tested at different points.
    """
    if request.config.getoption("--all-points"):
        return lambda points, *_, **__: points

    def thin[Point](points: Sequence[Point], every: int, first: int, thinning: int = THINNING) -> Sequence[Point]:
        step = max(1, min(thinning * every, len(points)))
        return points[first % step :: step]

    return thin


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the number of mutations, and how many of them the simulator caught."""
    reports = [report for name in ("passed", "failed") for report in terminalreporter.stats.get(name, [])]
    mutations = [report for report in reports if "test_mutation_is_caught" in report.nodeid]
    if mutations:
        terminalreporter.write_line(f"{len(mutations)} mutations, {sum(report.passed for report in mutations)} caught")
