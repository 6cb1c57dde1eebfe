"""Whatever reads a whole snapshot shows how far it has come."""

from __future__ import annotations

from pathlib import Path

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.objects import open_store
from tests.support.snapshots import make_snapshot


class Shares(QuietReporter):
    def __init__(self) -> None:
        self.done: list[float] = []

    def moved(self, host: str, done_bytes: int, total_bytes: int) -> None:
        self.done.append(done_bytes / total_bytes)


def test_finding_objects_shows_progress(tmp_path: Path) -> None:
    shares = Shares()
    open_store(make_snapshot(tmp_path, keys=2000, value_bytes=1024), shares)
    assert shares.done == sorted(set(shares.done))
    assert 0 < shares.done[-2] < shares.done[-1] == 1
