"""The laptop's memory use does not grow with the snapshot, because the file is memory-mapped and streamed."""

from __future__ import annotations

import pytest

from tests.support.snapshots import make_snapshot
from tools.bench.cluster import SNAPSHOTS
from tools.bench.memory import measure, spread, three_hosts

pytestmark = pytest.mark.soak

MAX_BYTES, MAX_SPREAD = 150_000_000, 1.10
KEYS = 105_000  # with 3000-byte values this is the lab tests' snapshot, so it is created only once


def test_memory_does_not_grow_with_snapshot() -> None:
    peaks = []
    for value_bytes in (130, 3000):
        snapshot = make_snapshot(SNAPSHOTS, keys=KEYS, value_bytes=value_bytes)
        with three_hosts() as inventory:
            peaks.append(measure(inventory, snapshot))
    small, large = peaks
    assert large.snapshot_bytes > 15 * small.snapshot_bytes
    assert large.anonymous_bytes < MAX_BYTES
    assert spread(peaks) < MAX_SPREAD
