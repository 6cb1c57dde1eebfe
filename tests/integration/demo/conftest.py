import fcntl
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Put the tests that run alone last, so that no worker waits for them while others could run side by side."""
    items.sort(key=runs_alone)


def runs_alone(test: pytest.Item) -> bool:
    return "without_namespaces" in test.name


@pytest.fixture(autouse=True)
def shared_bytecode(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep each demo from compiling every module again, into its own directory."""
    monkeypatch.setenv("PYTHONPYCACHEPREFIX", "")


@pytest.fixture
def directory(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """The demo's directory.

    A test with `without_namespaces` in its name runs alone. Its hosts have fixed loopback addresses, and would take the
    processes of another demo for their own.
    """
    with Path(tempfile.gettempdir(), f"orchestrator-demo-tests-{os.getuid()}").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if runs_alone(request.node) else fcntl.LOCK_SH)
        yield tmp_path / "demo"
