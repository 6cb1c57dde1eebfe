"""The files that each release has written: see `tests/e2e/lab/releases.py`."""

import gzip
from pathlib import Path

FOLDER = Path(__file__).parents[1] / "releases"
RELEASES = sorted(path.parent.name for path in FOLDER.glob("*/inventory.yml"))
ARCHIVED_KEY, ARCHIVED_VALUE = "/registry/archived", "only in the WAL archive"
"""The first write after the scheduled backup."""


def written_by(release, name):
    path = FOLDER / release / name
    return path.read_bytes() if path.exists() else gzip.decompress(path.with_name(f"{name}.gz").read_bytes())
