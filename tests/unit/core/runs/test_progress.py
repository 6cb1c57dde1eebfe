"""Deriving a run's progress from the hosts' markers, and mapping failures to errors."""

import pytest

from orchestrator.core.model.call import Exec
from orchestrator.core.model.outcome import (
    ActionOutcome,
    ActionRecord,
    ActionResult,
    ActionState,
    ProbeAnswer,
    ProbeVerdict,
)
from orchestrator.core.model.plan import Order, Phase, Probe, Push, Query, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.runs.status import summarize_status
from orchestrator.core.runs.phases import PHASES, last_started_phase, point_of_no_return
from orchestrator.core.runs.progress import (
    PriorResult,
    barrier_error,
    batchable_step_count,
    evaluate_past,
    group_by_host,
    phase_rounds,
    rerun_refusal,
    step_failure_error,
    trailing_query,
)
from orchestrator.core.runs.result import StepResult
from orchestrator.core.runs.status import missing_markers, phase_states
from orchestrator.core.text import one_per_line
from orchestrator.core.timeouts import STAGGER_S
from orchestrator.errors import (
    HaltedError,
    LockedError,
    OrchestratorError,
    UnreachableError,
    UnverifiedError,
    suggest_command,
)
from tests.support.builders import inventory, masters, plan


def step(name: str = "keep.copy", host: str = "master-1", *, rerunnable: bool = False, push: bool = False) -> Step:
    action = Push(path="/x") if push else Exec(argv=("true",))
    return Step(id=f"{name}/{host}", host=host, title="do it", act=action, rerunnable=rerunnable)


def record(attempt: int, state: ActionState, exit_code: int | None = None, name: str = "keep.copy") -> ActionRecord:
    return ActionRecord(name, attempt, state, exit_code)


ENDED, WAITING, RUNNING, DIED = ActionState.ENDED, ActionState.WAITING, ActionState.RUNNING, ActionState.DIED


@pytest.mark.parametrize(
    ("records", "expected"),
    [
        ((), PriorResult.NEVER),
        ((record(1, WAITING),), PriorResult.NEVER),
        ((record(1, ENDED, 0),), PriorResult.DONE),
        ((record(1, ENDED, 3),), PriorResult.FAILED),
        ((record(1, DIED),), PriorResult.DIED),
        ((record(1, RUNNING),), PriorResult.DIED),  # belongs to an attempt that has ended
        ((record(2, ENDED, 0), record(1, DIED)), PriorResult.DONE),  # the order of the records is irrelevant
        ((record(2, DIED), record(1, ENDED, 0)), PriorResult.DIED),
        ((record(10, ENDED, 1), record(9, ENDED, 0)), PriorResult.FAILED),
        ((record(2, WAITING), record(1, ENDED, 0)), PriorResult.DONE),  # only attempts that started the step count
        ((record(1, ENDED, 0, name="keep.other"),), PriorResult.NEVER),
    ],
)
def test_newest_attempt_decides(records: tuple[ActionRecord, ...], expected: PriorResult) -> None:
    assert evaluate_past(step(), records) is expected


@pytest.mark.parametrize("prior", list(PriorResult))
@pytest.mark.parametrize(("rerunnable", "push"), [(False, False), (True, False), (False, True)])
def test_dead_or_failed_step_reruns_only_if_safe(prior: PriorResult, rerunnable: bool, push: bool) -> None:
    refusal = rerun_refusal(step(rerunnable=rerunnable, push=push), prior)
    assert bool(refusal) is (prior in (PriorResult.DIED, PriorResult.FAILED) and not rerunnable and not push)
    if refusal:
        assert refusal.startswith(f"it {prior} in an earlier attempt")


def test_steps_of_each_host_keep_their_order() -> None:
    steps = [step("a.x", "m1"), step("a.x", "m2"), step("a.y", "m1")]
    assert [[planned.id for planned in steps] for steps in group_by_host(steps)] == [["a.x/m1", "a.y/m1"], ["a.x/m2"]]


QUERY = Query(host="master-1", call=Exec(argv=("true",)))


@pytest.mark.parametrize(
    ("steps", "number"),
    [
        ((step("down.a"), step("down.b"), step("down.c")), 3),
        ((step("down.a"),), 1),
        ((step("claim.take"), step("claim.take", "master-2")), 1),
        ((step("commit.a"), step("commit.b", push=True)), 1),
        ((step("commit.a", push=True), step("commit.b")), 1),
        ((step("start.a").model_copy(update={"done_if": Probe(looks=(QUERY,), wait_s=9)}), step("start.b")), 1),
        ((step("start.a").model_copy(update={"done_if": Probe(looks=(QUERY,))}), step("start.b")), 2),
        ((step("start.a"), step("keep.copy")), 1),  # an earlier attempt started keep.copy
    ],
)
def test_steps_are_batched_unless_a_check_is_needed_between_them(steps: tuple[Step, ...], number: int) -> None:
    records = {"master-1": [record(1, DIED)]}
    assert batchable_step_count(steps, records, time_has_passed=False) == number


def test_resumed_run_does_not_batch_steps_with_probes() -> None:
    updates = {"done_if": Probe(looks=(QUERY,))}, {"requires": Probe(looks=(QUERY,))}
    for update in updates:
        steps = (step("down.a"), step("down.b").model_copy(update=update))
        assert batchable_step_count(steps, {}, time_has_passed=False) == 2
        assert batchable_step_count(steps, {}, time_has_passed=True) == 1
    assert batchable_step_count((step("down.a"), step("down.b")), {}, time_has_passed=True) == 2


def test_next_query_is_sent_with_preceding_step() -> None:
    queries = {host: Query(host=host, call=Exec(argv=("test", "-e", "/x"))) for host in ("master-1", "master-2")}
    barrier, last = Probe(looks=tuple(queries.values())), step("down.b")
    phase = Phase(name=PhaseName.DOWN, title="", steps=(step("down.a"), last, step(host="master-2")), barrier=barrier)
    assert trailing_query(last, phase) == queries["master-1"]
    assert trailing_query(phase.steps[0], phase) is None
    waiting = last.model_copy(update={"done_if": Probe(looks=(QUERY,), wait_s=5)})
    assert trailing_query(waiting, phase) == QUERY
    with_dwell = phase.model_copy(update={"barrier": barrier.model_copy(update={"dwell_s": 2})})
    assert trailing_query(last, with_dwell) is None
    pushed = step("down.b", push=True)
    assert trailing_query(pushed, phase.model_copy(update={"steps": (pushed,)})) is None


def test_kubelets_start_in_parallel_and_members_staggered() -> None:
    hosts = ("m1", "m2")
    lifts = [step("start.lift", host) for host in hosts]
    admits = [step("start.admit", host).model_copy(update={"in_turn": True}) for host in hosts]
    phase = Phase(name=PhaseName.START, title="", steps=(*lifts, *admits), order=Order.STAGGERED)
    assert list(phase_rounds(phase)) == [(lifts, 0.0), (admits, STAGGER_S)]
    parallel = phase.model_copy(update={"order": Order.PARALLEL})
    assert list(phase_rounds(parallel)) == [((*lifts, *admits), 0.0)]


FAILED = StepResult.from_failed_action(step(), ActionOutcome(ActionResult.FAILED, 3, "the copy differs\n"))
LOST = StepResult.from_failed_action(step(host="master-2"), ActionOutcome(ActionResult.LOST, detail="unreachable"))
LOCKED = StepResult.from_failed_action(step(), ActionOutcome(ActionResult.FAILED, 11, "held by run r0"))
UNMET_PRECONDITION = StepResult.from_failed_probe(
    step(), ProbeVerdict(ProbeAnswer.NO, {"master-1": "restore.db is not there"})
)
LATE = StepResult.from_failed_probe(
    step(), ProbeVerdict(ProbeAnswer.NO, {"master-1": "no response yet"}), ActionOutcome(ActionResult.DONE, 0)
)
WRONG = StepResult.from_failed_probe(step(), ProbeVerdict(ProbeAnswer.WRONG, {"master-1": "another hash"}))


@pytest.mark.parametrize(
    ("phase", "failures", "error", "code"),
    [
        (PhaseName.CLAIM, (LOCKED,), LockedError, 11),
        (PhaseName.CLAIM, (LOCKED, LOST), LockedError, 11),
        (PhaseName.CLAIM, (LOST,), UnreachableError, 4),
        (PhaseName.CLAIM, (FAILED,), OrchestratorError, 1),
        (PhaseName.KEEP, (FAILED,), HaltedError, 10),
        (PhaseName.KEEP, (LOCKED,), HaltedError, 10),
        (PhaseName.STOP, (LOST,), HaltedError, 10),
        (PhaseName.START, (FAILED,), HaltedError, 10),
        (PhaseName.START, (UNMET_PRECONDITION,), HaltedError, 10),
        (PhaseName.START, (LATE,), UnverifiedError, 20),
        (PhaseName.START, (FAILED, WRONG), UnverifiedError, 20),
        (PhaseName.START, (WRONG, LOST), HaltedError, 10),
        (PhaseName.WORKERS, (FAILED,), HaltedError, 10),
    ],
)
def test_step_failures_map_to_error_and_exit_code(
    phase: PhaseName, failures: tuple[StepResult, ...], error: type[OrchestratorError], code: int
) -> None:
    actual = step_failure_error(phase, failures, "r1")
    assert (type(actual), actual.exit_code) == (error, code)
    assert actual.message.startswith(
        one_per_line(
            f"phase {phase}", [f"{failure.step.host}: {failure.step.title}: {failure.reason}" for failure in failures]
        )
    )
    assert ("`status` shows the alternatives" in actual.message) is (code == 20)
    assert actual.next_step == (suggest_command("status") if code == 11 else suggest_command("resume", "r1"))


@pytest.mark.parametrize(
    ("phase", "answer", "code"),
    [
        (PhaseName.KEEP, ProbeAnswer.NO, 10),
        (PhaseName.START, ProbeAnswer.UNKNOWN, 10),
        (PhaseName.START, ProbeAnswer.NO, 20),
        (PhaseName.START, ProbeAnswer.WRONG, 20),
    ],
)
def test_failed_barrier_maps_to_exit_code(phase: PhaseName, answer: ProbeAnswer, code: int) -> None:
    error = barrier_error(phase, ProbeVerdict(answer, {"master-2": "no quorum"}), "r1")
    assert (error.exit_code, error.next_step) == (code, suggest_command("resume", "r1"))
    assert error.message.startswith(f"phase {phase}: master-2: no quorum")
    assert ("`status` shows the alternatives" in error.message) is (code == 20)


# --- Where a run resumes --------------------------------------------------------------------------------

PLAN = plan(inventory(), masters(quorum=True), overrides=frozenset(("quorum-healthy",)))
ORDER = [phase.name for phase in PLAN.phases]


def test_phase_order_matches_phase_table() -> None:
    assert ORDER == list(PHASES) == list(PhaseName)


@pytest.mark.parametrize("phase", [phase for phase in PLAN.phases if phase.steps], ids=lambda phase: phase.name.value)
def test_run_resumes_in_last_started_phase(phase: Phase) -> None:
    index = PLAN.phases.index(phase)
    started = [record(1, ENDED, 0, name=step.name) for earlier in PLAN.phases[:index] for step in earlier.steps] + [
        record(1, RUNNING, name=PLAN.phases[index].steps[0].name)
    ]
    assert last_started_phase(PLAN, started) == index
    assert last_started_phase(PLAN, started[::-1]) == index


def test_run_without_markers_starts_at_first_phase() -> None:
    assert last_started_phase(PLAN, ()) == 0
    assert last_started_phase(PLAN, (record(1, ENDED, 0, name="attempt.end"),)) == 0


def test_start_phase_is_point_of_no_return() -> None:
    phase = point_of_no_return(PLAN)
    assert phase is not None
    assert phase.name is PhaseName.START
    assert all(phase.destructive for phase in PLAN.phases[ORDER.index(PhaseName.START) :])


def test_run_is_open_until_last_step_is_done() -> None:
    done: dict[str, list[ActionRecord]] = {}
    for phase in PLAN.phases:
        for planned in phase.steps:
            done.setdefault(planned.host, []).append(record(1, ENDED, 0, name=planned.name))
    assert not summarize_status(PLAN, done, {}).is_open
    done["master-2"] = done["master-2"][:-1]
    assert summarize_status(PLAN, done, {}).choices[0].step == suggest_command("resume", PLAN.run)
    assert phase_states(PLAN, done)[-1].reasons == {"master-2": "pending: unlock the host"}


def test_undone_run_cannot_be_resumed() -> None:
    summary = summarize_status(PLAN, {}, {}, "r2")
    assert (summary.is_open, summary.sentence, summary.choices[0].step) == (
        False,
        "UNDONE by run r2",
        suggest_command("status", "r2"),
    )


def _done_before(phase: PhaseName) -> dict[str, list[ActionRecord]]:
    done: dict[str, list[ActionRecord]] = {}
    for earlier in PLAN.phases[: ORDER.index(phase)]:
        for planned in earlier.steps:
            done.setdefault(planned.host, []).append(record(1, ENDED, 0, name=planned.name))
    return done


def test_reinstalled_master_is_detected() -> None:
    done = _done_before(PhaseName.START)
    assert missing_markers(PLAN, done) == {}
    del done["master-2"]
    assert list(missing_markers(PLAN, done)) == ["master-2"]


def test_master_reverted_to_earlier_state_is_detected() -> None:
    done = _done_before(PhaseName.START)
    done["master-3"] = [marker for marker in done["master-3"] if marker.step != "keep.copy"]
    missing = missing_markers(PLAN, done)
    assert list(missing) == ["master-3"]
    assert missing["master-3"].startswith("phase keep was done, but its marker is missing")


def test_unfinished_step_of_current_phase_is_not_a_missing_marker() -> None:
    done = _done_before(PhaseName.START)
    done["master-1"] = [marker for marker in done["master-1"] if marker.step != "commit.schedule"]
    assert missing_markers(PLAN, done) == {}
