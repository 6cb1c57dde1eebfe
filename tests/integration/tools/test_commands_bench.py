"""Test that the generated inputs of `make bench-commands` are what the benchmark claims."""

from pathlib import Path

from harness.wal import START_S, MemoryScratch, read_copies, sample_object
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.replay.replay import Replay
from tools.bench.commands_workload import TEAM, Recording, generate


def test_every_generated_write_succeeds(tmp_path: Path) -> None:
    path = f"configmaps/{TEAM}/settings"
    key = f"/registry/{path}".encode()
    day = [(key, sample_object(path, b"changed")), (key, None), (key, sample_object(path, b"again"))]
    recording = Recording({}, {key: sample_object(path)}, day, START_S)

    files = generate(tmp_path / "files", recording, teams=3)

    replay = Replay(open_snapshot(files.snapshot), MemoryScratch())
    sequence, _ = read_copies(replay, {"wal": {segment.name: segment.read_bytes() for segment in files.wal.iterdir()}})
    assert not sequence.stop_reason
    assert files.keys == 3
    assert replay.machine.revision == files.revision
    assert replay.clock.time_at(files.deletion_revision) is not None
