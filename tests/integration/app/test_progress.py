"""Reading a whole snapshot reports progress."""

from pathlib import Path

from harness.snapshots import make_snapshot
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.objects.reading import open_object_store


class ProgressRecorder(QuietReporter):
    def __init__(self) -> None:
        self.fractions: list[float] = []

    def transfer_progress(self, host: str, done_bytes: int, total_bytes: int) -> None:
        self.fractions.append(done_bytes / total_bytes)


def test_indexing_objects_reports_progress(tmp_path: Path) -> None:
    progress = ProgressRecorder()
    open_object_store(make_snapshot(tmp_path, keys=2000, value_bytes=1024), progress)
    assert progress.fractions == sorted(set(progress.fractions))
    assert 0 < progress.fractions[-2] < progress.fractions[-1] == 1
