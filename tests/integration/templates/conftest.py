"""Fixtures for the host script tests, which run once per shell."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import snapshots
from tests.integration.templates.host import SHELLS, FakeHost
from tests.integration.templates.pods import Pods, simulate_pods


@pytest.fixture(params=sorted(SHELLS))
def host(request: pytest.FixtureRequest, tmp_path: Path) -> FakeHost:
    """A new host that has this run's directory."""
    return FakeHost(tmp_path, SHELLS[request.param]).prepare()


@pytest.fixture
def pods(host: FakeHost, monkeypatch: pytest.MonkeyPatch) -> Iterator[Pods]:
    yield from simulate_pods(host, monkeypatch)


@pytest.fixture(scope="session")
def snapshot(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A real snapshot with overwritten and deleted keys."""
    directory = tmp_path_factory.mktemp("snapshot")
    (member,) = snapshots.members("maker")
    with snapshots.running(member, directory / "data"):
        for number in range(30):
            snapshots.put(member, f"/registry/pods/web/{number % 20}", b"x" * 100)
        snapshots.delete(member, "/registry/pods/web/3")
        return snapshots.save(member, directory / "snapshot.db")
