"""A restore with the old cluster token repeats the ids, and its short WAL soon reaches the snapshot's index."""

import pytest

from harness import wal
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace


@pytest.mark.parametrize("last_request", [b"", wal.put(b"/last", b"write")], ids=["other writes", "same write"])
def test_kept_wal_is_used_instead_of_that_of_the_restored_cluster(last_request: bytes) -> None:
    def segment(before: bytes, after: bytes) -> dict[str, bytes]:
        entries = wal.numbered([before, last_request, after], wal.BASE_INDEX - 1)
        return {wal.segment_name(): wal.encode_segments(wal.committed(entries))[0]}

    copies = {
        "live": segment(wal.kubernetes_write(b"/lease", wal.stored_lease(b"a", 0), 4), wal.put(b"/restored", b"1")),
        "kept": segment(wal.put(b"/last", b"write"), wal.put(b"/wanted", b"1")),
    }
    replay = Replay(wal.base_snapshot([(b"/lease", b"old"), (b"/last", b"write")]), wal.MemoryScratch())
    sequence, _ = wal.read_copies(replay, copies, {"kept": WalPlace.KEPT})
    assert ([source.directory for source in sequence.used], sequence.stop_reason) == (["kept"], "")
    assert replay.machine.get(b"/wanted").version == 1
