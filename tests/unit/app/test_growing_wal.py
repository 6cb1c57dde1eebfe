"""A segment that etcd writes to while it is read can have a hole. Only a fault that stays is damage."""

import gzip
from types import SimpleNamespace

import pytest

from harness import wal
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.salvage.surviving_data import read_wal_end
from orchestrator.core.model.outcome import Output
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace, WalSource, list_segments
from tests.support.builders import masters


def segment(last_index, overtaken_after=0):
    """Return a segment in which the reader may have missed the write after an entry."""

    def up_to(index):
        entries = wal.numbered([wal.put(b"key", b"v" * 9000)] * (index - 9), wal.BASE_INDEX)
        return wal.encode_segments(wal.committed(entries))[0]

    content = bytearray(up_to(last_index) + bytes(4096))
    if overtaken_after:
        start = len(up_to(overtaken_after))
        content[start : start + 6000] = bytes(6000)
    return bytes(content)


def master_that_prints(*outputs):
    remaining = iter(outputs)

    async def query(*_):
        stdout = next(remaining)
        return Output(0, stdout) if stdout else Output(2, stderr=b"file size changed while zipping")

    return SimpleNamespace(query=query, sudo_checked={"m1", "master-1"})


@pytest.mark.parametrize(
    ("reads", "index", "is_damaged"),
    [
        ([segment(15)], 15, False),
        ([segment(15, 12), segment(16)], 16, False),
        ([segment(15, 12), segment(19, 16)], 16, False),
        ([b"", segment(15)], 15, False),
        ([segment(15, 12), segment(19, 12)], 12, True),
    ],
    ids=["at rest", "overtaken once", "overtaken twice", "closed meanwhile", "damaged"],
)
async def test_replay_reads_an_open_segment_again(reads, index, is_damaged):
    source = WalSource("m1", "/wal", WalPlace.LIVE, list_segments([wal.segment_name()]))
    cluster = master_that_prints(*(content and gzip.compress(content) for content in reads))
    replay = Replay(wal.base_snapshot(), wal.MemoryScratch())
    sequence = await WalAccess([source], QuietReporter(), cluster).read(replay)
    assert (replay.index, "damaged" in sequence.stop_reason, bool(sequence.stop_reason)) == (index, *[is_damaged] * 2)


@pytest.mark.parametrize(
    ("holes", "result"), [([12, 0], "index=19"), ([12, 12], "is damaged"), ([12, 14, 16], "still writing to it")]
)
async def test_salvage_reads_an_open_segment_again(holes, result):
    cluster = master_that_prints(*(f"{wal.segment_name()}\n".encode() + segment(19, hole) for hole in holes))
    assert result in str(await read_wal_end(cluster, masters(1)["master-1"]))
