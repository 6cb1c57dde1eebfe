"""The files that each release has written: see `tests/e2e/lab/releases.py`."""

import gzip
from pathlib import Path

import pytest

FOLDER = Path(__file__).parents[1] / "releases"
RELEASES = sorted(path.parent.name for path in FOLDER.glob("*/inventory.yml"))
ARCHIVED_KEY, ARCHIVED_VALUE = "/registry/archived", "only in the WAL archive"
"""The first write after the scheduled backup."""
_VERSION_BY_COMMIT = {"e244001": "0.0", "a8fcae3c": "0.1", "6645bc97": "0.9.1", "9131d98a": "0.9.2"}
"""Where the builds without a version of their own sort: the two of 0.1.0, and those that wrote plans 12 and 13."""


def age_order(release):
    """Sort from old to new."""
    version = _VERSION_BY_COMMIT.get(release, release)
    return [int(number) for number in version.split(".")]


def releases_to_replay(name):
    """Return a test parameter for each release that has this file. All but the oldest and the newest are `full`."""
    oldest, *between, newest = sorted((path.parent.name for path in FOLDER.glob(f"*/{name}.gz")), key=age_order)
    return [oldest, *(pytest.param(release, marks=pytest.mark.full) for release in between), newest]


def written_by(release, name):
    path = FOLDER / release / name
    return path.read_bytes() if path.exists() else gzip.decompress(path.with_name(f"{name}.gz").read_bytes())
