"""Hooks for persistent volumes: what is planned, what their markers say, and what leads on after one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

import pytest

from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.model.hooks import BEGUN_SUFFIX, Hook, LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, ProbeAnswer
from orchestrator.core.model.plan import Pause, Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.undo import abort, rollback
from orchestrator.core.plans.undo.target import RunLeftovers, UndoTarget
from orchestrator.core.plans.volumes import PLAN_PATH_ENV, VOLUMES_DONE_OPTION
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.runs.progress import (
    PriorResult,
    is_confirmed,
    judge_past,
    records_for_step,
    rerun_refusal,
    step_failure_error,
)
from orchestrator.core.runs.result import StepResult
from orchestrator.core.runs.status import ProgressState, missing_markers, phase_states
from orchestrator.distros import KUBLR
from orchestrator.errors import NextStep, suggest_command
from orchestrator.frozen import canonical_json
from tests.support.builders import DATA, LAPTOP, RUN, inventory, masters, plan, snapshot_facts

MASTERS = ("master-1", "master-2", "master-3")
ARGV, BACK = ("/opt/put-back", "all of it"), ("/opt/take-back",)
UNDO_RUN = "20261122t041007z-77aa"


def policy(place: HookPlace, *, undo: tuple[str, ...] | None = BACK, rerunnable: bool = False) -> VolumesHook:
    return VolumesHook(hook=ARGV, on=place, undo=undo, timeout_s=900, rerunnable=rerunnable)


def hooked(place: HookPlace, *, rerunnable: bool = False) -> Plan:
    return plan(inventory(volumes=policy(place, rerunnable=rerunnable)))


def volumes(made: Plan) -> Phase:
    phase = made.phase(PhaseName.VOLUMES)
    assert phase is not None
    return phase


def environments(steps: Sequence[Step]) -> dict[str, dict[str, str]]:
    return {step.host: step.act.env for step in steps if isinstance(step.act, Hook | LocalHook)}


# --- what is planned --------------------------------------------------------------------------------------


def test_a_hook_on_the_masters_is_an_act_of_each() -> None:
    made = hooked(HookPlace.MASTERS)
    steps = volumes(made).steps
    assert [step.id for step in steps] == [f"volumes.hook/{name}" for name in MASTERS]
    assert {step.rerunnable for step in steps} == {False}
    told = environments(steps)["master-2"]
    assert told == {
        "ORCHESTRATOR_KIND": "restore",
        "ORCHESTRATOR_RUN": RUN,
        "ORCHESTRATOR_CLUSTER": "prod-1",
        "ORCHESTRATOR_MASTERS": "master-1 master-2 master-3",
        "ORCHESTRATOR_REVISION": "48213",
        "ORCHESTRATOR_SNAPSHOT_SHA256": "9d1f6c0e" + "5a" * 28,
        "ORCHESTRATOR_SNAPSHOT_TAKEN_UTC": "",
        "ORCHESTRATOR_HOST": "master-2",
        "ORCHESTRATOR_NODE": "master-2",
        "ORCHESTRATOR_MEMBER": "etcd1",
        "ORCHESTRATOR_DATA": DATA,
        PLAN_PATH_ENV: f"/var/lib/orchestrator/{RUN}/plan.json",
    }
    assert isinstance(steps[1].act, Hook)
    command = made.command(steps[1].act)
    assert command.argv == ("env", *(f"{name}={value}" for name, value in told.items()), *ARGV)
    assert (command.timeout_s, command.leaves_daemon) == (900, True), "a daemon that it leaves must not keep our lock"


def test_a_hook_is_told_when_the_snapshot_was_taken() -> None:
    known = snapshot_facts().model_copy(update={"newest_renewal_utc": "2026-11-22T02:08:01+00:00"})
    (step,) = volumes(plan(inventory(volumes=policy(HookPlace.LAPTOP)), snapshot=known)).steps
    told = environments([step])["master-1"]
    assert told["ORCHESTRATOR_SNAPSHOT_TAKEN_UTC"] == "2026-11-22T02:08:01Z"


def test_a_hook_on_the_laptop_is_one_step() -> None:
    made = hooked(HookPlace.LAPTOP, rerunnable=True)
    (step,) = volumes(made).steps
    assert (step.id, step.rerunnable) == ("volumes.hook/master-1", True)
    assert isinstance(step.act, LocalHook)
    assert step.act.argv == ARGV
    assert PLAN_PATH_ENV not in step.act.env, "only the laptop that runs it knows where"


@pytest.mark.parametrize("place", HookPlace)
def test_it_runs_only_while_all_are_held(place: HookPlace) -> None:
    requires = volumes(hooked(place)).requires
    assert requires is not None
    assert [look.host for look in requires.looks] == list(MASTERS)


@pytest.mark.parametrize("place", HookPlace)
def test_a_plan_with_a_hook_survives_being_written_and_read(place: HookPlace) -> None:
    made = hooked(place)
    again = Plan.model_validate_json(canonical_json(made))
    assert again == made
    assert isinstance(again.inventory.policies.volumes, VolumesHook)


def test_a_lost_master_takes_nothing_of_a_hook_with_it() -> None:
    (moved,) = volumes(leave_out(hooked(HookPlace.LAPTOP), ["master-1"])).steps
    assert moved.id == "volumes.hook/master-2"
    left = volumes(leave_out(hooked(HookPlace.MASTERS), ["master-1"])).steps
    assert [step.host for step in left] == ["master-2", "master-3"]
    for step in (moved, *left):
        assert environments([step])[step.host]["ORCHESTRATOR_MASTERS"] == "master-2 master-3"


# --- what takes it back -----------------------------------------------------------------------------------


def undone(hook: Volumes | VolumesHook, begun: dict[str, str]) -> UndoTarget:
    """RUN, whose hook has begun on these hosts under that name."""
    cluster, views = inventory(volumes=hook), masters()
    records = {host: [ActionRecord("stop.hold", 1, ActionState.ENDED, 0)] for host in MASTERS}
    for host, name in begun.items():
        records[host].append(ActionRecord(name, 1, ActionState.DIED))
    return UndoTarget(
        plan=plan(cluster, views),
        inventory=cluster,
        facts_by_host=views,
        distro=KUBLR,
        run=UNDO_RUN,
        laptop=LAPTOP,
        records=records,
        leftovers={host: RunLeftovers("whole") for host in MASTERS},
    )


def undo_steps(made: UndoTarget, kind: str = "abort") -> tuple[Step, ...]:
    if kind == "rollback":
        started = {
            host: [*it, ActionRecord("start.lift", 1, ActionState.ENDED, 0)] for host, it in made.records.items()
        }
        made = replace(made, records=started)
    phases = rollback.plan_rollback(made) if kind == "rollback" else abort.plan_abort(made)
    return next((phase.steps for phase in phases if phase.name is PhaseName.VOLUMES), ())


@pytest.mark.parametrize("kind", ["abort", "rollback"])
def test_it_is_taken_back_where_it_has_begun(kind: str) -> None:
    steps = undo_steps(undone(policy(HookPlace.MASTERS), dict.fromkeys(MASTERS[1:], "volumes.hook")), kind)
    assert [step.id for step in steps] == ["volumes.undo/master-2", "volumes.undo/master-3"]
    told = environments(steps)["master-3"]
    assert told["ORCHESTRATOR_KIND"] == kind
    assert (told["ORCHESTRATOR_UNDOES"], told["ORCHESTRATOR_RUN"]) == (RUN, UNDO_RUN)
    assert told["ORCHESTRATOR_MASTERS"] == "master-1 master-2 master-3"
    assert told[PLAN_PATH_ENV] == f"/var/lib/orchestrator/{UNDO_RUN}/plan.json"
    assert {step.act.argv for step in steps if isinstance(step.act, Hook)} == {BACK}


def test_one_that_was_only_about_to_begin_on_the_laptop_is_taken_back() -> None:
    (step,) = undo_steps(undone(policy(HookPlace.LAPTOP), {"master-3": f"volumes.hook{BEGUN_SUFFIX}"}))
    assert isinstance(step.act, LocalHook)
    assert (step.host, step.act.argv) == ("master-3", BACK)


def test_without_an_undo_the_operator_is_asked() -> None:
    (step,) = undo_steps(undone(policy(HookPlace.MASTERS, undo=None), {"master-2": "volumes.hook"}))
    assert isinstance(step.act, Pause)
    assert step.act.answer_flag == VOLUMES_DONE_OPTION


@pytest.mark.parametrize("hook", [policy(HookPlace.MASTERS), policy(HookPlace.LAPTOP), Volumes.PAUSE, Volumes.NONE])
def test_what_has_not_begun_is_not_taken_back(hook: Volumes | VolumesHook) -> None:
    assert undo_steps(undone(hook, {})) == ()


# --- what the markers say ---------------------------------------------------------------------------------

HOOK_STEP = volumes(hooked(HookPlace.MASTERS)).steps[0]
LOCAL_STEP = volumes(hooked(HookPlace.LAPTOP)).steps[0]
ENDED, DIED, RUNNING, WAITING = ActionState.ENDED, ActionState.DIED, ActionState.RUNNING, ActionState.WAITING


def ended(attempt: int, code: int) -> ActionRecord:
    return ActionRecord("volumes.hook", attempt, ENDED, code)


def begun(attempt: int, state: ActionState = ENDED) -> ActionRecord:
    return ActionRecord(f"volumes.hook{BEGUN_SUFFIX}", attempt, state, 0)


@pytest.mark.parametrize(
    ("records", "before"),
    [
        ((), PriorResult.NEVER),
        ((ActionRecord("volumes.hook", 1, WAITING),), PriorResult.NEVER),
        ((ended(1, 0),), PriorResult.DONE),
        ((ended(1, 3),), PriorResult.FAILED),
        ((ended(1, 127),), PriorResult.FAILED),  # no such program: it did nothing
        ((ended(1, 124),), PriorResult.DIED),  # its time was over
        ((ended(1, 137),), PriorResult.DIED),  # SIGKILL
        ((ActionRecord("volumes.hook", 1, DIED),), PriorResult.DIED),
        ((ended(1, 3), ActionRecord("volumes.hook", 2, DIED)), PriorResult.DIED),
        ((ended(2, 0), ActionRecord("volumes.hook", 1, DIED)), PriorResult.DONE),  # the operator's word
    ],
)
def test_only_what_a_hook_says_itself_counts(records: tuple[ActionRecord, ...], before: PriorResult) -> None:
    assert judge_past(HOOK_STEP, records) is before


@pytest.mark.parametrize(
    ("records", "before"),
    [
        ((begun(1, WAITING),), PriorResult.NEVER),
        ((begun(1),), PriorResult.DIED),
        ((begun(1), ended(1, 0)), PriorResult.DONE),
        ((begun(1), begun(1), ended(1, 0)), PriorResult.DONE),  # one master was told of its end before the laptop died
        ((begun(1), ended(1, 3)), PriorResult.FAILED),
        ((begun(1), ended(1, 3), begun(2)), PriorResult.DIED),
        ((begun(1), ended(2, 0)), PriorResult.DONE),
    ],
)
def test_a_hook_on_a_laptop_that_began_and_did_not_end(records: tuple[ActionRecord, ...], before: PriorResult) -> None:
    assert judge_past(LOCAL_STEP, records) is before


def test_every_master_can_tell_of_a_hook_on_the_laptop() -> None:
    records = {"master-1": (), "master-2": (begun(1), ended(1, 0)), "master-3": (begun(1),)}
    assert judge_past(LOCAL_STEP, records_for_step(LOCAL_STEP, records)) is PriorResult.DONE
    assert judge_past(HOOK_STEP, records_for_step(HOOK_STEP, records)) is PriorResult.NEVER


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
def test_it_runs_again_where_it_said_that_it_failed(step: Step) -> None:
    assert [bool(rerun_refusal(step, past)) for past in PriorResult] == [False, False, False, True]
    again = step.model_copy(update={"rerunnable": True})
    assert not any(rerun_refusal(again, past) for past in PriorResult)


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
def test_the_operators_word_stands_only_for_what_has_begun(step: Step) -> None:
    answers = frozenset((VOLUMES_DONE_OPTION,))
    assert [past for past in PriorResult if is_confirmed(step, past, answers)] == [PriorResult.FAILED, PriorResult.DIED]
    assert not any(is_confirmed(step, past, frozenset()) for past in PriorResult)


def test_a_hook_that_is_about_to_begin_opens_its_phase() -> None:
    made = hooked(HookPlace.LAPTOP)
    records = {host: [begun(1)] for host in MASTERS}
    assert made.phases[last_started_phase(made, [begun(1)])].name is PhaseName.VOLUMES
    phase_state = phase_states(made, records)[last_started_phase(made, [begun(1)])]
    assert (phase_state.state, phase_state.reasons) == (
        ProgressState.DOUBT,
        {"master-1": "volumes.hook began but did not end"},
    )


def test_a_hook_whose_end_one_master_alone_knows_is_not_forgotten() -> None:
    made = hooked(HookPlace.LAPTOP)
    before = made.phases[: [phase.name for phase in made.phases].index(PhaseName.VOLUMES)]
    done = {
        host: [ActionRecord(it.name, 1, ENDED, 0) for phase in before for it in phase.steps if it.host == host]
        for host in MASTERS
    }
    done["master-2"].append(ended(1, 0))
    done["master-3"].append(ActionRecord("start.lift", 1, ENDED, 0))
    assert missing_markers(made, done) == {}


# --- what leads on ----------------------------------------------------------------------------------------

AGAIN = (f"; `resume` runs it again, and with {VOLUMES_DONE_OPTION} skips it as done", suggest_command("resume", "r1"))
LOOK = (f"; check what it did, and resume with {VOLUMES_DONE_OPTION} once its work is done", None)


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
@pytest.mark.parametrize(
    ("outcome", "following"),
    [
        (ActionOutcome(ActionResult.FAILED, 3), AGAIN),
        (ActionOutcome(ActionResult.FAILED, 124), LOOK),
        (ActionOutcome(ActionResult.DIED), LOOK),
        (ActionOutcome(ActionResult.LOST), ("", suggest_command("resume", "r1"))),  # it may be running there still
    ],
)
def test_the_command_after_a_hook(step: Step, outcome: ActionOutcome, following: tuple[str, NextStep | None]) -> None:
    found = step_failure_error(PhaseName.VOLUMES, [StepResult.from_failed_action(step, outcome)], "r1")
    words, command = following
    assert (found.exit_code, found.next_step) == (10, command)
    assert found.message.endswith(words)


def test_the_command_after_a_hook_in_doubt() -> None:
    refused = StepResult(HOOK_STEP, False, ProbeAnswer.NO, rerun_refusal(HOOK_STEP, PriorResult.DIED))
    failed = StepResult.from_failed_action(HOOK_STEP, ActionOutcome(ActionResult.FAILED, 3))
    found = step_failure_error(PhaseName.VOLUMES, [failed, refused], "r1")
    assert found.message.endswith("\n" + LOOK[0].removeprefix("; "))
    assert found.next_step is None
    again = HOOK_STEP.model_copy(update={"rerunnable": True})
    died = StepResult.from_failed_action(again, ActionOutcome(ActionResult.DIED))
    assert step_failure_error(PhaseName.VOLUMES, [died], "r1").message.endswith(AGAIN[0])
