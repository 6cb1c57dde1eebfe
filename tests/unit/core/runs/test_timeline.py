"""The outage and the steps of a run, over all its attempts: from the journal, and from the hosts' markers alone."""

from __future__ import annotations

from typing import Any

from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.runs.timeline import (
    Event,
    Outage,
    find_outage,
    marker_events,
    merge_events,
    sort_events,
    step_spans,
)
from tests.support import builders

PLAN = builders.plan()


def at(seconds: int, kind: str, **fields: Any) -> Event:
    return {"at_utc": f"2026-11-22T03:{seconds // 60:02}:{seconds % 60:02}Z", "kind": kind, **fields}


BEGIN = 1795316400.0  # 2026-11-22T03:00:00Z
TWO_ATTEMPTS = (
    at(0, "attempt", attempt="1-a"),
    at(5, "step-started", step="stop.hold/master-1", attempt="1-a"),
    at(10, "step-started", step="stop.unit.kublr/master-1", attempt="1-a"),
    at(12, "step-ended", step="stop.unit.kublr/master-1", attempt="1-a", ok=False, reason="exit 1"),
    at(13, "attempt-ended"),
    {"kind": "torn", "line": 5},
    at(60, "attempt", attempt="2-b"),
    at(61, "step-started", step="stop.unit.kublr/master-1", attempt="2-b"),
    at(62, "step-ended", step="stop.unit.kublr/master-1", attempt="2-b", ok=True),
    at(70, "phase", phase="volumes"),
    at(100, "phase", phase="start"),
    at(110, "barrier", phase="start", answer="yes"),
    at(120, "barrier", phase="api", answer="yes"),
    at(300, "attempt-ended"),
)


def test_the_outage_of_a_resumed_run_begins_in_its_first_attempt() -> None:
    assert find_outage(PLAN, TWO_ATTEMPTS) == Outage(BEGIN + 10, BEGIN + 120)


def test_the_outage_begins_in_an_attempt_of_another_laptop() -> None:
    markers = [event for event in TWO_ATTEMPTS if "step" in event]
    assert find_outage(PLAN, merge_events(TWO_ATTEMPTS[5:], markers)) == Outage(BEGIN + 10, BEGIN + 120)


def test_an_outage_that_goes_on() -> None:
    found = find_outage(PLAN, TWO_ATTEMPTS[:6])
    assert found == Outage(BEGIN + 10)
    assert found is not None
    assert found.seconds(BEGIN + 260) == 250


def test_a_run_that_stopped_nothing_has_no_outage() -> None:
    assert find_outage(PLAN, TWO_ATTEMPTS[:2]) is None


def test_each_attempt_at_a_step_has_its_span() -> None:
    found = {
        (it.step, it.attempt): (it.began_s - BEGIN, it.ended_s and it.ended_s - BEGIN, it.ok)
        for it in step_spans(TWO_ATTEMPTS)
    }
    assert found[("stop.unit.kublr", "1-a")] == (10, 12, False)
    assert found[("stop.unit.kublr", "2-b")] == (61, 62, True)
    assert found[("stop.hold", "1-a")] == (5, None, False)


def test_hosts_tell_the_same_without_the_journal() -> None:
    records = (
        ActionRecord("stop.unit.kublr", 1, ActionState.ENDED, 0),
        ActionRecord("workers.restart", 1, ActionState.RUNNING),
    )
    times = (
        "1795316410 stop.unit.kublr/1-a/started\n1795316412 stop.unit.kublr/1-a/exit\n"
        "1795316520 workers.restart/1-a/started\n$(reboot) x/1/started\n99999999999999 a/1/exit\n"
    )
    events = sort_events(marker_events("master-1", times, records, ahead_s=5))
    assert [it["kind"] for it in events] == ["step-started", "step-ended", "step-started"]
    assert find_outage(PLAN, events) == Outage(BEGIN + 15, BEGIN + 125)
    assert [(it.host, it.ok) for it in step_spans(events)] == [("master-1", True), ("master-1", False)]
