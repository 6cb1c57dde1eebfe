"""The report of a run that outlives the terminal: one document, from which the pages are made. Pure.

It is written at the end of every attempt, and holds all attempts. Everything in it comes from the plan, from the run's
history and from its result.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Literal

from orchestrator.core.model.cost import Change
from orchestrator.core.model.document import Document
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import phase_of
from orchestrator.core.proof.evidence import Evidence
from orchestrator.core.proof.served import Served
from orchestrator.core.report.cost import change_heading, change_rows, cost_lines
from orchestrator.core.report.documents import ResultDocument
from orchestrator.core.report.evidence import evidence_lines, member_rows
from orchestrator.core.report.findings import gathered
from orchestrator.core.report.json_output import result_json
from orchestrator.core.report.losses import all_lost
from orchestrator.core.report.plan import TITLES, heading, identity, subject
from orchestrator.core.report.result import result_lines
from orchestrator.core.runs.result import Result
from orchestrator.core.runs.timeline import Event, Span, outage, seconds_of, spans
from orchestrator.core.text import format_duration, strip_controls, truncate_list
from orchestrator.formats import load_stored, validate_stored
from orchestrator.frozen import Frozen

Lines = tuple[tuple[str, str], ...]


class Table(Frozen):
    """Rows of words below a title; the first row is the heading."""

    title: str
    rows: tuple[tuple[str, ...], ...]


class Attempt(Frozen):
    """One process that carried out the run: who, from where, when, and how it ended. Without ``ended_s`` it was killed,
    or still runs."""

    attempt: str
    laptop: str = ""
    tool_version: str = ""
    tool_build: str = ""
    began_s: float
    ended_s: float | None = None
    exit_code: int | None = None
    error: str = ""


class StepRecord(Frozen):
    """One attempt at one step on one host. Moments are seconds since 1970."""

    host: str
    step: str
    attempt: str
    began_s: float
    ended_s: float | None
    ok: bool
    reason: str = ""


class Report(Document):
    """A run, for the ticket and the post-mortem. ``summary`` are the last lines of a run that came to its end, and
    ``result`` is what it printed with `--json`. ``outage_s`` is without ``paused_s``; without ``outage_ended_s`` the
    outage goes on."""

    kind: Literal["report"] = "report"
    cluster: str
    run: str
    title: str
    plan_sha256: str
    planned_by: str = ""
    written_at_utc: str
    sentence: str
    is_complete: bool
    outage_began_s: float | None = None
    outage_ended_s: float | None = None
    outage_s: float | None = None
    paused_s: float = 0
    summary: Lines = ()
    identity: Lines = ()
    lost: tuple[str, ...] = ()
    overrides: tuple[str, ...] = ()
    warnings: Lines = ()
    hosts: tuple[str, ...]
    phases: tuple[str, ...]
    attempts: tuple[Attempt, ...]
    steps: tuple[StepRecord, ...]
    tables: tuple[Table, ...] = ()
    result: ResultDocument | None = None


@dataclass(frozen=True, slots=True)
class End:
    """The end of an attempt that came through: what the report adds to the history."""

    result: Result
    total_s: float
    evidence: Evidence | None = None
    served: Served | None = None
    error: str = ""


def make_report(
    plan: Plan,
    events: Sequence[Event],
    written_at_utc: str,
    now_s: float,
    *,
    end: End | None = None,
    is_done: bool = False,
    is_running: bool = False,
) -> Report:
    """The report of a run; without ``end``, what the history knows. ``is_done``: the hosts were released."""
    lasts, attempts = outage(plan, events), _attempts(events)
    summary = result_lines(plan, end.result, end.total_s, "", end.served)[:-1] if end else ()
    return Report(
        cluster=plan.inventory.cluster,
        run=plan.run,
        title=f"{TITLES[plan.kind]} {plan.inventory.cluster}",
        plan_sha256=plan.sha256,
        planned_by=plan.made_by,
        written_at_utc=written_at_utc,
        sentence=_sentence(plan, events, attempts, end, is_done=is_done, is_running=is_running),
        is_complete=is_done or (end is not None and not end.error),
        outage_began_s=lasts and lasts.began_s,
        outage_ended_s=lasts and lasts.ended_s,
        outage_s=end.result.outage_s if end and end.result.outage_s is not None else lasts and lasts.seconds(now_s),
        paused_s=lasts.paused_s if lasts else 0,
        summary=summary,
        identity=(*subject(plan), *identity(plan)),
        lost=all_lost(plan),
        overrides=plan.overrides,
        warnings=_warnings(plan),
        hosts=tuple(host.name for host in (*plan.inventory.stopped, *plan.inventory.workers)),
        phases=tuple(phase.name.value for phase in plan.phases),
        attempts=attempts,
        steps=tuple(_step(span, is_done=is_done) for span in spans(events)),
        tables=(*_proof(plan, end), *_changes(plan)),
        result=result_json(plan, end.result, end.total_s, end.evidence, end.served) if end else None,
    )


def _sentence(
    plan: Plan,
    events: Sequence[Event],
    attempts: Sequence[Attempt],
    end: End | None,
    *,
    is_done: bool,
    is_running: bool,
) -> str:
    if end:
        verdict = result_lines(plan, end.result, end.total_s, "")[0][1]
        return f"{verdict}; {end.error}" if end.error else verdict
    if is_done:
        return "complete: every master was released"
    names = [str(event.get("phase")) for event in events if event.get("kind") == "phase"]
    names = names or [str(phase_of(str(event.get("step")))) for event in events if event.get("kind") == "step-started"]
    phase = next((phase for phase in plan.phases if names and phase.name == names[-1]), plan.phases[0])
    if is_running:
        return f"running, in {heading(plan, phase)}"
    why = attempts[-1].error if attempts else ""
    return strip_controls(f"stopped in {heading(plan, phase)}{f': {why}' if why else ''}")


def _warnings(plan: Plan) -> Lines:
    told = gathered((it for it in plan.findings if it.severity is not Severity.INFO), "plan.json has all")
    return tuple((f"{it.name} {whose}", strip_controls(it.what)) for whose, it in told)


def _attempts(events: Sequence[Event]) -> tuple[Attempt, ...]:
    """The attempts of the journal; without it, those that left markers on the hosts."""
    found: dict[str, Attempt] = {}
    for event in events:
        at_s, name = seconds_of(event), str(event.get("attempt", ""))
        if at_s is None:
            continue
        if event.get("kind") == "attempt" or (name and name not in found):
            told = {key: str(event.get(key, "")) for key in ("laptop", "tool_version", "tool_build")}
            found[name] = Attempt(attempt=name, began_s=at_s, **told)
        elif event.get("kind") == "attempt-ended" and found:
            last = list(found.values())[-1]
            code, error = event.get("exit_code"), strip_controls(str(event.get("error", "")))
            found[last.attempt] = last.model_copy(update={"ended_s": at_s, "exit_code": code, "error": error})
    return tuple(found.values())


def _step(span: Span, *, is_done: bool) -> StepRecord:
    """A step. A reboot leaves no end on its host: if the run is complete, a look has proven it."""
    return StepRecord(
        host=span.host,
        step=span.step,
        attempt=span.attempt,
        began_s=span.began_s,
        ended_s=span.ended_s,
        ok=span.ok or (is_done and span.ended_s is None),
        reason=strip_controls(span.reason),
    )


def _proof(plan: Plan, end: End | None) -> tuple[Table, ...]:
    if end is None or end.evidence is None or plan.restored is None:
        return ()
    rows = (("", "What etcd says"), *evidence_lines(end.evidence))
    members = tuple(member_rows(end.evidence, plan.restored)) if end.evidence.members else ()
    return Table(title="Proof: what each member holds", rows=members), Table(title="Evidence", rows=rows)


def _changes(plan: Plan) -> tuple[Table, ...]:
    """What was created, changed and deleted since the snapshot."""
    if plan.cost is None:
        return ()
    compared = Table(
        title="The snapshot and the cluster before", rows=(("", "What was compared"), *cost_lines(plan.cost))
    )
    tables = [
        Table(title=change_heading(plan.cost, change), rows=(("number", "resource", "first names"), *rows))
        for change in Change
        if (rows := tuple(change_rows(plan.cost, change)))
    ]
    return compared, *tables


def phase_rows(report: Report) -> tuple[tuple[str, ...], ...]:
    """Each phase with its duration over all attempts, and the steps that failed in it."""
    rows: list[tuple[str, ...]] = [("phase", "took", "steps", "failed")]
    for name in report.phases:
        steps = [step for step in report.steps if phase_of(step.step) == name]
        if steps:
            last_s = max(step.ended_s or step.began_s for step in steps)
            took = format_duration(last_s - min(step.began_s for step in steps))
            failed = "; ".join(
                truncate_list([f"{it.step} on {it.host}: {it.reason or 'no end'}" for it in steps if not it.ok])
            )
            rows.append((name, took, str(len(steps)), failed))
    return tuple(rows)


def read_report(text: bytes) -> Report:
    """Parse a stored `report.json`. Raises FormatError."""
    return validate_stored(Report, load_stored(text, newest=1))
