"""The choice and splicing of the copies of a WAL."""

from dataclasses import replace

import pytest

from harness.wal import (
    MemoryScratch,
    base_buckets,
    base_snapshot,
    committed,
    entry_record,
    numbered,
    open_buckets,
    put,
    read_copies,
    wal_files,
)
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace
from orchestrator.etcd import wire
from orchestrator.etcd.wal_reader import CONF_CHANGE, RaftEntry

KEPT, ARCHIVE = WalPlace.KEPT, WalPlace.ARCHIVE


def entries(first, last, term=2, value=b"value"):
    """Return entries that each write a key. The base has the one at index 10."""
    return numbered([put(b"key %d" % index, value) for index in range(first, last + 1)], first, term)


def span(first, last, **options):
    return committed(entries(first, last, **options))


def without(files, *sequences):
    return {name: content for number, (name, content) in enumerate(files.items()) if number not in sequences}


def read(copies, kinds=None):
    replay = Replay(base_snapshot([(b"key 10", b"value")]), MemoryScratch())
    sequence, fetched = read_copies(replay, copies, kinds)
    assert replay.machine.revision <= replay.index - 8, "no entry is applied twice"
    return replay.index, sequence, fetched


def used(sequence):
    return [source.directory for source in sequence.used]


def test_only_the_needed_segments_of_the_most_advanced_copy_are_fetched_once():
    copies = {
        "behind": wal_files(span(1, 5), span(6, 15), span(16, 18)),
        "ahead": wal_files(span(1, 5), span(6, 15), span(16, 20), member=2),
        "equal": wal_files(span(1, 20), member=3),
    }
    index, sequence, fetched = read(copies)
    assert (index, sequence.stop_reason, sequence.end_note) == (20, "", "")
    assert fetched == [("ahead", 1), ("ahead", 2)]


def test_wal_that_ends_with_the_snapshot_is_complete():
    index, sequence, _ = read({"m1": wal_files(span(1, 10))})
    assert (index, sequence.stop_reason) == (10, "")


def test_no_copy():
    assert read({})[1].stop_reason == "no WAL was found"


def test_hole_is_an_obstacle():
    index, sequence, _ = read({"m1": wal_files(span(1, 14) + span(21, 30))})
    assert (index, sequence.stop_reason) == (14, "m1: it has a gap: the entries 15 to 20 are missing")


@pytest.mark.parametrize(
    ("other_end", "order"), [(30, ["m1", "m2"]), (20, ["m1", "m2", "m1"]), (25, ["m1", "m2", "m1"])]
)
def test_another_member_fills_a_hole(other_end, order):
    index, sequence, _ = read(
        {"m1": wal_files(span(1, 14) + span(21, 30)), "m2": wal_files(span(1, other_end), member=2)}
    )
    assert (index, sequence.stop_reason, used(sequence)) == (30, "", order)


def test_two_copies_fill_each_others_holes():
    first = wal_files(span(1, 12) + span(16, 20) + span(25, 30))
    second = wal_files(span(1, 17) + span(20, 26), member=2)
    index, sequence, _ = read({"m1": first, "m2": second})
    assert (index, sequence.stop_reason) == (30, "")


def test_hole_that_no_copy_fills_is_an_obstacle():
    index, sequence, _ = read({"m1": wal_files(span(1, 14) + span(21, 30)), "m2": wal_files(span(1, 18), member=2)})
    assert index == 18
    assert "m1: it has a gap" in sequence.stop_reason


def test_missing_segment_is_an_obstacle_unless_another_member_has_its_entries():
    copies = {"m1": without(wal_files(span(1, 12), span(13, 16), span(17, 20)), 1)}
    index, sequence, _ = read(copies)
    assert index == 12
    assert "does not continue the previous segment" in sequence.stop_reason
    index, sequence, _ = read(copies | {"m2": wal_files(span(1, 20), member=2)})
    assert (index, sequence.stop_reason) == (20, "")


def test_purged_wal_says_where_it_begins():
    _, sequence, fetched = read({"m1": without(wal_files(span(1, 14), span(15, 20)), 0)})
    assert (sequence.stop_reason, fetched) == ("m1: it has a gap: it begins with entry 15, but entry 11 is next", [])


def test_copy_whose_last_segment_has_no_entry_yet_still_counts_as_ahead():
    index, sequence, _ = read({"m1": wal_files(span(1, 20), []), "stale": wal_files(span(1, 15), member=2)})
    assert (index, sequence.stop_reason) == (20, "")


def test_other_cluster_is_refused_and_does_not_hide_the_right_one():
    copies = {"other": wal_files(span(1, 40), member=9, cluster=0xC2)}
    index, sequence, _ = read(copies)
    assert index == 10
    assert "from another cluster" in sequence.stop_reason
    index, sequence, fetched = read(copies | {"m1": wal_files(span(1, 20))})
    assert (index, sequence.stop_reason, fetched) == (20, "", [("m1", 0)])


def test_member_that_joined_after_the_snapshot_is_accepted():
    joins = RaftEntry(11, 2, CONF_CHANGE, wire.encode((2, 0), (3, 9)))
    index, sequence, _ = read({"m9": wal_files(span(1, 10) + committed([joins]) + span(12, 15), member=9)})
    assert (index, sequence.stop_reason) == (15, "")


@pytest.mark.parametrize("options", [{"term": 3}, {"value": b"other"}])
def test_same_ids_after_a_restore_are_refused_and_the_kept_data_is_used(options):
    copies, kept = {"live": wal_files(span(1, 40, **options))}, "member.kr-1/wal"
    index, sequence, _ = read(copies)
    assert index == 10
    assert "its entries do not lead to the snapshot" in sequence.stop_reason
    index, sequence, _ = read(copies | {kept: wal_files(span(1, 20))}, {kept: KEPT})
    assert (index, sequence.stop_reason, used(sequence)) == (20, "", [kept])


def test_copy_that_disagrees_at_the_splice_is_refused():
    copies = {"m1": wal_files(span(1, 14) + span(21, 30)), "m2": wal_files(span(1, 25, value=b"other"), member=2)}
    index, sequence, _ = read(copies)
    assert index == 14
    assert "m2: it is from before or after a restore" in sequence.stop_reason


def test_archive_then_live():
    files = wal_files(span(1, 12), span(13, 16), span(17, 20))
    copies = {"archive": without(files, 2), "live": without(files, 0, 1)}
    index, sequence, fetched = read(copies, {"archive": ARCHIVE})
    assert (index, sequence.end_note, fetched) == (20, "", [("archive", 0), ("archive", 1), ("live", 2)])


@pytest.mark.parametrize(("member", "end"), [(1, 20), (2, 15)], ids=["same member", "other member"])
def test_only_the_same_members_next_segment_commits_the_archives_last_entry(member, end):
    records = [*span(1, 15), entry_record(*entries(16, 16))], span(17, 20)
    copies = {"archive": without(wal_files(*records), 1), "live": without(wal_files(*records, member=member), 0)}
    index, sequence, _ = read(copies, {"archive": ARCHIVE})
    assert (index, bool(sequence.stop_reason), bool(sequence.end_note)) == (end, end < 20, end < 20)


def test_archive_alone_says_that_it_is_not_the_end():
    index, sequence, _ = read({"archive": wal_files(span(1, 16))}, {"archive": ARCHIVE})
    assert (index, sequence.stop_reason) == (16, "")
    assert sequence.end_note.startswith("the archive ends here")


def test_gap_between_archive_and_live_is_an_obstacle():
    files = wal_files(span(1, 12), span(13, 16), span(17, 20))
    index, sequence, _ = read({"archive": without(files, 1, 2), "live": without(files, 0, 1)}, {"archive": ARCHIVE})
    assert (index, sequence.stop_reason) == (12, "live: it has a gap: it begins with entry 17, but entry 13 is next")


@pytest.mark.parametrize(("others", "end"), [([], 15), ([1], 15), ([2], 16), ([2, 3], 16)])
def test_unmarked_last_write_counts_only_with_a_quorum(others, end):
    copies = {"m1": wal_files([*span(1, 15), entry_record(*entries(16, 16))])}
    index, sequence, _ = read(copies | {f"copy {member}": wal_files(span(1, 15), member=member) for member in others})
    assert (index, sequence.stop_reason) == (end, "")
    assert sequence.end_note.startswith("1 last write left out") is (end == 15)


@pytest.mark.parametrize(
    ("other", "has_majority"),
    [(None, False), ({"member": 1}, False), ({"member": 2, "cluster": 0xC2}, False), ({"member": 2}, True)],
)
def test_only_a_majority_of_the_wals_shows_the_last_write(other, has_majority):
    others = {"other": wal_files(span(1, 12), **other)} if other else {}
    index, sequence, _ = read({"m1": wal_files(span(1, 15))} | others)
    assert (index, sequence.end_note, sequence.has_majority) == (15, "", has_majority)


VOTER, LEARNER = b'{"peerURLs":["http://m"]}', b'{"peerURLs":["http://m"],"isLearner":true}'


@pytest.mark.parametrize(
    ("members", "change", "end"),
    [
        ([VOTER, LEARNER, VOTER], None, 15),
        ([VOTER, LEARNER, LEARNER, VOTER, VOTER], None, 15),
        ([VOTER, VOTER, LEARNER, LEARNER], None, 16),
        ([VOTER, VOTER, VOTER], 1, 15),  # the second member is removed
        ([VOTER, LEARNER, VOTER], 0, 16),  # the second member is promoted
    ],
)
def test_only_voters_confirm_an_unmarked_last_write(members, change, end):
    log = span(1, 15)
    if change is not None:
        log = span(1, 14) + committed([RaftEntry(15, 2, CONF_CHANGE, wire.encode((2, change), (3, 2)))])
    stored = [(b"%d" % number, member) for number, member in enumerate(members, 1)]
    replay = Replay(base_snapshot([(b"key 10", b"value")], members=stored), MemoryScratch())
    read_copies(replay, {"m1": wal_files([*log, entry_record(*entries(16, 16))]), "m2": wal_files(log, member=2)})
    assert replay.index == end


@pytest.mark.parametrize(
    ("configuration", "voters"),
    [(b'{"voters":[1,2,10]}', "12a"), (b'{"voters":[1,2],"learners":[10]}', "12"), (b"[]", "1"), (b"{", "1")],
)
def test_raft_configuration_shows_promotions_that_the_members_bucket_lacks(configuration, voters):
    buckets = base_buckets((), members=[(b"1", VOTER), (b"2", LEARNER), (b"a", LEARNER)])
    buckets[b"meta"] = sorted([*buckets[b"meta"], (b"confState", configuration)])
    assert Replay(open_buckets(buckets), MemoryScratch()).voters == set(voters)


def test_longer_tail_of_a_deposed_leader_does_not_count():
    deposed = wal_files([*span(1, 15), *map(entry_record, entries(16, 19, value=b"lost"))])
    elected = wal_files([*span(1, 15), entry_record(*entries(16, 16, term=3))], member=2)
    index, sequence, _ = read({"deposed": deposed, "elected": elected})
    assert (index, sequence.end_note, used(sequence)) == (16, "", ["elected"])


def test_kept_data_is_no_peer_of_the_live_wal():
    (source,) = read({"m1": wal_files(span(1, 12))})[1].used
    assert source.is_peer_of(replace(source, directory="m2"))
    assert not source.is_peer_of(replace(source, kind=KEPT, directory="member.kr-1/wal"))


def test_kept_wal_says_that_the_cluster_has_gone_on():
    _, sequence, _ = read({"/data.kr-run-1/wal": wal_files(span(1, 20))}, {"/data.kr-run-1/wal": KEPT})
    assert sequence.end_note == "everything written after run run-1, which set this WAL aside"


@pytest.mark.parametrize(("history", "has_gap"), [("000001", True), ("000002", False)])
def test_later_series_of_the_same_history_shows_a_gap(history, has_gap):
    files = wal_files(span(1, 12), span(13, 16), span(17, 30))
    copies = {
        f"000001-20300131t000000z-{0:016x}": without(files, 1, 2),
        f"{history}-20300131t000000z-{2:016x}": without(files, 0, 1),
    }
    index, sequence, _ = read(copies, dict.fromkeys(copies, ARCHIVE))
    assert (index, "it has a gap" in sequence.stop_reason) == (12, has_gap)
