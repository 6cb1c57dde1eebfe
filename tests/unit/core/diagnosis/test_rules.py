"""The five rules of `core.diagnosis.verdict`, on every state of 1, 2, 3 and 5 masters."""

from functools import cache

import pytest

from orchestrator.core.diagnosis.verdict import Question, Remedy, decide
from orchestrator.core.diagnosis.wording import describe
from tests.unit.core.diagnosis.model import SOURCES, TROUBLES, WITH_EVIDENCE, apply, observe, worlds


@pytest.mark.parametrize("count", [1, 2, 3, 5])
def test_rules_hold_on_every_state_and_along_the_advice(count):
    for world in worlds(count):
        seen = []
        while world is not None:
            assert world not in seen, "the advice goes round in a cycle"
            seen.append(world)
            world = follow_advice(world)


@cache
def follow_advice(world):
    """Check the verdict. Return the next world, or None at a healthy cluster or a question."""
    state = observe(world)
    verdict = decide(state)
    assert all(describe(state, verdict))
    fine_needs_every_yes(world, verdict)
    replacing_needs_evidence(world, verdict)
    smallest_remedy_wins(world, verdict)
    newest_own_data_wins(state, verdict)
    if isinstance(verdict.step, Question):
        only_the_operator_can_answer(world, verdict)
        return None
    return None if verdict.step is Remedy.NONE else apply(world, verdict)


def fine_needs_every_yes(world, verdict):
    is_fine = set(world.masters) == {"well"} and world.circumstances.isdisjoint(TROUBLES)
    assert (verdict.step is Remedy.NONE) == is_fine, world


def replacing_needs_evidence(world, verdict):
    if verdict.step in (Remedy.JOIN, Remedy.REMOVE_MEMBER):
        assert world.masters[int(verdict.hosts[0])] in WITH_EVIDENCE, world
    if verdict.step is Remedy.RESTORE and "emptied" not in world.circumstances:
        assert 2 * sum(kind in WITH_EVIDENCE for kind in world.voters) >= len(world.voters), world


def smallest_remedy_wins(world, verdict):
    if verdict.step is Remedy.JOIN:
        assert not {"stopped", "cut off"} & set(world.masters), world
    if verdict.step is Remedy.RESTORE and world.has_quorum:
        assert "emptied" in world.circumstances or world.voters == ["detached"], world


def newest_own_data_wins(state, verdict):
    if source := (verdict.if_lost or verdict).source:
        own = [name for name in list(SOURCES)[:-2] if SOURCES[name] in state.sources]
        assert source.address == own[-1]


def only_the_operator_can_answer(world, verdict):
    present = {*world.masters, *world.circumstances}
    reasons = {
        Question.IS_MACHINE_LOST: {"off"},
        Question.HOW_TO_LOG_IN: {"locked"},
        Question.WHAT_IS_THE_CAUSE: {"unexplained", "endpoint gone"},
        Question.WHICH_NEW_MACHINE: {"lost", "empty"},
        Question.DOES_THE_REST_WORK: {"lease unread", "alarms unread", "links untried", "uncompared"},
    }
    if verdict.step is Question.WHERE_IS_A_BACKUP:
        assert "backup" not in present, world
    else:
        assert present & reasons[verdict.step], (world, verdict)
