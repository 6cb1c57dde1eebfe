"""One host lies: nothing runs that the operator's plan does not hold, no other host is harmed, the liar is named."""

from __future__ import annotations

import pytest

from tests.sim.faults import Fate, Fault
from tests.sim.laptop import never_began
from tests.sim.liars import (
    Lie,
    beats_for_ever,
    by,
    claims_another_run,
    makes_up_an_attempt,
    says_that_it_was_undone,
    tells_another_plan,
)
from tests.sim.lies import Liar
from tests.sim.lies import Lie as Answer
from tests.sim.story import tell

LIES = (tells_another_plan, claims_another_run, beats_for_ever, says_that_it_was_undone)


def crashes() -> range:
    """Calls of a restore, spread over all phases."""
    return range(12, len(tell(most_laptops=1).calls), 25)


def harm(number: int, liar: str, lie: Lie) -> list[str]:
    """Return the violations on the laptop and on the honest hosts, if the first laptop dies in that call."""
    story = tell({number: Fault(Fate.DONE)}, between=by(liar, lie), most_laptops=3)
    return [it for it in story.violations if not it.startswith((f"{liar}: ", f"after a power cut: {liar}: "))]


@pytest.mark.parametrize("lie", LIES, ids=lambda lie: lie.__name__)
def test_a_worker_has_no_say_in_a_run(lie: Lie) -> None:
    for number in crashes():
        assert harm(number, "worker-1", lie) == []


@pytest.mark.parametrize("lie", LIES[1:], ids=lambda lie: lie.__name__)
def test_one_master_cannot_block_a_run_by_a_claim(lie: Lie) -> None:
    for number in crashes():
        assert harm(number, "master-2", lie) == []


def test_a_master_with_another_plan_is_named() -> None:
    for number in crashes():
        story = tell({number: Fault(Fate.DONE)}, between=by("master-2", tells_another_plan), most_laptops=2)
        assert not story.is_done
        (violation,) = story.violations
        assert "the masters have different plans" in violation
        assert "master-2 has" in violation


def test_a_master_that_makes_up_an_attempt_is_named() -> None:
    """The others must be able to count on: their next number has no more digits than they read."""
    for number in crashes():
        story = tell({number: Fault(Fate.DONE)}, between=by("master-2", makes_up_an_attempt), most_laptops=2)
        assert not story.is_done
        (violation,) = story.violations
        assert "master-2: attempt 999999999-eeeeee has taken over" in violation


@pytest.mark.parametrize("name", ["master-2", "worker-1"])
@pytest.mark.parametrize("lie", Answer)
def test_a_host_that_answers_anything_harms_no_other_and_is_named(name: str, lie: Answer, some) -> None:
    for since in {0, *some((4, 9, 15, 24), 1, tuple(Answer).index(lie))}:
        for times in (1, 10**6):
            story = tell(liar=Liar(name, lie, since, times), most_laptops=3)
            assert story.violations == []
            errors = [ending.error for ending in story.endings if ending.error]
            assert all(name in error.message or never_began(error) for error in errors)
