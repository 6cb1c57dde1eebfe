"""Lab fixtures. The lab starts once, is reset before each test, and is never skipped."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from harness.commands import LabError
from harness.lab.lab import DEFAULT, Lab
from harness.laptop import Laptop
from harness.snapshots import make_snapshot
from tests.e2e.lab import truth
from tests.e2e.lab.scene import KNOWN, Scene
from tests.e2e.lab.truth import Backup, back_up

SNAPSHOTS = DEFAULT.folder / "snapshots"
"""Snapshots that all labs share. They are kept between runs, because large ones are slow to create."""
KEYS, VALUE_BYTES = 5000, 3000  # 20 MB

Change = Callable[[Any], object]


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Run the systemd tests last: they convert the lab, and any test after them waits a minute for its rebuild."""
    items.sort(key=lambda item: item.path == Path(__file__).with_name("test_systemd.py"))


def small_snapshot() -> Path:
    return make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=VALUE_BYTES)


@pytest.fixture(scope="session")
def lab() -> Iterator[Lab]:
    """The lab selected by LAB and LAB_SUBNET. A lab that was already running is left running, with its initial data."""
    lab = Lab.from_environment()
    was_up = lab.is_healthy()
    try:
        lab.up()
    except LabError as error:
        pytest.fail(f"the lab cannot run here: {error}", pytrace=False)
    yield lab
    if was_up:
        lab.up()
        lab.seed(lab.first_snapshot())
    else:
        lab.down()


@pytest.fixture(scope="session")
def backup(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Backup:
    """A backup of the small data set, which most tests start from."""
    lab.seed(small_snapshot())
    return back_up(lab, tmp_path_factory.mktemp("backup") / "backup.db")


def rebuild_lab(lab: Lab) -> None:
    """Rebuild the lab with the small data set, after a module has converted it to another distribution."""
    lab.down()
    lab.up()
    lab.seed(small_snapshot())


@pytest.fixture
def fresh(lab: Lab, backup: Backup) -> Lab:
    """The lab, reset to the small data set."""
    lab.reset()
    return lab


@pytest.fixture
def laptop(lab: Lab, tmp_path: Path) -> Laptop:
    return Laptop(tmp_path / "laptop", lab.folder / "sudo-password")


@pytest.fixture
def other_laptop(lab: Lab, tmp_path: Path) -> Laptop:
    """A second laptop that has only the inventory: no journal, no plan."""
    return Laptop(tmp_path / "other-laptop", lab.folder / "sudo-password")


@pytest.fixture
def inventory(lab: Lab, tmp_path: Path) -> Callable[[Change], Path]:
    """A factory for modified copies of the lab's inventory."""

    def make(change: Change) -> Path:
        document = yaml.safe_load(lab.inventory.read_text())
        defaults = document["defaults"]
        defaults["key"] = str(lab.folder / "id_ed25519")
        defaults["known_hosts"] = [str(lab.folder / "known_hosts")]
        change(document)
        path = tmp_path / f"inventory-{len(list(tmp_path.glob('inventory-*')))}.yml"
        path.write_text(yaml.safe_dump(document, sort_keys=False))
        return path

    return make


@pytest.fixture
def quick(inventory: Callable[[Change], Path]) -> Path:
    """An inventory without worker restarts, because they are slow."""
    return inventory(lambda document: document.update(policies={"volumes": "none", "workers": {"restart": "none"}}))


@pytest.fixture
def scene(fresh: Lab, laptop: Laptop, other_laptop: Laptop, backup: Backup, quick: Path) -> Scene:
    """A cluster with writes after its backup."""
    scene = Scene(fresh, laptop, other_laptop, backup, quick, truth.value_digests(fresh, KNOWN))
    scene.write_after_backup()
    return scene


@pytest.fixture
def pausing(inventory: Callable[[Change], Path]) -> Path:
    """An inventory that makes a run pause for the persistent volumes."""
    return inventory(lambda document: document.update(policies={"volumes": "pause", "workers": {"restart": "none"}}))


@pytest.fixture
def without_bump(inventory: Callable[[Change], Path]) -> Path:
    """An inventory for manual restores. A bump would compact the revision at which tests compare the HashKV."""
    policies = {"volumes": "none", "workers": {"restart": "none"}, "bump_revision": "off"}
    return inventory(lambda document: document.update(policies=policies))


@pytest.fixture
def thorough(inventory: Callable[[Change], Path]) -> Path:
    """An inventory that gives every phase some work."""
    workers = {"batch": 2, "restart": "services"}
    return inventory(lambda document: document.update(policies={"volumes": "pause", "workers": workers}))
