"""The timeline of a run over all its attempts, from the laptop's journal or from the markers on the hosts.

Markers are converted to journal events, so that the timeline is also available on a laptop without the journal.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, step_name, step_phase
from orchestrator.core.runs.markers import attempt_number
from orchestrator.core.text import format_utc
from orchestrator.core.times import to_unix_time

Event = Mapping[str, Any]
"""One line of the journal, parsed from JSON. Its keys include `kind` and `at_utc`."""

_TIME = re.compile(r"([0-9]{9,11}) ([A-Za-z0-9._-]{1,200})/([0-9]{1,9}(?:-[a-z0-9]{1,32})?)/(started|exit)")


@dataclass(frozen=True, slots=True)
class StepSpan:
    """One attempt at one step on one host.

    Attributes:
        began_s: The start, as a Unix time.
        ended_s: The end, as a Unix time, or None if no end is known.
        reason: Why the step failed, if that is known.
    """

    host: str
    step: str
    attempt: str
    began_s: float
    ended_s: float | None = None
    ok: bool = False
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Outage:
    """The period during which a run kept services down.

    Attributes:
        began_s: The start, as a Unix time.
        ended_s: The end, or None if the outage is ongoing.
        paused_s: The seconds of the period that were spent restoring persistent volumes.
    """

    began_s: float
    ended_s: float | None = None
    paused_s: float = 0.0

    def seconds(self, now_s: float) -> float:
        """Return the duration of the outage, up to ``now_s`` if it is ongoing, excluding pauses."""
        return max(0.0, (self.ended_s or now_s) - self.began_s - self.paused_s)


def event_time(event: Event) -> float | None:
    """Return the event's Unix time, or None if its line in the journal is damaged."""
    try:
        return to_unix_time(str(event.get("at_utc")))
    except ValueError:
        return None


def marker_events(host: str, times: str, records: Sequence[ActionRecord], ahead_s: float = 0) -> Iterator[Event]:
    """Yield journal events for a host's markers.

    ``times`` has one line per marker: `SECONDS STEP/ATTEMPT/started` or `SECONDS STEP/ATTEMPT/exit`. ``ahead_s`` is how
    far the laptop's clock is ahead of the host's clock.
    """
    codes = {(record.step, record.attempt): record.exit_code for record in records}
    for line in times.splitlines():
        if match := _TIME.fullmatch(line.strip()):
            seconds, step, attempt, marker = match.groups()
            event = {"at_utc": format_utc(int(seconds) + ahead_s), "step": f"{step}/{host}", "attempt": attempt}
            if marker == "started":
                yield {**event, "kind": "step-started"}
            else:
                yield {**event, "kind": "step-ended", "ok": codes.get((step, attempt_number(attempt))) == 0}


def sort_events(events: Iterable[Event]) -> tuple[Event, ...]:
    """Sort the events by time. Within one second, the ends of steps come last."""
    return tuple(sorted(events, key=lambda event: (event_time(event) or 0, event.get("kind") == "step-ended")))


def merge_events(journal: Iterable[Event], markers: Iterable[Event]) -> tuple[Event, ...]:
    """Complete this laptop's journal from the markers.

    They add the attempts of other laptops, and the rest of an attempt whose journal breaks off, as on a full disk.
    """
    local_events = [event for event in journal if "at_utc" in event]
    ended = set()
    attempt = None
    for event in local_events:
        if event.get("kind") == "attempt":
            attempt = event.get("attempt")
        elif event.get("kind") == "attempt-ended":
            ended.add(attempt)
    known = set(map(_identity, local_events))
    further = (event for event in markers if event["attempt"] not in ended and _identity(event) not in known)
    return sort_events((*local_events, *further))


def _identity(event: Event) -> tuple[object, ...]:
    return event.get("attempt"), event.get("step"), event.get("kind")


def step_spans(events: Iterable[Event]) -> tuple[StepSpan, ...]:
    """Return a span for each started step, in the order in which the steps started."""
    spans: dict[tuple[str, str, str], StepSpan] = {}
    for event in events:
        at_s = event_time(event)
        step, _, host = str(event.get("step", "")).partition("/")
        if at_s is None or not host:
            continue
        attempt = str(event.get("attempt"))
        key = (host, step, attempt)
        if event["kind"] == "step-started":
            spans[key] = StepSpan(host, step, attempt, at_s)
        elif event["kind"] == "step-ended" and key in spans:
            ended_s = max(at_s, spans[key].began_s)
            reason = str(event.get("reason", ""))
            spans[key] = replace(spans[key], ended_s=ended_s, ok=bool(event.get("ok")), reason=reason)
    return tuple(spans.values())


def seconds_before(attempt: str, began_s: float, events: Iterable[Event]) -> float:
    """Return how old the run was when an attempt began, at the Unix time ``began_s``. It is 0 for the first one."""
    times_s = [event_time(event) for event in events if event.get("attempt", attempt) != attempt]
    return began_s - min((began_s, *filter(None, times_s)))


def find_outage(plan: Plan, events: Iterable[Event]) -> Outage | None:
    """Return the outage of a run, or None if the run has stopped nothing.

    The outage ends when the final check (the barrier) of the api phase passes. If that phase has no barrier, the outage
    ends when the barrier of the start phase has verified every etcd member.
    """
    timed = []
    for event in events:
        at_s = event_time(event)
        if at_s is not None:
            timed.append((at_s, event))
    paused_s = _seconds_in_volumes_phase(timed) if plan.steps_in(PhaseName.VOLUMES) else 0.0
    outage = None
    for at_s, event in timed:
        if outage is None and _starts_outage(event):
            outage = Outage(at_s, paused_s=paused_s)
        if outage and _ends_outage(event, plan):
            return replace(outage, ended_s=at_s)
    return outage


def _starts_outage(event: Event) -> bool:
    if event.get("kind") not in ("step-started", "step-queued"):
        return False
    name = step_name(str(event.get("step")).partition("/")[0])
    return name is not None and name.starts_outage


def _ends_outage(event: Event, plan: Plan) -> bool:
    api = plan.phase(PhaseName.API)
    last_phase = PhaseName.API if api and api.barrier else PhaseName.START
    if event.get("kind") == "barrier":
        return event.get("phase") == last_phase and event.get("answer") == "yes"
    # The hosts' markers record no barriers, but a step of a later phase shows that the barrier has opened.
    order = [phase.name for phase in plan.phases]
    if event.get("kind") != "step-started" or last_phase not in order:
        return False
    later_phases = order[order.index(last_phase) + 1 :]
    return step_phase(str(event.get("step"))) in later_phases


def _seconds_in_volumes_phase(timed: Iterable[tuple[float, Event]]) -> float:
    total_s = 0.0
    began_s = None
    for at_s, event in timed:
        kind = event.get("kind")
        if kind in ("phase", "attempt-ended") and began_s is not None:
            total_s += at_s - began_s
            began_s = None
        if kind == "phase" and event.get("phase") == PhaseName.VOLUMES:
            began_s = at_s
    return total_s
