"""The summary of `status` in each phase: progress, what is down, and the operator's choices."""

import pytest

from orchestrator.core.hosts.host_facts import RunLock
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.runs.status import StatusSummary, summarize_status
from orchestrator.core.runs.timeline import Outage
from orchestrator.errors import suggest_command
from tests.support import builders

PLAN = builders.plan(views=builders.masters(quorum=True))
DOWN = Outage(began_s=1000.0)
BEFORE, PAST = "before the point of no return", "past the point of no return"


def records_until(phase: PhaseName, plan: Plan = PLAN) -> dict[str, list[ActionRecord]]:
    """Return the markers of a run that stopped after the first step of ``phase``."""
    records: dict[str, list[ActionRecord]] = {}
    for current in plan.phases:
        steps = (
            current.steps
            if current.name is not phase
            else [step for step in current.steps if step.name == current.steps[0].name]
        )
        for step in steps:
            records.setdefault(step.host, []).append(ActionRecord(step.name, 1, ActionState.ENDED, 0))
        if current.name is phase:
            return records
    raise AssertionError(phase)


def summary_in(phase: PhaseName, outage: Outage | None = DOWN) -> StatusSummary:
    return summarize_status(PLAN, records_until(phase), {}, "", outage, 1250.0)


@pytest.mark.parametrize(
    ("phase", "sentence", "commands"),
    [
        (
            "claim",
            f"STOPPED after phase 1/13 (lock every master for this run), "
            f"{BEFORE}; nothing was stopped; etcd's data is unchanged",
            ("resume", "abort"),
        ),
        (
            "down",
            f"STOPPED in phase 6/13 (stop etcd, and verify that the whole control plane is down), "
            f"{BEFORE}; etcd is down on 3 masters for 4m10s; etcd's data is unchanged",
            ("resume", "abort"),
        ),
        (
            "commit",
            f"STOPPED in phase 8/13 (schedule the restore), "
            f"{BEFORE}; etcd is down on 3 masters for 4m10s; the data from before the restore is kept",
            ("resume", "abort"),
        ),
        (
            "start",
            f"STOPPED in phase 10/13 (start all masters, and verify that each is restored), "
            f"{PAST}; etcd is starting on 3 masters, and is not verified yet; "
            "control plane outage for 4m10s; the data from before the restore is kept",
            ("resume", "rollback"),
        ),
        (
            "workers",
            f"STOPPED after phase 12/13 (reboot the workers, without a drain), "
            f"{PAST}; etcd is running again on every master; the data from before the restore is kept",
            ("resume", "rollback"),
        ),
    ],
)
def test_summary_of_stopped_restore(phase: str, sentence: str, commands: tuple[str, ...]) -> None:
    summary = summary_in(PhaseName(phase))
    assert summary.sentence == sentence
    steps = [(choice.step.command, *choice.step.arguments) for choice in summary.choices]
    assert steps == [(name, builders.RUN) for name in commands]
    assert all(choice.meaning for choice in summary.choices)


def test_duration_is_omitted_without_timestamps() -> None:
    assert "; etcd is down on 3 masters; " in summary_in(PhaseName.KEEP, None).sentence


def test_hold_alone_stops_nothing() -> None:
    assert "nothing was stopped" in summary_in(PhaseName.STOP, None).sentence


def test_run_on_another_laptop_suggests_watching() -> None:
    run_lock = RunLock(builders.RUN, "1-5f1c0a", builders.LAPTOP, "2026-11-22T03:11:02Z", 4)
    summary = summarize_status(PLAN, records_until(PhaseName.KEEP), {"master-1": run_lock}, "", DOWN, 1010.0)
    assert summary.sentence.startswith(
        f"RUNNING in phase 7/13 (move the current data aside) on {builders.LAPTOP}, {BEFORE}; "
    )
    assert [choice.step for choice in summary.choices] == [suggest_command("status", watch=True)]


def test_the_services_are_down_during_the_pause_too():
    assert "down on 3 masters for 4m10s" in summary_in(PhaseName.KEEP, Outage(1000.0, paused_s=210)).sentence
