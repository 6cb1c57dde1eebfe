"""Which state `salvage` takes, in whichever order the states were found."""

from dataclasses import replace
from itertools import permutations

import pytest

from harness import wal
from orchestrator.core.replay.salvage_choice import Ancestry, Reach, Standing, choose, measure_loss
from orchestrator.core.replay.sources import WalPlace, WalSource
from orchestrator.errors import RefusedError

WANTED, UNKNOWN, DOUBTFUL, FOREIGN = Standing


def state(writes: str, standing: Standing, time_s: int = 0, **facts: object) -> Reach:
    """Return the state after one entry for each letter."""
    snapshot = wal.base_snapshot([(letter.encode(), b"value") for letter in writes])
    snapshot = replace(snapshot, facts=snapshot.facts.model_copy(update=facts))
    return Reach(writes, snapshot, len(writes), time_s, standing)


def live_wal(last_index: int, written_s: int) -> WalSource:
    return WalSource("master-1", "/wal", WalPlace.LIVE, (), end=(2, last_index), written_s=written_s)


CHOICES = {
    "further, not more recent": ([state("ab", WANTED, 9), state("abc", WANTED, 1)], "abc", []),
    "backup ahead": ([state("ab", WANTED), state("abc", UNKNOWN)], "abc", []),
    "backup behind": ([state("abc", WANTED), state("ab", UNKNOWN, 9)], "abc", []),
    "longer other history": ([state("ab", WANTED, 1), state("axy", UNKNOWN, 9)], "ab", ["axy"]),
    "shared beginning": ([state("a", WANTED), state("ab", WANTED), state("axy", UNKNOWN)], "ab", ["axy"]),
    "contradicted by the WAL": ([state("ab", WANTED), state("abc", FOREIGN, 9)], "ab", ["abc"]),
    "most recent history": ([state("ab", UNKNOWN, 9), state("axy", UNKNOWN, 1)], "ab", ["axy"]),
    "doubt resolved": ([state("ab", WANTED), state("abc", DOUBTFUL)], "abc", []),
    "nothing to trust": ([state("ab", DOUBTFUL), state("abc", FOREIGN)], None, ["ab", "abc"]),
    "other cluster": (
        [state("a", WANTED, kube_system_uid="1"), state("ab", UNKNOWN, kube_system_uid="2")],
        "a",
        ["ab"],
    ),
    "compacted and later": ([state("a", WANTED, 5), state("xy", UNKNOWN, 9, compacted_revision=3)], "xy", []),
    "compacted and earlier": ([state("a", WANTED, 5), state("xy", UNKNOWN, 1, compacted_revision=3)], "a", ["xy"]),
}


@pytest.mark.parametrize(("states", "best", "others"), CHOICES.values(), ids=CHOICES.keys())
def test_furthest_state_of_the_wanted_history_is_taken(
    states: list[Reach], best: str | None, others: list[str]
) -> None:
    for order in permutations(states):
        choice = choose(order, [])
        assert (choice.best and choice.best.base) == best
        assert sorted(other.base for other in choice.other_histories) == others


@pytest.mark.parametrize(("last_index", "written_s", "is_taken"), [(2, 9, False), (2, 1, True), (7, 9, True)])
def test_backup_is_abandoned_if_a_later_wal_has_lower_indexes(last_index: int, written_s: int, is_taken: bool) -> None:
    assert bool(choose([state("abc", UNKNOWN, 5)], [live_wal(last_index, written_s)]).best) == is_taken


def test_only_the_wanted_history_ends_the_search() -> None:
    assert choose([state("ab", WANTED)], []).reaches(2)
    assert not choose([state("ab", WANTED)], []).reaches(3)
    assert not choose([state("ab", UNKNOWN)], []).reaches(2)


def test_members_of_two_clusters_are_refused() -> None:
    with pytest.raises(RefusedError, match=r"different clusters \(a; xy\)"):
        choose([state("a", WANTED, kube_system_uid="1"), state("xy", WANTED, kube_system_uid="2")], [])


@pytest.mark.parametrize(
    ("evidence", "standing"),
    [
        (Ancestry(is_in_wanted_place=True), WANTED),
        (Ancestry(is_in_wanted_place=True, is_contradicted=True), FOREIGN),
        (Ancestry(is_in_wanted_place=True, lacks_last_puts=True), DOUBTFUL),
        (Ancestry(is_replaced=True), DOUBTFUL),
        (Ancestry(is_replaced=True, is_continued=True), WANTED),
        (Ancestry(), UNKNOWN),
    ],
)
def test_wal_counts_for_more_than_the_place_of_a_database(evidence: Ancestry, standing: Standing) -> None:
    assert evidence.standing is standing


@pytest.mark.parametrize(("last_index", "entries"), [(3, 0), (5, 2), (2, None)])
def test_nothing_is_lost_only_if_the_wal_ends_with_the_state(last_index: int, entries: int | None) -> None:
    assert measure_loss(state("abc", WANTED), [live_wal(last_index, 9)]).entries == entries
