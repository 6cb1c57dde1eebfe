"""Which masters a run has gone on without, and where it continues for them."""

from __future__ import annotations

import pytest

from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.report.run_status import summarize_status
from orchestrator.core.runs.late import (
    late_marker,
    late_masters,
    may_continue_with,
    missed_phases,
    next_phase,
    without_late,
)
from orchestrator.core.runs.status import ProgressState, is_released, missing_markers, phase_states
from tests.sim.cluster import INVENTORY, RUN, make_plan

PLAN = make_plan(INVENTORY, RUN, manual=True)
NAMES = [phase.name for phase in PLAN.phases]
START = NAMES.index(PhaseName.START)


def ended(step: str) -> ActionRecord:
    return ActionRecord(step, 1, ActionState.ENDED, 0)


def records(*told: str, before: int = START) -> dict[str, list[ActionRecord]]:
    """Master-3 has done everything before that phase, the others everything. Those in ``told`` name it as late."""
    found = {
        host: [ended(step.name) for phase in PLAN.phases for step in phase.steps if step.host == host]
        for host in ("master-1", "master-2")
    }
    found["master-3"] = [
        ended(step.name) for phase in PLAN.phases[:before] for step in phase.steps if step.host == "master-3"
    ]
    for host in told:
        found[host].append(ended(late_marker("master-3")))
    return found


def test_a_run_continues_at_the_start_for_its_late_master() -> None:
    late = records("master-1", "master-2")
    assert late_masters(PLAN, late) == {"master-3"}
    assert next_phase(PLAN, late) == START
    assert missing_markers(PLAN, late) == {}
    assert " start" in summarize_status(PLAN, late, {}).sentence.split(",")[0]


def test_a_late_master_alone_goes_through_the_phases_that_it_has_missed() -> None:
    late = records("master-1", "master-2", before=NAMES.index(PhaseName.KEEP))
    missed = list(missed_phases(PLAN, late))
    assert [phase.name for phase in missed] == ["down", "keep", "commit"]
    assert {step.host for phase in missed for step in phase.steps} == {"master-3"}
    assert {look.host for phase in missed if phase.barrier for look in phase.barrier.looks} == {"master-3"}
    assert missing_markers(PLAN, late) == {}
    keep = phase_states(PLAN, late)[NAMES.index(PhaseName.KEEP)]
    assert (keep.hosts[ProgressState.DONE], keep.hosts[ProgressState.LEFT]) == (("master-1", "master-2"), ("master-3",))


def test_a_late_master_that_does_not_answer_is_not_shown_as_stopped() -> None:
    late = records("master-1", "master-2")
    del late["master-3"]
    assert phase_states(PLAN, late)[NAMES.index(PhaseName.STOP)].hosts[ProgressState.LEFT] == ("master-3",)


def test_a_master_stays_late_if_one_of_those_that_know_it_is_silent() -> None:
    late = records("master-1", "master-2", before=NAMES.index(PhaseName.DOWN))
    del late["master-2"]
    assert late_masters(PLAN, late) == {"master-3"}
    assert missing_markers(PLAN, late, {"master-2"}) == {}


def test_a_late_master_is_not_released_before_its_api_server_is_seen() -> None:
    started = records("master-1", "master-2", before=NAMES.index(PhaseName.WORKERS))
    assert NAMES[next_phase(PLAN, started)] == PhaseName.API


def test_a_late_master_without_the_marker_of_its_hold_was_reset() -> None:
    late = records("master-1", "master-2", before=NAMES.index(PhaseName.STOP))
    assert missing_markers(PLAN, late)["master-3"].startswith("stop.hold was done")


def test_one_master_alone_does_not_make_another_late() -> None:
    told = records("master-1")
    assert late_masters(PLAN, told) == frozenset()
    assert list(missing_markers(PLAN, told)) == ["master-3"]


def test_one_master_alone_does_not_make_all_others_late() -> None:
    told = records("master-1")
    told["master-1"].append(ended(late_marker("master-2")))
    assert late_masters(PLAN, told) == frozenset()


def test_a_late_master_that_is_started_is_late_no_more() -> None:
    done = records("master-1", "master-2")
    done["master-3"] += [
        ended(step.name) for phase in PLAN.phases[START:] for step in phase.steps if step.host == "master-3"
    ]
    assert late_masters(PLAN, done) == frozenset()


def test_the_others_keep_their_claims_until_the_late_master_is_started() -> None:
    release = PLAN.phases[-1]
    left = without_late(release, {"master-3"})
    assert {step.host for step in left.steps} == {"master-1", "master-2"}
    assert {step.name for step in release.steps} - {step.name for step in left.steps} == {"release.claim"}
    assert not is_released(PLAN, records("master-1", "master-2"))


@pytest.mark.parametrize(("told", "name"), [(1, PhaseName.WORKERS), (2, PhaseName.RELEASE)])
def test_no_master_alone_says_that_the_workers_are_done(told: int, name: PhaseName) -> None:
    """Masters have markers of their own up to that phase; of the workers nobody has any but they themselves."""
    before = NAMES.index(PhaseName.WORKERS)
    found = {
        host: [ended(step.name) for phase in PLAN.phases[:before] for step in phase.steps if step.host == host]
        for host in PLAN.masters
    }
    for host in PLAN.masters[:told]:
        found[host].append(ended(StepName.RELEASE_CLAIM))
    assert NAMES[next_phase(PLAN, found)] == name


@pytest.mark.parametrize(("masters", "may"), [(3, True), (2, True), (1, False)])
def test_only_a_quorum_goes_on(masters: int, may: bool) -> None:
    assert may_continue_with(PLAN, PLAN.masters[:masters]) is may


def test_an_aided_restore_waits_for_all() -> None:
    assert not may_continue_with(make_plan(INVENTORY, RUN), PLAN.masters)
