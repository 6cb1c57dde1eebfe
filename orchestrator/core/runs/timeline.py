"""A run in time, over all its attempts: from the laptop's journal, or from the markers on the hosts. Pure.

Both are told as the journal's events, so that everything derived from them works on any laptop.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, phase_of, step_name
from orchestrator.core.runs.markers import number
from orchestrator.core.text import format_utc

Event = Mapping[str, Any]

_TIME = re.compile(r"([0-9]{9,11}) ([A-Za-z0-9._-]{1,200})/([0-9]{1,9}(?:-[a-z0-9]{1,32})?)/(started|exit)")


@dataclass(frozen=True, slots=True)
class Span:
    """One attempt at one step on one host, in seconds since 1970. Without ``ended_s`` no end is known."""

    host: str
    step: str
    attempt: str
    began_s: float
    ended_s: float | None = None
    ok: bool = False
    reason: str = ""


@dataclass(frozen=True, slots=True)
class Outage:
    """The time without the services that the run stopped, in seconds since 1970. Without ``ended_s`` it goes on.
    ``paused_s`` of it were the operator's, for persistent volumes."""

    began_s: float
    ended_s: float | None = None
    paused_s: float = 0.0

    def seconds(self, now_s: float) -> float:
        """How long it lasted, or lasts until now, without pauses."""
        return max(0.0, (self.ended_s or now_s) - self.began_s - self.paused_s)


def seconds_of(event: Event) -> float | None:
    """When an event happened; None for a line of the journal that is damaged."""
    try:
        return moment(str(event.get("at_utc")))
    except ValueError:
        return None


def moment(text: str) -> float:
    """Parse `2026-11-22T03:10:07Z` -> seconds since 1970. Raises ValueError."""
    return datetime.fromisoformat(text).timestamp()


def marker_events(host: str, times: str, records: Sequence[ActionRecord], ahead_s: float = 0) -> Iterator[Event]:
    """The events that a host's markers tell. ``times`` has lines `SECONDS STEP/ATTEMPT/started` and `.../exit`;
    ``ahead_s`` is how much the laptop's clock is ahead of the host's."""
    codes = {(record.step, record.attempt): record.exit_code for record in records}
    for line in times.splitlines():
        if found := _TIME.fullmatch(line.strip()):
            seconds, step, attempt, marker = found.groups()
            event = {"at_utc": format_utc(int(seconds) + ahead_s), "step": f"{step}/{host}", "attempt": attempt}
            if marker == "started":
                yield {**event, "kind": "step-started"}
            else:
                yield {**event, "kind": "step-ended", "ok": codes.get((step, number(attempt))) == 0}


def in_time(events: Iterable[Event]) -> tuple[Event, ...]:
    """The events in the order of their times; those of one second begin before they end."""
    return tuple(sorted(events, key=lambda it: (seconds_of(it) or 0, it.get("kind") == "step-ended")))


def all_attempts(journal: Iterable[Event], markers: Iterable[Event]) -> tuple[Event, ...]:
    """This laptop's journal, and what the hosts' markers tell of the attempts of other laptops."""
    whole = [event for event in journal if "at_utc" in event]
    ours = {event.get("attempt") for event in whole}
    return in_time((*whole, *(event for event in markers if event["attempt"] not in ours)))


def spans(events: Iterable[Event]) -> tuple[Span, ...]:
    """The steps that began, in their order, with their ends."""
    found: dict[tuple[str, str], Span] = {}
    for event in events:
        at_s, (step, _, host) = seconds_of(event), str(event.get("step", "")).partition("/")
        key = str(event.get("step")), str(event.get("attempt"))
        if at_s is None or not host:
            continue
        if event["kind"] == "step-started":
            found[key] = Span(host, step, key[1], at_s)
        elif event["kind"] == "step-ended" and key in found:
            began_s, ok = found[key].began_s, bool(event.get("ok"))
            found[key] = Span(host, step, key[1], began_s, max(at_s, began_s), ok, str(event.get("reason", "")))
    return tuple(found.values())


def outage(plan: Plan, events: Iterable[Event]) -> Outage | None:
    """The outage of a run; None if it has stopped nothing.

    It ends with the barrier that sees every API server ready and the controllers running, or if none is asked, every
    member proven.
    """
    api = plan.phase(PhaseName.API)
    last = PhaseName.API if api and api.barrier else PhaseName.START
    order = [phase.name for phase in plan.phases]
    later = set(order[order.index(last) + 1 :]) if last in order else set()
    began_s = ended_s = pause_s = None
    paused_s = 0.0
    for event in events:
        at_s, kind = seconds_of(event), event.get("kind")
        if at_s is None:
            continue
        if kind in ("phase", "attempt-ended") and pause_s is not None:
            paused_s, pause_s = paused_s + at_s - pause_s, None
        volumes = plan.phase(PhaseName.VOLUMES)
        if kind == "phase" and event.get("phase") == PhaseName.VOLUMES and volumes and volumes.steps:
            pause_s = at_s
        if kind == "step-started" and began_s is None and _stops(str(event.get("step"))):
            began_s = at_s
        is_up = kind == "barrier" and event.get("phase") == last and event.get("answer") == "yes"
        is_past = kind == "step-started" and phase_of(str(event.get("step"))) in later
        if began_s is not None and ended_s is None and (is_up or is_past):
            ended_s = at_s
    return None if began_s is None else Outage(began_s, ended_s, paused_s)


def _stops(step: str) -> bool:
    name = step_name(step.partition("/")[0])
    return name is not None and name.starts_outage
