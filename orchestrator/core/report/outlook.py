"""The state of an open run in one sentence, and the ways to go on from there. Pure.

The status of a run in words, for people. Pure.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.hosts.host_facts import Claim
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, phase_of, step_name
from orchestrator.core.report.plan import heading
from orchestrator.core.runs.down import Down
from orchestrator.core.runs.late import late_masters, next_phase
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.phases import point_of_no_return
from orchestrator.core.runs.status import State, is_released, phase_states
from orchestrator.core.runs.timeline import Outage
from orchestrator.core.runs.way_out import take_over, way_out
from orchestrator.core.text import format_duration, join_names, pluralize, printable
from orchestrator.errors import NextStep, suggest_command


@dataclass(frozen=True, slots=True)
class Way:
    """A command that goes on from here, and what it means."""

    command: NextStep
    meaning: str


@dataclass(frozen=True, slots=True)
class Outlook:
    """What an operator must know first: one sentence, and each way on, the usual one first. ``is_open``: something is
    left to do. ``down`` is what is still down because of the run, by host."""

    sentence: str
    ways: tuple[Way, ...] = ()
    is_open: bool = True
    down: Down = field(default_factory=dict)


def outlook(
    plan: Plan,
    records: Records,
    claims: Mapping[str, Claim],
    undone_by: str = "",
    outage: Outage | None = None,
    now_s: float = 0,
    down: Down | None = None,
) -> Outlook:
    """The state of a run by the markers on its hosts."""
    down = down or {}
    if undone_by:
        way = Way(suggest_command("status", undone_by), "shows the run that has undone this one")
        return Outlook(f"UNDONE by run {undone_by}", (way,), is_open=False)
    if is_released(plan, records):
        way = Way(suggest_command("runs"), "lists all runs, and what can still be undone")
        return Outlook(f"COMPLETE: {plan.kind} planned at {plan.made_at_utc}", (way,), is_open=False, down=down)
    holder = next((claim for claim in claims.values() if claim.is_held), None)
    index = next_phase(plan, records)
    phase, hosts = plan.phases[index], phase_states(plan, records)[index].hosts
    is_through = [state for state, names in hosts.items() if names] == [State.DONE]
    verb = "RUNNING in" if holder else "STOPPED after" if is_through else "STOPPED in"
    where = f" on {holder.laptop}" if holder else ""
    parts = [f"{verb} {heading(plan, phase)}{where}{_border(plan, phase.name)}"]
    parts += [_services(plan, records, phase.name, outage, now_s), _old_data(plan, phase.name)]
    sentence = "; ".join(part for part in parts if part)
    if holder:
        return Outlook(sentence, (Way(suggest_command("status", "--watch"), "follows it from here"),), down=down)
    return Outlook(sentence, _ways(plan, records, phase.name), down=down)


def _border(plan: Plan, name: PhaseName) -> str:
    """On which side of the point of no return the run is; an undo has none."""
    border = point_of_no_return(plan) if plan.snapshot else None
    if border is None:
        return ""
    names = [phase.name for phase in plan.phases]
    is_past = names.index(name) >= names.index(border.name)
    return f", {'past' if is_past else 'before'} the point of no return"


def _services(plan: Plan, records: Records, name: PhaseName, outage: Outage | None, now_s: float) -> str:
    """What does not serve, on how many masters and for how long."""
    down = [host for host, found in records.items() if host in plan.masters and any(_stops(it.step) for it in found)]
    if not down:
        return f"services are as run {plan.undoes} left them" if plan.undoes else "nothing was stopped"
    names = [phase.name for phase in plan.phases]
    is_up = outage is not None and outage.ended_s is not None
    if is_up or (PhaseName.START in names and names.index(name) > names.index(PhaseName.START)):
        late = join_names(sorted(late_masters(plan, records)))
        return f"etcd runs again on every master{f' but {late}' if late else ''}"
    lasts = f" for {format_duration(outage.seconds(now_s))}" if outage else ""
    masters = pluralize(len(down), "master")
    match name:
        case PhaseName.STOP:
            return f"the control plane is down on {masters}{lasts}"
        case PhaseName.START:
            return f"etcd is starting on {masters}, and not proven{f'; outage{lasts}' if lasts else ''}"
    return f"etcd is down on {masters}{lasts}"


def _stops(step: str) -> bool:
    name = step_name(step)
    return name is not None and name.starts_outage


def _old_data(plan: Plan, name: PhaseName) -> str:
    names = [phase.name for phase in plan.phases]
    if plan.kind != "restore" or PhaseName.KEEP not in names:
        return ""
    return "old data kept" if names.index(name) >= names.index(PhaseName.KEEP) else "old data in place"


def _ways(plan: Plan, records: Records, name: PhaseName) -> tuple[Way, ...]:
    resume = Way(suggest_command("resume", plan.run), "continues from here")
    other = way_out(plan, name)
    is_stopped = any(phase_of(record.step) is PhaseName.STOP for found in records.values() for record in found)
    abort = (
        "starts the masters on their old data; nothing is lost" if is_stopped else "frees the masters; nothing is lost"
    )
    meanings = {
        "abort": "puts the old files back, and frees the masters" if plan.kind == "put-back" else abort,
        "rollback": "stops all masters and puts the old data back; what was written since the restore is lost",
        "restore": "if this run cannot finish: restores the snapshot again in a new run, which takes over",
        "unlock": "gives up, and frees the masters",
    }
    way = Way(other, meanings[other.words[0]])
    if plan.can_run:
        return resume, way
    if other.words[0] == "rollback":
        return Way(take_over(plan, name), "completes the restore in a new run: this one cannot be resumed"), way
    return (way,)


def holder_lines(hosts: Sequence[str], claims: Mapping[str, Claim], silent: Sequence[str] = ()) -> tuple[str, ...]:
    """A line for each attempt with the hosts that it holds, and a line for the hosts that do not answer."""
    by_holder: dict[tuple[str, str, str] | None, list[str]] = {}
    for host in (host for host in hosts if host not in silent):
        claim = claims.get(host)
        by_holder.setdefault((claim.run, claim.attempt, claim.laptop) if claim else None, []).append(host)
    lines = [
        printable(f"{join_names(names)}: {_holder_words([claims[name] for name in names if name in claims])}")
        for names in by_holder.values()
    ]
    unheard = [host for host in hosts if host in silent]
    return (*lines, f"{join_names(unheard)}: no answer") if unheard else tuple(lines)


def _holder_words(claims: Sequence[Claim]) -> str:
    if not claims:
        return "not held"
    first = claims[0]
    whose = f"held by attempt {first.attempt} on {first.laptop} since {first.taken_at_utc}"
    heard = [claim.silent_s for claim in claims if claim.silent_s is not None]
    if not heard:
        return f"{whose}, which has ended"
    lasts = format_duration(min(heard))
    return f"{whose}, last heard {lasts} ago" if any(it.is_held for it in claims) else f"{whose}, silent for {lasts}"


def event_line(event: Mapping[str, Any]) -> str:
    """One line of the journal for people: its time, its kind, and every field that is not empty."""
    said = {name: value for name, value in event.items() if name not in ("at_utc", "kind") and value not in ("", {})}
    fields = " ".join(f"{name}={value}" for name, value in said.items())
    return printable(f"{event.get('at_utc', ''):20} {event['kind']} {fields}")
