"""A run's outage and step times across attempts, from the journal or from the hosts' markers alone."""

from typing import Any

from orchestrator.core.inventory.declared import Volumes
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


def event_at(seconds: int, kind: str, **fields: Any) -> Event:
    return {"at_utc": f"2026-11-22T03:{seconds // 60:02}:{seconds % 60:02}Z", "kind": kind, **fields}


START_S = 1795316400.0  # 2026-11-22T03:00:00Z
TWO_ATTEMPTS = (
    event_at(0, "attempt", attempt="1-a"),
    event_at(5, "step-started", step="stop.hold/master-1", attempt="1-a"),
    event_at(10, "step-started", step="stop.unit.kublr/master-1", attempt="1-a"),
    event_at(12, "step-ended", step="stop.unit.kublr/master-1", attempt="1-a", ok=False, reason="exit 1"),
    event_at(13, "attempt-ended"),
    {"kind": "torn", "line": 5},
    event_at(60, "attempt", attempt="2-b"),
    event_at(61, "step-started", step="stop.unit.kublr/master-1", attempt="2-b"),
    event_at(62, "step-ended", step="stop.unit.kublr/master-1", attempt="2-b", ok=True),
    event_at(70, "phase", phase="volumes"),
    event_at(100, "phase", phase="start"),
    event_at(110, "barrier", phase="start", answer="yes"),
    event_at(120, "barrier", phase="api", answer="yes"),
    event_at(300, "attempt-ended"),
)


def test_outage_of_resumed_run_starts_in_first_attempt() -> None:
    assert find_outage(PLAN, TWO_ATTEMPTS) == Outage(START_S + 10, START_S + 120)


def test_outage_may_start_in_attempt_of_another_laptop() -> None:
    markers = [event for event in TWO_ATTEMPTS if "step" in event]
    assert find_outage(PLAN, merge_events(TWO_ATTEMPTS[5:], markers)) == Outage(START_S + 10, START_S + 120)


def test_pause_for_the_volumes_is_no_outage() -> None:
    pausing = builders.plan(builders.inventory(volumes=Volumes.PAUSE))
    assert find_outage(pausing, TWO_ATTEMPTS) == Outage(START_S + 10, START_S + 120, paused_s=30)


def test_ongoing_outage() -> None:
    outage = find_outage(PLAN, TWO_ATTEMPTS[:6])
    assert outage == Outage(START_S + 10)
    assert outage is not None
    assert outage.seconds(START_S + 260) == 250


def test_run_that_stopped_nothing_has_no_outage() -> None:
    assert find_outage(PLAN, TWO_ATTEMPTS[:2]) is None


def test_step_has_one_span_per_attempt() -> None:
    spans = {
        (span.step, span.attempt): (span.began_s - START_S, span.ended_s and span.ended_s - START_S, span.ok)
        for span in step_spans(TWO_ATTEMPTS)
    }
    assert spans[("stop.unit.kublr", "1-a")] == (10, 12, False)
    assert spans[("stop.unit.kublr", "2-b")] == (61, 62, True)
    assert spans[("stop.hold", "1-a")] == (5, None, False)


def test_timeline_from_host_markers_alone() -> None:
    records = (
        ActionRecord("stop.unit.kublr", 1, ActionState.ENDED, 0),
        ActionRecord("workers.restart", 1, ActionState.RUNNING),
    )
    times = (
        "1795316410 stop.unit.kublr/1-a/started\n1795316412 stop.unit.kublr/1-a/exit\n"
        "1795316520 workers.restart/1-a/started\n$(reboot) x/1/started\n99999999999999 a/1/exit\n"
    )
    events = sort_events(marker_events("master-1", times, records, ahead_s=5))
    assert [event["kind"] for event in events] == ["step-started", "step-ended", "step-started"]
    assert find_outage(PLAN, events) == Outage(START_S + 15, START_S + 125)
    assert [(span.host, span.ok) for span in step_spans(events)] == [("master-1", True), ("master-1", False)]
