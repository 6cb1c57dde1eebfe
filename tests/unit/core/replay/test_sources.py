"""The listing of the WALs, the hint to roll forward, and the lines about a replay."""

import gzip
from base64 import b64encode
from dataclasses import replace

import pytest

from harness.wal import START_S, base_snapshot, committed, encode_segments, numbered, segment_name
from orchestrator.core.model.replay import ReplayCheck, ReplayFacts
from orchestrator.core.replay.confirmation import parse_logged_hashes
from orchestrator.core.replay.forecast import UNCERTAIN_HINT, forecast_end
from orchestrator.core.replay.sources import (
    WalPlace,
    WalSource,
    list_segments,
    parse_wal_listing,
)
from orchestrator.core.report.replay import replay_lines
from orchestrator.etcd.wal_reader import WalOwner
from tests.support.facts_text import facts_text

LIVE = WalSource(
    "m1", "/wal", WalPlace.LIVE, list_segments([segment_name()]), WalOwner("1", "c1"), (2, 30), int(START_S)
)
IN_USE = replace(LIVE, begun_s=int(START_S) - 7200)
PURGED = replace(LIVE, segments=list_segments([segment_name(1, 20)]))
ARCHIVE = replace(LIVE, directory="/archive", kind=WalPlace.ARCHIVE, owner=None, end=None)


def hint(*sources, live_revision=None):
    facts = base_snapshot([(b"k", b"v")]).facts.model_copy(update={"newest_renewal_utc": "2030-01-31T13:00:00+00:00"})
    return forecast_end(facts, sources, live_revision)


def test_segments_are_sorted_and_the_plain_copy_wins():
    first, second = segment_name(), segment_name(1, 20)
    files = [f"{second}.gz.age", f"{first}.gz", first, "0.tmp", f"{first}.broken", f"../{first}"]
    assert [segment.file for segment in list_segments(files)] == [first, f"{second}.gz.age"]


def test_listing_skips_incomplete_directories():
    encoded = b64encode(gzip.compress(encode_segments(committed(numbered([b"last"], 30)))[0])).decode()
    facts = {"wal_head_0": encoded, "wal_tail_0": encoded, "wal_directory_3": "LIVE 0 /empty"}
    for number, directory in enumerate((f"LIVE {int(START_S)} /wal", "LIVE 0 relative", "OTHER 0 /wal")):
        facts |= {f"wal_directory_{number}": directory, f"wal_files_{number}": segment_name()}
    assert parse_wal_listing("m1", facts_text(facts)) == [LIVE]


def test_hint_counts_revisions_if_a_member_runs_and_otherwise_entries():
    assert hint(IN_USE, live_revision=9) == ("`--at end` would save up to 7 revisions, until 2030-01-31T14:00:00Z")
    assert "may save the writes in up to 20 log records" in hint(LIVE)
    assert hint(PURGED, ARCHIVE) == UNCERTAIN_HINT
    assert hint(LIVE, live_revision=2) == ""


@pytest.mark.parametrize(
    "source",
    [PURGED, ARCHIVE, replace(LIVE, end=(2, 10)), replace(LIVE, end=(1, 30)), replace(LIVE, owner=WalOwner("9", "c2"))],
)
def test_no_hint_if_the_wal_does_not_continue_the_snapshot(source):
    assert hint(source) == ""


def test_replay_is_consulted_if_a_restore_may_lie_in_between():
    kept = replace(IN_USE, directory="/data.kr-1/wal", kind=WalPlace.KEPT)
    assert hint(replace(LIVE, begun_s=int(START_S) - 60), live_revision=1225) is None
    assert hint(LIVE, kept, live_revision=1225) is None
    rolled_back = replace(kept, begun_s=IN_USE.begun_s + 60)
    assert hint(IN_USE, rolled_back, live_revision=9) is None
    assert "7 revisions" in hint(IN_USE, kept, live_revision=9)
    assert "the writes in up to 20 log records" in hint(
        replace(LIVE, owner=WalOwner("9", "c2")), kept, live_revision=1225
    )


def test_logged_hashes():
    line = '{"msg":"storing new hash","hash":123,"revision":9,"compact-revision":-1}'
    assert parse_logged_hashes(f"noise\n{line}\n") == {(9, -1): 123}


def test_replay_lines():
    checks = [ReplayCheck(name=name, has_passed=name != "c", detail=f"check {name}") for name in "abc"]
    facts = ReplayFacts(
        base="base.db",
        base_sha256="0" * 64,
        base_revision=4,
        point="revision 10",
        sources=("m1:/wal", "m2:/wal"),
        raft_index=16,
        revision=10,
        time_utc="2030-01-31T14:02:00Z",
        end_revision=16,
        end_time_utc=None,
        end_note="a gap",
        checks=tuple(checks),
    )
    assert replay_lines(facts) == (
        ("base", "base.db, revision 4"),
        ("WAL", "m1:/wal"),
        ("", "m2:/wal"),
        ("point", "revision 10"),
        ("reached", "revision 10, about 2030-01-31T14:02:00Z"),
        ("left out", "6 later revisions, up to revision 16, time unknown"),
        ("", "a gap"),
        ("passed", "check a"),
        ("", "check b"),
        ("not checked", "check c"),
        ("", "no fault was found; these are extra comparisons, and `restore --at` adds one with a real etcd"),
    )
    complete = dict(replay_lines(facts.model_copy(update={"revision": 16, "end_note": "", "base": "\x1b[2J"})))
    assert complete["left out"] == "nothing in the WAL"
    assert "\x1b" not in complete["base"]
