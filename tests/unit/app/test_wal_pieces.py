"""A replay from a copy of the archive whose last segment is in pieces, with generated faults."""

import asyncio
import gzip
import os
import random
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from harness.wal import (
    START_S,
    MemoryScratch,
    base_snapshot,
    commit_record,
    committed,
    encode_segments,
    entry_record,
    numbered,
    put,
    segment_name,
    wal_files,
)
from orchestrator.adapters.replay.segments import find_local_sources
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.app.replay.wal import WalAccess
from orchestrator.core.replay.replay import Replay
from orchestrator.etcd.wal_reader import RaftEntry

BLOCK = 512
ONLY_VOTER = [(b"1", b'{"peerURLs":["http://m1"]}')]


def entries(first, last, term=2, rng=None):
    """Return entries that each write a key. The base has the one at index 10."""
    requests = []
    for index in range(first, last + 1):
        value = b"value"
        if rng and index != 10:
            value = rng.choice([rng.randbytes(300), rng.randbytes(700), bytes(3 * BLOCK)])
        requests.append(put(b"key %d" % index, value))
    return numbered(requests, first, term)


@dataclass
class Archiver:
    """A stand-in for `templates/units/pieces.sh`, with smaller blocks."""

    copy: Path
    member: int = 1
    segment: str = segment_name()
    counter: int = 0
    offset: int = 0

    @property
    def series(self):
        return f"000001-20300131t00000{self.member}z-{0:016x}"

    def store(self, content, at_s=0):
        content += bytes(-len(content) % BLOCK)
        stored = gzip.compress(content[self.offset :], 1)
        moment = time.strftime("%Y%m%dt%H%M%Sz", time.gmtime(START_S + at_s))
        directory = self.copy / "wal/pieces" / self.series / self.segment.removesuffix(".wal")
        directory.mkdir(parents=True, exist_ok=True)
        path = directory / f"{self.counter:06}-{self.offset}-{len(stored)}-{moment}.gz"
        path.write_bytes(stored)
        self.counter += 1
        self.offset = len(content) - BLOCK
        return path

    def store_records(self, records, at_s=0):
        return self.store(encode_segments(records, member=self.member)[0], at_s)


def replay(*directories, **buckets):
    result = Replay(base_snapshot([(b"key 10", b"value")], **buckets), MemoryScratch())
    sources = [source for directory in directories for source in find_local_sources(directory)]
    return result, asyncio.run(WalAccess(sources, QuietReporter()).read(result))


def spoil(path, rng):
    stored = bytearray(path.read_bytes())
    fault = rng.choice(["missing", "cut", "flipped", "empty"])
    if fault == "missing":
        path.unlink()
    elif fault == "cut":
        path.write_bytes(stored[: rng.randrange(len(stored))])
    elif fault == "flipped":
        stored[rng.choice([0, rng.randrange(20, len(stored) - 9), len(stored) - 6])] ^= 0xFF
        path.write_bytes(stored)
    else:
        path.write_bytes(b"")


def take_turns(copy, rng, masters):
    """Let the masters copy a growing WAL in turn. Return each piece with the last entry that it has."""
    archivers = [Archiver(copy, member) for member in range(1, masters + 1)]
    log = entries(1, 12, rng=rng)
    pieces = []
    for turn in range(8):
        log += entries(len(log) + 1, len(log) + rng.randint(4, 7), rng=rng)
        archiver = archivers[turn % masters]
        (whole,) = encode_segments(
            committed(log) + committed(entries(len(log) + 1, len(log) + 1)), member=archiver.member
        )
        (written,) = encode_segments(committed(log), member=archiver.member)
        torn = whole[: len(written) + rng.randrange(24)]  # etcd is writing the next entry
        pieces.append((archiver.store(torn, 150 * turn), len(log)))
    return pieces


@pytest.mark.parametrize("seed", range(60))
def test_replay_has_every_archived_write_or_reports_a_gap(tmp_path, seed):
    rng = random.Random(seed)
    pieces = take_turns(tmp_path, rng, masters=rng.choice([1, 2]))
    spoiled = rng.sample(pieces, rng.choice([0, 1, 1, 2, 3]))
    for path, _ in spoiled:
        spoil(path, rng)
    result, sequence = replay(tmp_path)
    last_listed = max(index for path, index in pieces if path.exists())
    assert bool(sequence.stop_reason) == (result.index < last_listed)
    before_first_fault = pieces[: min((pieces.index(piece) for piece in spoiled), default=len(pieces))]
    assert result.index >= max((index for _, index in before_first_fault), default=10)
    assert result.machine.revision == result.index - 8


@pytest.mark.parametrize("turn", range(2, 6))
def test_other_master_covers_a_lost_piece_and_the_later_pieces_are_still_used(tmp_path, turn):
    rng = random.Random(turn)
    pieces = take_turns(tmp_path, rng, masters=2)
    spoil(pieces[turn][0], rng)
    result, sequence = replay(tmp_path)
    assert (result.index, sequence.stop_reason) == (pieces[-1][1], "")


def test_gap_names_the_piece(tmp_path):
    pieces = take_turns(tmp_path, random.Random(0), masters=1)
    pieces[3][0].unlink()
    assert f"the piece before {pieces[4][0].name} is missing" in replay(tmp_path)[1].stop_reason


def test_copies_from_different_moments_are_no_quorum(tmp_path):
    records = [*committed(entries(1, 14)), entry_record(*entries(15, 15))]
    for member in (1, 2):
        Archiver(tmp_path, member).store_records(records, 150 * member)
    result, sequence = replay(tmp_path)
    assert (result.index, sequence.stop_reason) == (14, "")


def test_only_voter_commits_its_own_entries(tmp_path):
    Archiver(tmp_path).store_records([*committed(entries(1, 14)), entry_record(*entries(15, 15))])
    assert replay(tmp_path, members=ONLY_VOTER)[0].index == 15


def test_entry_that_was_replaced_in_a_lost_piece_is_not_committed(tmp_path):
    archiver = Archiver(tmp_path)
    records = [*committed(entries(1, 14)), entry_record(RaftEntry(15, 2, 0, put(b"never", b"committed")))]
    archiver.store_records(records)
    records += [entry_record(entry) for entry in entries(15, 60, term=3)]
    archiver.store_records(records, 300).unlink()
    archiver.store_records([*records, *committed(entries(61, 70, term=3)), commit_record(70, 3)], 600)
    result, sequence = replay(tmp_path)
    assert result.index == 14
    assert "gap" in sequence.stop_reason


def test_piece_from_the_first_byte_replaces_a_rewritten_tail(tmp_path):
    archiver = Archiver(tmp_path)
    lost = [entry_record(entry) for entry in entries(15, 90)]
    archiver.store_records([*committed(entries(1, 14)), *lost])
    archiver.offset = 0
    archiver.store_records(committed([*entries(1, 14), *entries(15, 16, term=3)]), at_s=-3600)  # the clock was reset
    result, sequence = replay(tmp_path)
    assert (result.index, result.last_entry.term, sequence.stop_reason) == (16, 3, "")


@pytest.mark.parametrize("place", ["", "wal", "wal/{series}"])
def test_pieces_continue_the_closed_segments_which_replace_their_own_pieces(tmp_path, place):
    (first, closed), (second, opened) = wal_files(committed(entries(1, 14)), committed(entries(15, 20))).items()
    archiver = Archiver(tmp_path, segment=first)
    archiver.store(closed[:100]).write_bytes(b"damaged")
    (tmp_path / "wal" / archiver.series).mkdir()
    (tmp_path / "wal" / archiver.series / f"{first}.gz").write_bytes(gzip.compress(closed))
    Archiver(tmp_path, segment=second).store(opened, 300)
    result, sequence = replay(tmp_path / place.format(series=archiver.series))
    assert (result.index, sequence.stop_reason) == (20, "")


def test_pieces_continue_the_wal_of_a_master_that_had_stopped_earlier(tmp_path):
    Archiver(tmp_path / "copy").store_records(committed(entries(1, 20)))
    (tmp_path / "stopped").mkdir()
    (tmp_path / "stopped" / segment_name()).write_bytes(*encode_segments(committed(entries(1, 14)), member=3))
    os.utime(tmp_path / "stopped" / segment_name(), (START_S - 60, START_S - 60))
    result, sequence = replay(tmp_path / "stopped", tmp_path / "copy")
    assert (result.index, sequence.stop_reason) == (20, "")
