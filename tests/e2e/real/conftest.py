"""Fixtures for the real cluster, which starts once and is never skipped."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from harness.commands import LabError
from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from harness.real.scene import Scene


@pytest.fixture(scope="session")
def real() -> Iterator[RealCluster]:
    """The cluster selected by LAYOUT, KUBERNETES, ETCD, REAL and REAL_SUBNET. If it was already up, it stays up."""
    try:
        real = RealCluster.from_environment()
        was_up = real.is_up()
        real.up()
    except LabError as error:
        pytest.fail(f"the real lab cannot run here: {error}", pytrace=False)
    yield real
    if not was_up:
        real.down()


@pytest.fixture
def laptop(real: RealCluster, tmp_path: Path) -> Laptop:
    return Laptop(tmp_path / "laptop", None)


@pytest.fixture(scope="session")
def shared_scene(real: RealCluster) -> Scene:
    """The scene that all tests share, so that its backup is taken only once."""
    return Scene(real)


@pytest.fixture
def scene(shared_scene: Scene, laptop: Laptop, tmp_path_factory: pytest.TempPathFactory) -> Scene:
    """A cluster that has changed since its backup."""
    shared_scene.prepare(laptop, tmp_path_factory.mktemp("backup"))
    return shared_scene
