"""Identifying late masters, and the phase at which a run resumes for them."""

import pytest

from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.report.runs.status import summarize_status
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


def records(*reporters: str, before: int = START) -> dict[str, list[ActionRecord]]:
    """Return markers in which master-3 stopped before phase ``before`` and the others finished.

    The hosts in ``reporters`` have marked master-3 as late.
    """
    markers = {
        host: [ended(step.name) for phase in PLAN.phases for step in phase.steps if step.host == host]
        for host in ("master-1", "master-2")
    }
    markers["master-3"] = [
        ended(step.name) for phase in PLAN.phases[:before] for step in phase.steps if step.host == "master-3"
    ]
    for host in reporters:
        markers[host].append(ended(late_marker("master-3")))
    return markers


def test_run_resumes_at_start_phase_for_late_master() -> None:
    late = records("master-1", "master-2")
    assert late_masters(PLAN, late) == {"master-3"}
    assert next_phase(PLAN, late) == START
    assert missing_markers(PLAN, late) == {}
    assert "(start " in summarize_status(PLAN, late, {}).sentence.split(",")[0]


def test_only_late_master_runs_missed_phases() -> None:
    late = records("master-1", "master-2", before=NAMES.index(PhaseName.KEEP))
    missed = list(missed_phases(PLAN, late))
    assert [phase.name for phase in missed] == ["down", "keep", "commit"]
    assert {step.host for phase in missed for step in phase.steps} == {"master-3"}
    assert {query.host for phase in missed if phase.barrier for query in phase.barrier.looks} == {"master-3"}
    assert missing_markers(PLAN, late) == {}
    keep = phase_states(PLAN, late)[NAMES.index(PhaseName.KEEP)]
    assert (keep.hosts[ProgressState.DONE], keep.hosts[ProgressState.LEFT]) == (("master-1", "master-2"), ("master-3",))


def test_unreachable_late_master_is_not_shown_as_stopped() -> None:
    late = records("master-1", "master-2")
    del late["master-3"]
    assert phase_states(PLAN, late)[NAMES.index(PhaseName.STOP)].hosts[ProgressState.LEFT] == ("master-3",)


def test_master_stays_late_if_one_reporter_is_unreachable() -> None:
    late = records("master-1", "master-2", before=NAMES.index(PhaseName.DOWN))
    del late["master-2"]
    assert late_masters(PLAN, late) == {"master-3"}
    assert missing_markers(PLAN, late, {"master-2"}) == {}


def test_late_master_is_not_released_before_api_phase() -> None:
    started = records("master-1", "master-2", before=NAMES.index(PhaseName.WORKERS))
    assert NAMES[next_phase(PLAN, started)] == PhaseName.API


def test_late_master_without_hold_marker_counts_as_reset() -> None:
    late = records("master-1", "master-2", before=NAMES.index(PhaseName.STOP))
    assert missing_markers(PLAN, late)["master-3"].startswith("phase stop was done")


def test_single_master_cannot_mark_another_late() -> None:
    markers = records("master-1")
    assert late_masters(PLAN, markers) == frozenset()
    assert list(missing_markers(PLAN, markers)) == ["master-3"]


def test_single_master_cannot_mark_all_others_late() -> None:
    markers = records("master-1")
    markers["master-1"].append(ended(late_marker("master-2")))
    assert late_masters(PLAN, markers) == frozenset()


def test_started_master_is_not_late() -> None:
    done = records("master-1", "master-2")
    done["master-3"] += [
        ended(step.name) for phase in PLAN.phases[START:] for step in phase.steps if step.host == "master-3"
    ]
    assert late_masters(PLAN, done) == frozenset()


def test_other_masters_keep_locks_until_late_master_starts() -> None:
    release = PLAN.phases[-1]
    trimmed = without_late(release, {"master-3"})
    assert {step.host for step in trimmed.steps} == {"master-1", "master-2"}
    assert {step.name for step in release.steps} - {step.name for step in trimmed.steps} == {"release.claim"}
    assert not is_released(PLAN, records("master-1", "master-2"))


@pytest.mark.parametrize(("released_count", "name"), [(1, PhaseName.WORKERS), (2, PhaseName.RELEASE)])
def test_single_master_cannot_declare_workers_done(released_count: int, name: PhaseName) -> None:
    """Only workers have markers of the workers phase, so a master's release is merely indirect evidence."""
    before = NAMES.index(PhaseName.WORKERS)
    markers = {
        host: [ended(step.name) for phase in PLAN.phases[:before] for step in phase.steps if step.host == host]
        for host in PLAN.masters
    }
    for host in PLAN.masters[:released_count]:
        markers[host].append(ended(StepName.RELEASE_CLAIM))
    assert NAMES[next_phase(PLAN, markers)] == name


@pytest.mark.parametrize(("masters", "allowed"), [(3, True), (2, True), (1, False)])
def test_only_quorum_may_continue(masters: int, allowed: bool) -> None:
    assert may_continue_with(PLAN, PLAN.masters[:masters]) is allowed


def test_aided_restore_waits_for_all_masters() -> None:
    assert not may_continue_with(make_plan(INVENTORY, RUN), PLAN.masters)
