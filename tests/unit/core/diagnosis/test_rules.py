"""The rules of `core.diagnosis.verdict`, from the hosts' facts to the checks of the advised command."""

from dataclasses import replace
from functools import cache
from itertools import product

import pytest

from orchestrator.core.checks.hosts import unreachable_host_findings
from orchestrator.core.checks.preflight import check_all
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.findings import unused_copies
from orchestrator.core.diagnosis.observations.earlier_data import DataCopy, EarlierData
from orchestrator.core.diagnosis.state import SourceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.errors import suggest_command
from tests.support.observations import DAY_S, NOW_S, UPGRADE_COPY
from tests.unit.core.diagnosis.model import (
    ALONE,
    REPAIRABLE,
    SERVING,
    SETTINGS,
    TROUBLES,
    UNKNOWNS,
    USUAL,
    WITH_EVIDENCE,
    World,
    apply,
    as_it_appears,
    worlds,
)
from tests.unit.core.diagnosis.observed import AGES_S, SNAPSHOT, observe
from tests.unit.core.diagnosis.readings import dated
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
        Question.WHICH_CLUSTER: (*ALONE, "removed", "unproven copy"),
        Question.WHICH_HOST: ("stranger",),
        Question.WHICH_NEW_MACHINE: ("lost", "empty"),
        Question.DOES_THE_REST_WORK: UNKNOWNS,
    }
    if verdict.step is Question.WHERE_IS_A_BACKUP:
        assert not world.has("backup") or (world.has("empty") and world.has("old copy", "new copy", "unproven copy"))
    else:
        assert world.has(*reasons[verdict.step])


OUTAGES = {
    "wiped": World(("damaged", "damaged", "damaged"), frozenset()),
    "started empty": World(("well",), frozenset({"emptied"})),
    "reinstalled": World(("empty", "empty", "empty"), frozenset()),
    "partly reinstalled": World(("empty", "damaged", "damaged"), frozenset()),
}
COPY_AGES_S = {"newer": 3600, "before a restore": 3 * 3600, "clearly old": 40 * DAY_S}


@pytest.mark.parametrize("outage", OUTAGES)
def test_data_that_may_be_newer_is_dismissed_only_for_a_reason(outage):
    found = observe(OUTAGES[outage])
    uids = (SNAPSHOT.kube_system_uid, "other", "")
    for has_our_ca, uid, age, is_read, lead_s in product(
        (True, False, None), uids, COPY_AGES_S, (0, 1), (0, 4 * DAY_S)
    ):
        written_s = NOW_S - COPY_AGES_S[age]
        copy = DataCopy("/root/saved/member", written_s, has_our_ca, created_s=written_s, kube_system_uid=uid)
        diagnosis = beside_a_snapshot(found, copy, lead_s, is_read=is_read)
        is_advised = diagnosis.next_step is not None and diagnosis.next_step.options.get("snapshot") == "a.db"
        is_named_by_plan = f"master-1:{copy.directory}" in unused_copies(diagnosis.state)
        is_other = uid == "other" and not has_our_ca
        is_known = has_our_ca or uid == SNAPSHOT.kube_system_uid
        case = (has_our_ca, uid, age, is_read, lead_s)
        if is_other or (age == "clearly old" and not lead_s):
            assert is_advised and not is_named_by_plan, case
        elif age == "newer" or (is_known and age == "before a restore"):
            assert is_named_by_plan and not is_advised, case
            assert copy.directory in f"{diagnosis.text} {diagnosis.choices}", case


@pytest.mark.parametrize("outage", OUTAGES)
@pytest.mark.parametrize("days", [1, 200])
def test_upgrade_copy_and_hung_mount_do_not_withhold_the_advice(outage, days):
    written_s = NOW_S - days * DAY_S
    copy = DataCopy(UPGRADE_COPY, written_s, True, created_s=written_s)
    diagnosis = beside_a_snapshot(observe(OUTAGES[outage]), copy, 0, is_read=True)
    assert diagnosis.next_step.options["snapshot"] == "a.db"
    assert not list(unused_copies(diagnosis.state))
    assert "Look first with `ls -lAt /mnt/backups` on master-1" in diagnosis.text


def beside_a_snapshot(found, copy, lead_s, *, is_read):
    """The copy has an object that the two-hour-old snapshot lacks. One kubelet's clock is ahead by ``lead_s``."""
    snapshot = dated(7200 - lead_s, 9000, kept=1, new=8000)
    facts = snapshot.facts.model_copy(update={"kube_system_uid": SNAPSHOT.kube_system_uid})
    readings = {"a.db": snapshot}
    if is_read:
        readings[f"master-1:{copy.directory}"] = dated(NOW_S - copy.written_s, 50, kept=1, own=40)
    places = {"/home": False, "/mnt/backups": False}
    first = replace(found.earlier.get("master-1", EarlierData()), copies=(copy,), places=places)
    earlier = dict.fromkeys(found.facts, EarlierData()) | {"master-1": first}
    return diagnose(replace(found, earlier=earlier, snapshot="a.db", snapshot_facts=facts, readings=readings))
