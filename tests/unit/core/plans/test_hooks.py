"""Persistent volume hooks: planning, undo, markers, and the advice after a failure."""

from collections.abc import Sequence
from dataclasses import replace

import pytest

from harness.next_steps import render_after
from orchestrator.core.inventory.declared import HookPlace, Volumes, VolumesHook
from orchestrator.core.model.hooks import BEGUN_SUFFIX, PLAN_PATH_ENV, Hook, LocalHook
from orchestrator.core.model.outcome import ActionOutcome, ActionRecord, ActionResult, ActionState, ProbeAnswer
from orchestrator.core.model.plan import Pause, Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.leave_out import leave_out
from orchestrator.core.plans.undo import abort, rollback
from orchestrator.core.plans.undo.target import RunLeftovers, UndoTarget
from orchestrator.core.plans.volumes import VOLUMES_DONE_OPTION
from orchestrator.core.runs.hooks import hook_error
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.runs.progress import (
    PriorResult,
    evaluate_past,
    is_confirmed,
    records_for_step,
    rerun_refusal,
)
from orchestrator.core.runs.result import StepResult
from orchestrator.core.runs.status import ProgressState, missing_markers, phase_states
from orchestrator.distros import KUBLR
from orchestrator.frozen import canonical_json
from tests.support import builders
from tests.support.builders import DATA, LAPTOP, RUN, inventory, masters, plan, snapshot_facts

MASTERS = ("master-1", "master-2", "master-3")
ARGV, UNDO_ARGV = ("/opt/put-back", "all of it"), ("/opt/take-back",)
UNDO_RUN = "20261122t041007z-77aa"


def hook_policy(
    location: HookPlace, *, undo: tuple[str, ...] | None = UNDO_ARGV, rerunnable: bool = False
) -> VolumesHook:
    return VolumesHook(hook=ARGV, on=location, undo=undo, timeout_s=900, rerunnable=rerunnable)


def plan_with_hook(location: HookPlace, *, rerunnable: bool = False) -> Plan:
    return plan(inventory(volumes=hook_policy(location, rerunnable=rerunnable)))


def volumes_phase(restore: Plan) -> Phase:
    phase = restore.phase(PhaseName.VOLUMES)
    assert phase is not None
    return phase


def environments(steps: Sequence[Step]) -> dict[str, dict[str, str]]:
    return {step.host: step.act.env for step in steps if isinstance(step.act, Hook | LocalHook)}


# --- Planning ---------------------------------------------------------------------------------------------


def test_hook_on_masters_has_one_step_per_master() -> None:
    restore = plan_with_hook(HookPlace.MASTERS)
    steps = volumes_phase(restore).steps
    assert [step.id for step in steps] == [f"volumes.hook/{name}" for name in MASTERS]
    assert {step.rerunnable for step in steps} == {False}
    env = environments(steps)["master-2"]
    assert env == {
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
    command = restore.command(steps[1].act)
    assert command.argv == ("env", *(f"{name}={value}" for name, value in env.items()), *ARGV)
    assert command.is_hook
    assert (command.timeout_s, command.leaves_daemon) == (900, True), "a daemon of the hook must not hold the lock"


def test_hook_receives_snapshot_time() -> None:
    snapshot = snapshot_facts().model_copy(update={"newest_renewal_utc": "2026-11-22T02:08:01+00:00"})
    (step,) = volumes_phase(plan(inventory(volumes=hook_policy(HookPlace.LAPTOP)), snapshot=snapshot)).steps
    env = environments([step])["master-1"]
    assert env["ORCHESTRATOR_SNAPSHOT_TAKEN_UTC"] == "2026-11-22T02:08:01Z"


def test_laptop_hook_is_one_step() -> None:
    restore = plan_with_hook(HookPlace.LAPTOP, rerunnable=True)
    (step,) = volumes_phase(restore).steps
    assert (step.id, step.rerunnable) == ("volumes.hook/master-1", True)
    assert isinstance(step.act, LocalHook)
    assert step.act.argv == ARGV
    assert PLAN_PATH_ENV not in step.act.env, "only the laptop that runs the hook knows the plan's path"


@pytest.mark.parametrize("location", HookPlace)
def test_hook_requires_all_masters_held(location: HookPlace) -> None:
    requires = volumes_phase(plan_with_hook(location)).requires
    assert requires is not None
    assert [query.host for query in requires.looks] == list(MASTERS)


@pytest.mark.parametrize("location", HookPlace)
def test_plan_with_hook_round_trips_through_json(location: HookPlace) -> None:
    restore = plan_with_hook(location)
    loaded = Plan.model_validate_json(canonical_json(restore), extra="ignore")
    assert loaded == restore
    assert isinstance(loaded.inventory.policies.volumes, VolumesHook)


def test_hook_still_runs_after_master_is_left_out() -> None:
    (moved,) = volumes_phase(leave_out(plan_with_hook(HookPlace.LAPTOP), ["master-1"])).steps
    assert moved.id == "volumes.hook/master-2"
    remaining = volumes_phase(leave_out(plan_with_hook(HookPlace.MASTERS), ["master-1"])).steps
    assert [step.host for step in remaining] == ["master-2", "master-3"]
    for step in (moved, *remaining):
        assert environments([step])[step.host]["ORCHESTRATOR_MASTERS"] == "master-2 master-3"


# --- Undo -------------------------------------------------------------------------------------------------


def undo_target(hook: Volumes | VolumesHook, started_steps: dict[str, str]) -> UndoTarget:
    """Return a run to undo; ``started_steps`` maps each host to the hook step that started there."""
    cluster, facts = inventory(volumes=hook), masters()
    records = {host: [ActionRecord("stop.hold", 1, ActionState.ENDED, 0)] for host in MASTERS}
    for host, name in started_steps.items():
        records[host].append(ActionRecord(name, 1, ActionState.DIED))
    return UndoTarget(
        plan=plan(cluster, facts),
        inventory=cluster,
        facts_by_host=facts,
        distro=KUBLR,
        run=UNDO_RUN,
        laptop=LAPTOP,
        records=records,
        leftovers={host: RunLeftovers("whole") for host in MASTERS},
    )


def undo_steps(target: UndoTarget, kind: str = "abort") -> tuple[Step, ...]:
    if kind == "rollback":
        started = {
            host: [*records, ActionRecord("start.lift", 1, ActionState.ENDED, 0)]
            for host, records in target.records.items()
        }
        target = replace(target, records=started)
    phases = rollback.plan_rollback(target) if kind == "rollback" else abort.plan_abort(target)
    return next((phase.steps for phase in phases if phase.name is PhaseName.VOLUMES), ())


@pytest.mark.parametrize("kind", ["abort", "rollback"])
def test_hook_is_undone_on_hosts_where_it_started(kind: str) -> None:
    steps = undo_steps(undo_target(hook_policy(HookPlace.MASTERS), dict.fromkeys(MASTERS[1:], "volumes.hook")), kind)
    assert [step.id for step in steps] == ["volumes.undo/master-2", "volumes.undo/master-3"]
    env = environments(steps)["master-3"]
    assert env["ORCHESTRATOR_KIND"] == kind
    assert (env["ORCHESTRATOR_UNDOES"], env["ORCHESTRATOR_RUN"]) == (RUN, UNDO_RUN)
    assert env["ORCHESTRATOR_MASTERS"] == "master-1 master-2 master-3"
    assert env[PLAN_PATH_ENV] == f"/var/lib/orchestrator/{UNDO_RUN}/plan.json"
    assert {step.act.argv for step in steps if isinstance(step.act, Hook)} == {UNDO_ARGV}


def test_laptop_hook_with_only_start_marker_is_undone() -> None:
    (step,) = undo_steps(undo_target(hook_policy(HookPlace.LAPTOP), {"master-3": f"volumes.hook{BEGUN_SUFFIX}"}))
    assert isinstance(step.act, LocalHook)
    assert (step.host, step.act.argv) == ("master-3", UNDO_ARGV)


def test_hook_without_undo_command_pauses_for_operator() -> None:
    (step,) = undo_steps(undo_target(hook_policy(HookPlace.MASTERS, undo=None), {"master-2": "volumes.hook"}))
    assert isinstance(step.act, Pause)
    assert step.act.answer_flag == VOLUMES_DONE_OPTION


@pytest.mark.parametrize(
    "hook", [hook_policy(HookPlace.MASTERS), hook_policy(HookPlace.LAPTOP), Volumes.PAUSE, Volumes.NONE]
)
def test_unstarted_hook_is_not_undone(hook: Volumes | VolumesHook) -> None:
    assert undo_steps(undo_target(hook, {})) == ()


# --- Markers ----------------------------------------------------------------------------------------------

HOOK_STEP = volumes_phase(plan_with_hook(HookPlace.MASTERS)).steps[0]
LOCAL_STEP = volumes_phase(plan_with_hook(HookPlace.LAPTOP)).steps[0]
ENDED, DIED, RUNNING, WAITING = ActionState.ENDED, ActionState.DIED, ActionState.RUNNING, ActionState.WAITING


def ended(attempt: int, code: int) -> ActionRecord:
    return ActionRecord("volumes.hook", attempt, ENDED, code)


def begun(attempt: int, state: ActionState = ENDED) -> ActionRecord:
    return ActionRecord(f"volumes.hook{BEGUN_SUFFIX}", attempt, state, 0)


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ((), PriorResult.NEVER),
        ((ActionRecord("volumes.hook", 1, WAITING),), PriorResult.NEVER),
        ((ended(1, 0),), PriorResult.DONE),
        ((ended(1, 3),), PriorResult.FAILED),
        ((ended(1, 127),), PriorResult.FAILED),  # command not found, so nothing ran
        ((ended(1, 124),), PriorResult.DIED),  # timed out
        ((ended(1, 137),), PriorResult.DIED),  # SIGKILL
        ((ActionRecord("volumes.hook", 1, DIED),), PriorResult.DIED),
        ((ended(1, 3), ActionRecord("volumes.hook", 2, DIED)), PriorResult.DIED),
        ((ended(2, 0), ActionRecord("volumes.hook", 1, DIED)), PriorResult.DONE),  # confirmed by the operator
    ],
)
def test_only_hooks_own_exit_status_counts_as_result(records: tuple[ActionRecord, ...], expected: PriorResult) -> None:
    assert evaluate_past(HOOK_STEP, records) is expected


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ((begun(1, WAITING),), PriorResult.NEVER),
        ((begun(1),), PriorResult.DIED),
        ((begun(1), ended(1, 0)), PriorResult.DONE),
        ((begun(1), begun(1), ended(1, 0)), PriorResult.DONE),  # only one master got the end marker
        ((begun(1), ended(1, 3)), PriorResult.FAILED),
        ((begun(1), ended(1, 3), begun(2)), PriorResult.DIED),
        ((begun(1), ended(2, 0)), PriorResult.DONE),
    ],
)
def test_laptop_hook_result_follows_start_and_end_markers(
    records: tuple[ActionRecord, ...], expected: PriorResult
) -> None:
    assert evaluate_past(LOCAL_STEP, records) is expected


def test_laptop_hook_result_is_read_from_any_master() -> None:
    records = {"master-1": (), "master-2": (begun(1), ended(1, 0)), "master-3": (begun(1),)}
    assert evaluate_past(LOCAL_STEP, records_for_step(LOCAL_STEP, records)) is PriorResult.DONE
    assert evaluate_past(HOOK_STEP, records_for_step(HOOK_STEP, records)) is PriorResult.NEVER


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
def test_killed_hook_reruns_only_if_rerunnable(step: Step) -> None:
    assert [bool(rerun_refusal(step, prior)) for prior in PriorResult] == [False, False, False, True]
    rerunnable = step.model_copy(update={"rerunnable": True})
    assert not any(rerun_refusal(rerunnable, prior) for prior in PriorResult)


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
def test_operator_can_confirm_only_failed_or_killed_hook(step: Step) -> None:
    answers = frozenset((VOLUMES_DONE_OPTION,))
    assert [prior for prior in PriorResult if is_confirmed(step, prior, answers)] == [
        PriorResult.FAILED,
        PriorResult.DIED,
    ]
    assert not any(is_confirmed(step, prior, frozenset()) for prior in PriorResult)


def test_hook_start_marker_starts_its_phase() -> None:
    restore = plan_with_hook(HookPlace.LAPTOP)
    records = {host: [begun(1)] for host in MASTERS}
    assert restore.phases[last_started_phase(restore, [begun(1)])].name is PhaseName.VOLUMES
    phase_state = phase_states(restore, records)[last_started_phase(restore, [begun(1)])]
    assert (phase_state.state, phase_state.reasons) == (
        ProgressState.DOUBT,
        {"master-1": "interrupted: run /opt/put-back 'all of it'"},
    )


def test_hook_end_marker_on_one_master_is_sufficient() -> None:
    restore = plan_with_hook(HookPlace.LAPTOP)
    earlier_phases = restore.phases[: [phase.name for phase in restore.phases].index(PhaseName.VOLUMES)]
    done = {
        host: [
            ActionRecord(step.name, 1, ENDED, 0)
            for phase in earlier_phases
            for step in phase.steps
            if step.host == host
        ]
        for host in MASTERS
    }
    done["master-2"].append(ended(1, 0))
    done["master-3"].append(ActionRecord("start.lift", 1, ENDED, 0))
    assert missing_markers(restore, done) == {}


# --- Advice after a failure -------------------------------------------------------------------------------

RESUME = f"orchestrator resume -i prod.yml {builders.plan().run}"


def advice_after(*failures):
    error = hook_error(builders.plan(), failures, "/runs/r1")
    assert error.exit_code == 10
    return error.message, render_after("restore -i prod.yml a.db")(error.next_step)


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
def test_hook_that_has_reported_its_failure_is_repeated_by_resume(step: Step) -> None:
    message, command = advice_after(StepResult.from_failed_action(step, ActionOutcome(ActionResult.FAILED, 3)))
    assert message.endswith(f"`resume` runs it again, and with {VOLUMES_DONE_OPTION} skips it as done")
    assert command == RESUME


@pytest.mark.parametrize("step", [HOOK_STEP, LOCAL_STEP])
@pytest.mark.parametrize(
    "outcome", [ActionOutcome(ActionResult.FAILED, 124, "copying"), ActionOutcome(ActionResult.DIED)]
)
def test_hook_with_an_unknown_result_is_printed_with_its_variables(step: Step, outcome: ActionOutcome) -> None:
    message, command = advice_after(StepResult.from_failed_action(step, outcome))
    is_own_status = step is LOCAL_STEP and outcome.result is ActionResult.FAILED
    assert ("timed out after" in message) is (outcome.exit_code == 124 and not is_own_status)
    assert ("exit 124" in message) is is_own_status
    hook, _, resume = command.rpartition(" && ")
    for word in ("ORCHESTRATOR_RUN=", "ORCHESTRATOR_FACTS=/", "/opt/put-back"):
        assert word in hook
    assert resume == f"{RESUME} {VOLUMES_DONE_OPTION}"

    rerunnable = step.model_copy(update={"rerunnable": True})
    assert advice_after(StepResult.from_failed_action(rerunnable, outcome))[1] == RESUME


def test_hook_that_has_only_failed_is_repeated_before_all_are_confirmed() -> None:
    refused = StepResult(HOOK_STEP, False, ProbeAnswer.NO, rerun_refusal(HOOK_STEP, PriorResult.DIED))
    other = HOOK_STEP.model_copy(update={"host": "master-2"})
    failed = StepResult.from_failed_action(other, ActionOutcome(ActionResult.FAILED, 3))
    assert advice_after(failed, refused)[1].count("/opt/put-back") == 2


def test_hook_on_an_unreachable_master_is_never_offered_again() -> None:
    lost = StepResult.from_failed_action(HOOK_STEP, ActionOutcome(ActionResult.LOST))
    died = StepResult.from_failed_action(HOOK_STEP, ActionOutcome(ActionResult.DIED))
    assert hook_error(builders.plan(), [lost, died], "/runs/r1") is None
