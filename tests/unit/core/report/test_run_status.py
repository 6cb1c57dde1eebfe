"""What `status` says first, in every phase: how far the run is, what does not serve, and each way on."""

from __future__ import annotations

import pytest

from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.run_status import StatusSummary, summarize_status
from orchestrator.core.runs.timeline import Outage
from tests.support import builders

PLAN = builders.plan(views=builders.masters(quorum=True))
DOWN = Outage(began_s=1000.0)
BEFORE, PAST = "before the point of no return", "past the point of no return"


def reached(phase: PhaseName, plan: Plan = PLAN) -> dict[str, list[ActionRecord]]:
    """The markers of a run that stopped after the first step of a phase."""
    records: dict[str, list[ActionRecord]] = {}
    for it in plan.phases:
        steps = it.steps if it.name is not phase else [step for step in it.steps if step.name == it.steps[0].name]
        for step in steps:
            records.setdefault(step.host, []).append(ActionRecord(step.name, 1, ActionState.ENDED, 0))
        if it.name is phase:
            return records
    raise AssertionError(phase)


def seen(phase: PhaseName, outage: Outage | None = DOWN) -> StatusSummary:
    return summarize_status(PLAN, reached(phase), {}, "", outage, 1250.0)


@pytest.mark.parametrize(
    ("phase", "sentence", "ways"),
    [
        ("claim", f"STOPPED after 1/13 claim, {BEFORE}; nothing was stopped; old data in place", ("resume", "abort")),
        (
            "down",
            f"STOPPED in 6/13 down, {BEFORE}; etcd is down on 3 masters for 4m10s; old data in place",
            ("resume", "abort"),
        ),
        (
            "commit",
            f"STOPPED in 8/13 commit, {BEFORE}; etcd is down on 3 masters for 4m10s; old data kept",
            ("resume", "abort"),
        ),
        (
            "start",
            f"STOPPED in 10/13 start, {PAST}; etcd is starting on 3 masters, and not proven; "
            "outage for 4m10s; old data kept",
            ("resume", "rollback"),
        ),
        (
            "workers",
            f"STOPPED after 12/13 workers, {PAST}; etcd runs again on every master; old data kept",
            ("resume", "rollback"),
        ),
    ],
)
def test_a_stopped_restore(phase: str, sentence: str, ways: tuple[str, ...]) -> None:
    found = seen(PhaseName(phase))
    assert found.sentence == sentence
    assert tuple(way.command.words for way in found.choices) == tuple((way, builders.RUN) for way in ways)
    assert all(way.meaning for way in found.choices)


def test_without_times_no_duration_is_made_up() -> None:
    assert "; etcd is down on 3 masters; " in seen(PhaseName.KEEP, None).sentence


def test_a_hold_alone_stops_nothing() -> None:
    assert "nothing was stopped" in seen(PhaseName.STOP, None).sentence


def test_another_laptop_is_followed_not_taken_over() -> None:
    claim = Claim(builders.RUN, "1-5f1c0a", builders.LAPTOP, "2026-11-22T03:11:02Z", 4)
    found = summarize_status(PLAN, reached(PhaseName.KEEP), {"master-1": claim}, "", DOWN, 1010.0)
    assert found.sentence.startswith(f"RUNNING in 7/13 keep on {builders.LAPTOP}, {BEFORE}; ")
    assert [way.command.words for way in found.choices] == [("status", "--watch")]
