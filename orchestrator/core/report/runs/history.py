"""The history of a cluster's runs (executions of plans), as a table and as JSON."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Literal, override

from pydantic import Field

from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.inventory.kubectl import WITHOUT_MASTER, KubectlCommand
from orchestrator.core.model.component import StillDown
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.report.documents import ParkedPodEntry
from orchestrator.core.report.error import down_json
from orchestrator.core.report.output import Suggesting
from orchestrator.core.report.plan.overview import describe_set_aside, phase_number
from orchestrator.core.report.plan.parking import parked_entries
from orchestrator.core.runs.down import DownComponents
from orchestrator.core.runs.past import PastRun, RunHistory
from orchestrator.core.runs.result import StillParked
from orchestrator.core.text import ShellLine, format_duration
from orchestrator.core.times import to_unix_time
from orchestrator.errors import Render, suggest_command
from orchestrator.frozen import Document, Frozen

HEADINGS = ("run", "kind", "when", "outcome")
"""The header row of the table of runs."""


def run_rows(history: RunHistory, now_s: float) -> Iterator[tuple[str, ...]]:
    """Yield a header and a row for each run, newest first."""
    rows = [(run, "?", "?", "unreadable") for run in history.unreadable]
    rows += [
        (
            run.plan.run,
            run.plan.kind,
            f"{format_duration(now_s - to_unix_time(run.plan.made_at_utc))} ago",
            _outcome_cell(run),
        )
        for run in history.runs
    ]
    yield HEADINGS
    places = {run: place for place, run in enumerate(history.by_time)}
    yield from sorted(rows, key=lambda row: places.get(row[0], 0))


def _outcome_cell(run: PastRun) -> str:
    """Give the phase by its number. The JSON has its name, which scripts may match."""
    phase = next((phase for phase in run.plan.phases if phase.name == run.stopped_in), None)
    if phase and not run.undone_by:
        return f"stopped in {phase_number(run.plan, phase)}"
    return describe_outcome(run)


def kept_data_heading(run: PastRun) -> str:
    return f"{run.plan.run} can still be {'undone or ' if 'rollback' in run.commands else ''}cleaned up"


def kept_data_lines(run: PastRun, render: Render) -> tuple[tuple[str, str], ...]:
    """Return labelled lines that say where a run keeps the old etcd data, and which commands still apply to the run.

    `rollback` undoes the run, and `finish` deletes the old data.
    """
    if not run.commands:
        return ()
    commands = ((command, ShellLine(render(suggest_command(command, run.plan.run)))) for command in run.commands)
    snapshot = (
        (("snapshot", f"of run {run.plan.undoes}, on the masters"),) if run.plan.kind is PlanKind.ROLLBACK else ()
    )
    return ("set aside", describe_set_aside(run.plan) or "no etcd data"), *snapshot, *commands


def describe_outcome(run: PastRun) -> str:
    """Say in a few words how a run ended."""
    if run.undone_by == run.plan.run:
        return "withdrawn: its plan was stale"
    if run.undone_by:
        return f"undone by {run.undone_by}"
    if run.stopped_in:
        return f"stopped in {run.stopped_in}"
    return f"complete, finished by {run.finished_by}" if run.finished_by else "complete"


@dataclass(frozen=True)
class RunList(Suggesting):
    """The runs that the masters have recorded, newest first.

    Attributes:
        diagnosis: Set if these are only the last runs, which `status` shows because none is open.
        no_diagnosis: The sentence that takes the place of a failed diagnosis.
    """

    cluster: str
    history: RunHistory
    unreachable: Sequence[str] = ()
    down: DownComponents = field(default_factory=dict)
    now_s: float = 0.0
    diagnosis: Diagnosis | None = None
    no_diagnosis: str = ""
    parked_pods: Sequence[StillParked] = ()
    kubectl: KubectlCommand = WITHOUT_MASTER

    @property
    def title(self) -> str:
        heading = f"Runs on {self.cluster}"
        if self.diagnosis or self.no_diagnosis:
            heading = f"No run is open. Last runs on {self.cluster}"
        if self.history.runs or self.history.unreadable:
            return f"{heading}:"
        if self.unreachable:
            return f"{heading}: none on the masters that respond"
        return f"{heading}: none"

    @override
    def document(self) -> RunsDocument:
        return RunsDocument(
            cluster=self.cluster,
            runs=tuple(run_json(run) for run in self.history.runs),
            unreadable=dict(self.history.unreadable),
            silent=tuple(self.unreachable),
            down=down_json(self.down),
            diagnosis=self.diagnosis.text if self.diagnosis else self.no_diagnosis,
            parked_pods=parked_entries(self.parked_pods, self.kubectl),
        )


def run_json(run: PastRun) -> RunEntry:
    """Build the entry for one run in the output of `runs --json`."""
    return RunEntry(
        run=run.plan.run,
        kind=run.plan.kind,
        made_at_utc=run.plan.made_at_utc,
        plan_sha256=run.plan.sha256,
        undoes=run.plan.undoes,
        outcome=describe_outcome(run),
        stopped_in=run.stopped_in,
        undone_by=run.undone_by,
        finished_by=run.finished_by,
        can=run.commands,
    )


class RunEntry(Frozen):
    """One entry in a list of runs.

    Attributes:
        undoes: The run that this run undoes, finishes or takes over, if any.
        outcome: How the run ended, in a few words.
        stopped_in: The phase that the run did not complete. It is empty if the run is complete.
        undone_by: The run that has undone this one, if any.
        finished_by: The run that has deleted the old etcd data that this run kept, if any.
        can: The commands that still apply: `rollback` undoes the run, and `finish` deletes the old data.
    """

    run: str
    kind: PlanKind
    made_at_utc: str
    plan_sha256: str
    undoes: str
    outcome: str
    stopped_in: str
    undone_by: str
    finished_by: str
    can: tuple[str, ...]


class RunsDocument(Document):
    """The runs that are recorded on the masters, newest first. ``silent`` lists the unreachable hosts."""

    kind: Literal["runs"] = "runs"
    cluster: str
    runs: tuple[RunEntry, ...]
    unreadable: dict[str, str] = Field(default_factory=dict, description="Why a run cannot be read, by its id.")
    silent: tuple[str, ...]
    down: StillDown = Field(default_factory=dict)
    diagnosis: str = Field(
        default="", description="Only from `status`: the verdict of `check`, without comparing the data."
    )
    parked_pods: tuple[ParkedPodEntry, ...] = Field(
        default=(), description="Only from `status`: the pods that are still parked."
    )
