"""The stored report of a run: one JSON document, from which the HTML and Markdown pages are rendered.

The report is written at the end of every attempt and covers all attempts. It is built from the plan, the run's events
and the run's result.
"""

from collections.abc import Iterator, Sequence
from copy import replace
from dataclasses import dataclass
from typing import Literal, override

from orchestrator.core.inventory.kubectl import PLACEHOLDER_NOTE, choose_kubectl
from orchestrator.core.model.applications import describe_subject
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.cost import ChangeKind
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import step_phase
from orchestrator.core.report.documents import ResultDocument
from orchestrator.core.report.findings import group_findings
from orchestrator.core.report.output import Lines, Summary
from orchestrator.core.report.plan.applications import effect_lines, effects_to_check, release_lines
from orchestrator.core.report.plan.cost import change_heading, change_rows, cloud_lines, cost_lines, cost_warnings
from orchestrator.core.report.plan.losses import describe_losses
from orchestrator.core.report.plan.overview import (
    describe_phase,
    identity_lines,
    plan_title,
    snapshot_lines,
    subject_lines,
)
from orchestrator.core.report.plan.parking import describe_parking
from orchestrator.core.report.runs.evidence import evidence_lines, member_rows, resource_rows, stale_lines
from orchestrator.core.report.runs.health import UnhealthyError, describe_webhook, describe_workload
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.waiting import waiting_tasks
from orchestrator.core.runs.parked_pods import planned_pods
from orchestrator.core.runs.timeline import Event, StepSpan, event_time, find_outage, step_spans
from orchestrator.core.text import format_duration, printable, strip_controls, truncate_list
from orchestrator.core.verification.evidence import Evidence, StaleKind
from orchestrator.formats import load_stored, validate_stored
from orchestrator.frozen import Document, Frozen


class ReportTable(Frozen):
    """A table of text with a title. The first row is the header."""

    title: str
    rows: tuple[tuple[str, ...], ...]


class AttemptRecord(Frozen):
    """One process that worked on the run: where and when it ran, and how it ended.

    Attributes:
        attempt: The name of the attempt.
        laptop: The machine on which the process ran.
        tool_version: The version of the orchestrator.
        tool_build: The build of the orchestrator.
        began_s: When the process started, in seconds since 1970.
        ended_s: When the process ended, or null if it was killed or is still running.
    """

    attempt: str
    laptop: str = ""
    tool_version: str = ""
    tool_build: str = ""
    began_s: float
    ended_s: float | None = None
    exit_code: int | None = None
    error: str = ""


class StepRecord(Frozen):
    """One execution of a step (a single action of the plan) on a host.

    Times are in seconds since 1970. ``ended_s`` is null if the end is unknown, and ``reason`` explains a failure.
    """

    host: str
    step: str
    attempt: str
    began_s: float
    ended_s: float | None
    ok: bool
    reason: str = ""


class RunReport(Document):
    """The report of a run, for a ticket or a post-mortem.

    Attributes:
        run: The id of the run.
        planned_by: The release of the orchestrator that made the plan.
        sentence: The state of the run in one sentence.
        awaits_operator: Whether the run is complete, but something waits for the operator: its exit code was 21.
        outage_began_s: When the outage began, in seconds since 1970. It is null if no service was stopped.
        outage_ended_s: When the outage ended. It is null while the outage continues.
        outage_s: The length of the outage, not counting ``paused_s``.
        full_outage_s: The outage until the controller-manager and the scheduler had leaders, if that was measured.
        paused_s: The time spent waiting for the persistent volumes to be restored.
        summary: The closing lines that the run prints with `-v`, if it reached its end.
        identity: Labelled lines that identify the cluster, the hosts, the plan and the snapshot.
        lost: Sentences that describe the data that the run loses.
        overrides: The checks that the operator overrode.
        warnings: The problems that the checks found, each labelled with the check and its hosts.
        tables: The applications, the restored members, and the objects that had changed since the snapshot.
        result: The document that the run prints with `--json`, if it reached its end.
    """

    kind: Literal["report"] = "report"
    cluster: str
    run: str
    title: str
    plan_sha256: str
    planned_by: str = ""
    written_at_utc: str
    sentence: str
    is_complete: bool
    awaits_operator: bool = False
    outage_began_s: float | None = None
    outage_ended_s: float | None = None
    outage_s: float | None = None
    full_outage_s: float | None = None
    paused_s: float = 0
    summary: Lines = ()
    identity: Lines = ()
    lost: tuple[str, ...] = ()
    overrides: tuple[str, ...] = ()
    warnings: Lines = ()
    hosts: tuple[str, ...]
    phases: tuple[str, ...]
    attempts: tuple[AttemptRecord, ...]
    steps: tuple[StepRecord, ...]
    tables: tuple[ReportTable, ...] = ()
    result: ResultDocument | None = None


def make_report(
    plan: Plan,
    events: Sequence[Event],
    written_at_utc: str,
    now_s: float,
    *,
    end: CompletedRun | None = None,
    is_done: bool = False,
    is_running: bool = False,
) -> RunReport:
    """Build the report of a run.

    Without ``end``, the report contains only what the events record. ``is_done`` means that the run is complete and has
    released its hosts. ``is_running`` means that an attempt is still working on the run.
    """
    downtime, attempts = find_outage(plan, events), _attempts(events)
    summary = replace(end, is_verbose=True).summary_lines() if end else ()
    outage_s = end.result.outage_s if end else None
    if outage_s is None and downtime:
        outage_s = downtime.seconds(now_s)
    awaits_operator = end is not None and end.awaits_operator
    return RunReport(
        cluster=plan.inventory.cluster,
        run=plan.run,
        title=plan_title(plan),
        plan_sha256=plan.sha256,
        planned_by=plan.made_by,
        written_at_utc=written_at_utc,
        sentence=_summary_sentence(plan, events, attempts, end, is_done=is_done, is_running=is_running),
        is_complete=is_done or awaits_operator or (end is not None and not end.error),
        awaits_operator=awaits_operator,
        outage_began_s=downtime.began_s if downtime else None,
        outage_ended_s=downtime.ended_s if downtime else None,
        outage_s=outage_s,
        full_outage_s=end.result.full_outage_s if end else None,
        paused_s=downtime.paused_s if downtime else 0,
        summary=summary,
        identity=(*subject_lines(plan), *snapshot_lines(plan), *identity_lines(plan)),
        lost=(*describe_losses(plan), *cloud_lines(plan)),
        overrides=_own_overrides(plan),
        warnings=_warnings(plan, end.result.restarted_hosts if end else frozenset()),
        hosts=tuple(host.name for host in (*plan.inventory.hosts_to_stop, *plan.inventory.workers)),
        phases=tuple(phase.name.value for phase in plan.phases),
        attempts=attempts,
        steps=tuple(_step_record(span, is_done=is_done) for span in step_spans(events)),
        tables=(*_application_tables(plan, end), *_verification_tables(plan, end), *_change_tables(plan)),
        result=end.document() if end else None,
    )


def _summary_sentence(
    plan: Plan,
    events: Sequence[Event],
    attempts: Sequence[AttemptRecord],
    end: CompletedRun | None,
    *,
    is_done: bool,
    is_running: bool,
) -> str:
    if end:
        if end.error is None or (end.health and isinstance(end.error, UnhealthyError)):  # already in the verdict
            return end.verdict
        if end.awaits_operator:
            tasks = "; ".join(waiting_tasks(plan, end.health))
            return f"{end.verdict}. Do not repeat the {plan.kind}, but {tasks}"
        return f"{end.verdict}; {end.error.message}"
    if is_done:
        return "complete: every master was unlocked"
    names = [str(event.get("phase")) for event in events if event.get("kind") == "phase"]
    names = names or [
        str(step_phase(str(event.get("step")))) for event in events if event.get("kind") == "step-started"
    ]
    phase = next((phase for phase in plan.phases if names and phase.name == names[-1]), plan.phases[0])
    if is_running:
        return f"running, in {describe_phase(plan, phase)}"
    error = attempts[-1].error if attempts else ""
    return strip_controls(f"stopped in {describe_phase(plan, phase)}{f': {error}' if error else ''}")


def _warnings(plan: Plan, restarted: frozenset[str]) -> Lines:
    """Return the plan's warnings, but not that a worker is unreachable if the run has restarted it since."""
    warnings = []
    for finding in plan.findings:
        is_outdated = finding.name in (Check.WORKER_SILENT, Check.SLOW_HOST) and finding.host in restarted
        if finding.severity is not Severity.INFO and not is_outdated:
            warnings.append(finding)
    groups = group_findings(warnings, "plan.json has all")
    return tuple((f"{finding.name} {hosts}", strip_controls(finding.what)) for hosts, finding in groups)


def _attempts(events: Sequence[Event]) -> tuple[AttemptRecord, ...]:
    """Return the attempts that the events mention.

    The events come from the laptop's journal or, if there is none, from the files that steps leave on the hosts.
    """
    attempts: dict[str, AttemptRecord] = {}
    for event in events:
        at_s, name = event_time(event), str(event.get("attempt", ""))
        if at_s is None:
            continue
        if event.get("kind") == "attempt" or (name and name not in attempts):
            attempts[name] = AttemptRecord(
                attempt=name,
                began_s=at_s,
                laptop=str(event.get("laptop", "")),
                tool_version=str(event.get("tool_version", "")),
                tool_build=str(event.get("tool_build", "")),
            )
        elif event.get("kind") == "attempt-ended" and attempts:
            last = list(attempts.values())[-1]
            code, error = event.get("exit_code"), strip_controls(str(event.get("error", "")))
            attempts[last.attempt] = replace(last, ended_s=at_s, exit_code=code, error=error)
    return tuple(attempts.values())


def _step_record(span: StepSpan, *, is_done: bool) -> StepRecord:
    """Convert the time span of a step to a record.

    A host cannot record the end of a reboot. If the run is complete, the reboot is known to have succeeded, because
    the run has checked that.
    """
    return StepRecord(
        host=span.host,
        step=span.step,
        attempt=span.attempt,
        began_s=span.began_s,
        ended_s=span.ended_s,
        ok=span.ok or (is_done and span.ended_s is None),
        reason=strip_controls(span.reason),
    )


def _application_tables(plan: Plan, end: CompletedRun | None) -> tuple[ReportTable, ...]:
    """Return the full lists, which the screen truncates."""
    tables = []
    if end and end.health and not end.health.is_healthy:
        workloads = map(describe_workload, (*end.health.not_back, *end.health.unconfirmed))
        texts = (*workloads, *map(describe_webhook, end.health.failing_webhooks), *end.health.unchecked)
        rows = [(printable(text),) for text in texts]
        tables.append(ReportTable(title="Applications that need attention", rows=(("finding",), *rows)))
    effects = effects_to_check(plan, end.served if end else None)
    checks = (f"{describe_subject(effect.subject)}: {effect.what}" for effect in effects)
    if to_check := [(printable(text),) for text in checks]:
        tables.append(ReportTable(title="To check after the run", rows=(("effect",), *to_check)))
    kubectl = end.kubectl if end else choose_kubectl(plan.inventory)
    if releases := release_lines(plan, kubectl, end.health if end else None):
        if kubectl.has_placeholder:
            releases += ((PLACEHOLDER_NOTE, ""),)
        tables.append(ReportTable(title="Commands to run afterwards", rows=(("object", "command"), *releases)))
    planned = [(line,) for line in (*effect_lines(plan), *map(describe_parking, planned_pods(plan)))]
    if planned and plan.restores_snapshot:
        tables.append(ReportTable(title="Effects on the applications, as planned", rows=(("effect",), *planned)))
    return tuple(tables)


def _verification_tables(plan: Plan, end: CompletedRun | None) -> tuple[ReportTable, ...]:
    if end is None or end.evidence is None or plan.restored is None:
        return ()
    rows = (("", "What etcd reports"), *evidence_lines(end.evidence))
    members = tuple(member_rows(end.evidence, plan.restored)) if end.evidence.members else ()
    counts = tuple(resource_rows(end.evidence)) if end.evidence.resources else ()
    return (
        ReportTable(title="Verification of each etcd member", rows=members),
        ReportTable(title="Alarms and member ids", rows=rows),
        ReportTable(title="Object counts", rows=counts),
        *_stale_tables(end.evidence),
    )


def _stale_tables(evidence: Evidence) -> Iterator[ReportTable]:
    for kind in StaleKind:
        if lines := list(stale_lines(evidence, kind, lists_all=True)):
            yield ReportTable(title=f"Stale objects: {kind}", rows=tuple((line.strip(),) for line in lines))


def _change_tables(plan: Plan) -> tuple[ReportTable, ...]:
    """Return the tables of the objects that were created, changed and deleted since the snapshot."""
    if plan.cost is None:
        return ()
    compared = ReportTable(
        title="The snapshot and the cluster before the restore",
        rows=(("", "What was compared"), *cost_lines(plan.cost), *cost_warnings(plan)),
    )
    tables = [
        ReportTable(title=change_heading(plan.cost, change), rows=(("number", "resource", "examples"), *rows))
        for change in ChangeKind
        if (rows := tuple(change_rows(plan.cost, change)))
    ]
    return compared, *tables


def phase_rows(report: RunReport) -> tuple[tuple[str, ...], ...]:
    """Return a header and a row for each phase, with its duration over all attempts and the steps that failed."""
    rows: list[tuple[str, ...]] = [("phase", "took", "steps", "failed")]
    for name in report.phases:
        steps = [step for step in report.steps if step_phase(step.step) == name]
        if steps:
            last_s = max(step.ended_s or step.began_s for step in steps)
            took = format_duration(last_s - min(step.began_s for step in steps))
            failures = [
                f"{step.step} on {step.host}: {step.reason or 'did not finish'}" for step in steps if not step.ok
            ]
            rows.append((name, took, str(len(steps)), "; ".join(truncate_list(failures))))
    return tuple(rows)


def read_report(text: bytes) -> RunReport:
    """Parse a stored `report.json`. Raises FormatError."""
    return validate_stored(RunReport, load_stored(text, newest=1))


@dataclass(frozen=True)
class WrittenReport(Summary):
    report: RunReport
    paths: tuple[str, ...]

    @override
    def document(self) -> RunReport:
        return self.report

    @override
    def lines(self) -> Lines:
        return tuple((path.rpartition(".")[2], path) for path in self.paths)


def _own_overrides(plan: Plan) -> tuple[str, ...]:
    if not plan.kind.reverts_a_run:
        return plan.overrides
    found = {finding.name for finding in plan.findings if finding.checked}
    return tuple(name for name in plan.overrides if name in found)  # an undo also remembers those of its restore
