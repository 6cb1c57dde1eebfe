"""For the unit tests. Hypothesis judges what a test finds, not how long a busy machine takes to find it."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from unittest import mock
from zlib import crc32

import pytest
from hypothesis import HealthCheck, settings

from tests.integration.templates.host import SHELLS
from tests.support.screens import clock, printed  # noqa: F401 - fixtures

# The same examples every time: `make fuzz` looks for new ones.
settings.register_profile("patient", deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("patient")


@pytest.fixture(autouse=True)
def environment() -> Iterator[None]:
    """A command that runs in the test's own process may set variables: the next test must not see them."""
    with mock.patch.dict(os.environ):
        yield


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect what `--quick` leaves out, and all shells but one for each test of a script."""
    chosen = [item for item in items if not (config.getoption("--quick") and item.get_closest_marker("slow"))]
    if not config.getoption("--every-shell"):
        chosen = list(by_one_shell(chosen))
    config.hook.pytest_deselected(items=[item for item in items if item not in set(chosen)])
    items[:] = chosen


def by_one_shell(items: Iterable[pytest.Item]) -> Iterator[pytest.Item]:
    """Leave out all shells but one for each test that is not marked `every_shell`. The test's name decides which, so
    that each shell runs its share, and always the same tests."""
    shells: dict[str, list[str]] = {}
    for item in (items := list(items)):
        if shell := shell_of(item):
            shells.setdefault(item.nodeid.replace(shell, ""), []).append(shell)
    for item in items:
        shell = shell_of(item)
        name = item.nodeid.replace(shell, "")
        if not shell or shell == shells[name][crc32(name.encode()) % len(shells[name])]:
            yield item


def shell_of(item: pytest.Item) -> str:
    """The shell by which this item runs a script; empty if it runs none, or is to run by all."""
    callspec = getattr(item, "callspec", None)
    shell = callspec.params.get("host") if callspec else None
    return shell if shell in SHELLS and not item.get_closest_marker("every_shell") else ""
