"""The five rules of `core.diagnosis.verdict`, from the hosts' facts to the checks of the advised command."""

from functools import cache

import pytest

from orchestrator.core.checks.hosts import unreachable_host_findings
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.state import SourceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.errors import suggest_command
from tests.unit.core.diagnosis.model import (
    ALONE,
    REPAIRABLE,
    SERVING,
    SETTINGS,
    TROUBLES,
    UNKNOWNS,
    USUAL,
    WITH_EVIDENCE,
    apply,
    as_it_appears,
    worlds,
)
from tests.unit.core.diagnosis.observed import AGES_S, SNAPSHOT, observe
from tests.unit.core.diagnosis.refusals import METHOD, refusals


@pytest.mark.parametrize(
    ("count", "max_broken", "settings"),
    [
        (1, 1, (USUAL, *SETTINGS)),
        (2, 2, (USUAL,)),
        (3, 3, (USUAL,)),
        (3, 1, SETTINGS),
        (5, 2, (USUAL,)),
        pytest.param(2, 2, SETTINGS, marks=pytest.mark.full),
        pytest.param(3, 3, SETTINGS, marks=pytest.mark.full),
        pytest.param(5, 5, (USUAL,), marks=pytest.mark.full),
    ],
)
def test_rules_hold_on_every_cluster_and_along_the_advice(count, max_broken, settings):
    for world in worlds(count, max_broken, settings):
        seen = []
        while world is not None:
            assert world not in seen, "the advice goes round in a cycle"
            seen.append(world)
            world = follow_advice(world)


@cache
def follow_advice(world):
    """Check the diagnosis. Return the next world, or None at a healthy cluster or a question."""
    observations = observe(world)
    findings = check_all(
        observations.inventory, SNAPSHOT if observations.snapshot else None, observations.facts, frozenset(), METHOD
    )
    findings += tuple(
        unreachable_host_findings(observations.inventory, dict.fromkeys(observations.unreachable, "no answer"), ())
    )
    diagnosis = diagnose(observations, (*findings, *observations.comparison))
    verdict = diagnosis.verdict
    assert all(diagnosis.sentences)
    if verdict.restore and verdict.restore.with_secrets:  # `check` then takes the findings of the hosts as they will be
        rebuilt = observe(world.without("expired").turning(world.hosts("empty"), "damaged"))
        findings = check_all(observations.inventory, SNAPSHOT, rebuilt.facts, frozenset(), METHOD)
        advised_commands_pass_their_checks(world, rebuilt, diagnose(observations, findings))
    else:
        advised_commands_pass_their_checks(world, observations, diagnosis)
    world = as_it_appears(world)
    no_command_chooses_between_split_sides(world, observations, diagnosis.state)
    fine_needs_every_yes(world, verdict)
    replacing_needs_evidence(world, verdict)
    smallest_remedy_wins(world, verdict)
    newest_own_data_wins(world, verdict)
    if isinstance(verdict.step, Question):
        only_the_operator_can_answer(world, verdict)
        return None
    return None if verdict.step is Remedy.NONE else apply(world, verdict)


def advised_commands_pass_their_checks(world, observations, diagnosis):
    steps = [step for condition, step in diagnosis.choices if condition != "then"]
    if (diagnosis.verdict.if_lost or diagnosis.verdict).offers and diagnosis.verdict.blockers:
        assert "Resolve the blockers first" in diagnosis.text
        assert all(refusals(step, observations) for step in steps)
        return
    blocked = [step for condition, step in diagnosis.choices if condition.endswith("after resolving the blockers")]
    assert all(refusals(step, observations) for step in blocked), world
    steps = [step for step in steps if step not in blocked]
    if diagnosis.next_step:
        steps.append(diagnosis.next_step)
    elif isinstance(diagnosis.verdict.step, Remedy):  # only another CA is a reason to resolve blockers first
        assert world.has("reinstalled"), world
    if diagnosis.verdict.step is Question.WHICH_NEW_MACHINE:  # the command is for when it has arrived
        observations = observe(world.turning(diagnosis.verdict.hosts[:1], "empty"))
    for step in steps:
        seen = observe(world.without("stranger")) if step.options.get("gone") else observations
        assert not refusals(step, seen), (world, step)


def no_command_chooses_between_split_sides(world, observations, state):
    if 2 * len(world.serving) > len(world.masters):
        assert not state.split_sides
        assert [member.host for member in state.serving] == world.serving
    elif 2 * len(world.hosts("forced")) > len(world.masters):
        assert state.split_sides
        assert refusals(suggest_command("backup"), observations)
    if state.split_sides:
        assert "split-cluster" in refusals(suggest_command("salvage", salvage=True), observations)
        assert all(refusals(suggest_command("join", host), observations) for host in world.hosts("damaged", "empty"))


def fine_needs_every_yes(world, verdict):
    if len(world.masters) == 1:  # it has no links, and nothing to be compared with
        world = world.without("links untried", "uncompared")
    is_fine = set(world.masters) == {"well"} and not world.has(*TROUBLES)
    assert (verdict.step is Remedy.NONE) == is_fine
    if verdict.step is Remedy.DISARM:
        assert not world.has("diverged")
        assert len(world.serving) == len(world.voters)
        assert len(world.serving) == 1 or not world.has("uncompared")


def replacing_needs_evidence(world, verdict):
    evident = (*WITH_EVIDENCE, "stranger") if world.has("--gone") else WITH_EVIDENCE
    if verdict.step in (Remedy.JOIN, Remedy.REMOVE_MEMBER):
        assert world.kinds.get(verdict.hosts[0], "stranger") in evident
    if verdict.step is Remedy.RESTORE and not world.has("emptied"):
        voters = world.voters if world.has(*SERVING, "cut off", "learner") else world.masters  # nobody has the list
        assert 2 * sum(kind in evident for kind in voters) >= len(voters)
    if verdict.step in (Remedy.REPAIR, Remedy.JOIN, Remedy.RESTORE) and world.serving:
        assert world.has("fresh backup") or not world.has("detached")


def smallest_remedy_wins(world, verdict):
    if verdict.step is Remedy.JOIN:
        assert not world.has(*REPAIRABLE, "NOSPACE", "emptied")
    if verdict.step is Remedy.RESTORE and world.has_quorum:
        assert world.has("emptied") or world.voters == ["detached"]


def newest_own_data_wins(world, verdict):
    source = (verdict.if_lost or verdict).source
    if source is None:
        return
    if world.has("--snapshot"):
        assert source.address == "named.db"
    elif source.kind is SourceKind.MEMBER:
        assert world.kinds[source.address.partition(":")[0]] not in (*ALONE, "damaged")
    else:
        assert world.serving or not world.has("well", "unexplained", *REPAIRABLE)
        own = ["backup"] if world.has("emptied") else ["backup", "fresh backup"]
        if set(world.masters) <= {"empty", "lost", "off"}:  # no CA is left to contradict the name in a backup
            own.append("another cluster's backup")
        else:
            own += ["old copy", "new copy"]
        assert source.address.rpartition("/")[2] == min(filter(world.has, own), key=AGES_S.get)


def only_the_operator_can_answer(world, verdict):
    reasons = {
        Question.IS_MACHINE_LOST: ("off",),
        Question.HOW_TO_LOG_IN: ("locked",),
        Question.WHAT_IS_THE_CAUSE: ("unexplained", "endpoint gone"),
        Question.WHICH_CLUSTER: (*ALONE, "removed"),
        Question.WHICH_HOST: ("stranger",),
        Question.WHICH_NEW_MACHINE: ("lost", "empty"),
        Question.DOES_THE_REST_WORK: UNKNOWNS,
    }
    if verdict.step is Question.WHERE_IS_A_BACKUP:
        assert not world.has("backup")
    else:
        assert world.has(*reasons[verdict.step])
