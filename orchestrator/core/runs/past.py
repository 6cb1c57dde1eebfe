"""The history of a cluster's runs, and what can still be done with each run."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import takewhile

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import PhaseName, step_phase
from orchestrator.core.runs.markers import RecordsByHost, all_records, has_phase_started
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.runs.status import is_released, masters_without_markers
from orchestrator.core.text import join_names


@dataclass(frozen=True, slots=True)
class ObservedRun:
    """A run as the masters report it. ``undone_by`` is the id of the run that has undone this run, if any."""

    plan: Plan
    records: RecordsByHost
    undone_by: str = ""


@dataclass(frozen=True, slots=True)
class PastRun:
    """One run, and what can still be done with it.

    Attributes:
        stopped_in: The phase that the run did not complete, or empty if the run is complete.
        finished_by: The id of the `finish` run that has deleted the old data left by this run, if any.
        commands: The commands that still apply to the run: `rollback`, `finish`, both or neither.
        superseded_by: The run ids of the later restores that are still in effect, the newest last.
    """

    plan: Plan
    stopped_in: str = ""
    undone_by: str = ""
    finished_by: str = ""
    commands: tuple[str, ...] = ()
    superseded_by: tuple[str, ...] = ()

    @property
    def is_cancelled(self) -> bool:
        """Whether it is a `join` that was unlocked. The data that it has set aside is left to `finish`."""
        return self.plan.kind is PlanKind.JOIN and bool(self.undone_by)


@dataclass(frozen=True, slots=True)
class RunHistory:
    """The runs that are recorded on the masters, newest first.

    ``unreadable`` maps the id of each run that could not be read to the reason. ``by_time`` has the ids of both kinds.
    """

    runs: tuple[PastRun, ...] = ()
    unreadable: Mapping[str, str] = field(default_factory=dict)
    by_time: Sequence[str] = ()

    def unreadable_after(self, run: str) -> list[str]:
        return _unreadable_after(run, self.unreadable, self.by_time)


def _unreadable_after(run: str, unreadable: Collection[str], by_time: Sequence[str]) -> list[str]:
    return [other for other in takewhile(lambda other: other != run, by_time) if other in unreadable]


def past_runs(
    observed: Sequence[ObservedRun], unreadable: Collection[str] = (), by_time: Sequence[str] = ()
) -> tuple[PastRun, ...]:
    """Work out what can still be done with each run. The runs are given and returned newest first.

    ``unreadable`` has the ids of runs that could not be read. Such a run may have been a restore, so it counts as
    superseding all that follow it in ``by_time``.
    """
    finished: dict[str, str] = {}
    for run in observed:
        if run.plan.kind is PlanKind.FINISH and not _stopped_in(run):
            finished |= dict.fromkeys(_finished_by(run.plan), run.plan.run)
    reverting_runs = {run.plan.run for run in observed if run.plan.kind.reverts_a_run}
    runs = []
    later_restores: list[str] = []
    for run in observed:
        name = run.plan.run
        finished_by = finished.get(name, "")
        superseded_by = (*reversed(_unreadable_after(name, unreadable, by_time)), *reversed(later_restores))
        commands = _possible_commands(run, finished_by, superseded_by)
        runs.append(PastRun(run.plan, _stopped_in(run), run.undone_by, finished_by, commands, superseded_by))
        if _is_in_effect(run, reverting_runs):
            later_restores.append(name)
    return tuple(runs)


def _possible_commands(run: ObservedRun, finished_by: str, superseded_by: Sequence[str]) -> tuple[str, ...]:
    plan = run.plan
    joined_empty_host = plan.kind is PlanKind.JOIN and plan.estimate.kept_bytes == 0
    if not plan.kind.keeps_data or joined_empty_host:
        return ()
    if plan.kind is PlanKind.JOIN and run.undone_by and not finished_by:
        return ("finish",) if has_phase_started(run.records, PhaseName.KEEP) else ()
    if _stopped_in(run) or run.undone_by or finished_by:
        return ()
    if superseded_by or not _can_roll_back(run):
        return ("finish",)
    return ("rollback", "finish")


def runs_finished_with(run: PastRun, runs: Sequence[PastRun], *, include_earlier_undos: bool) -> tuple[str, ...]:
    """Return the ids of the other runs whose files are also deleted when `finish` cleans up after ``run``.

    These are the runs that ``run`` has undone or taken over from. ``include_earlier_undos`` adds all earlier aborts and
    rollbacks, and the runs that those have undone, because their files are of no use to any command.
    """
    starts = [run.plan.undoes]
    if run.plan.kind is PlanKind.ROLLBACK:  # it may have replaced other rollbacks of the same restore
        rollbacks = [other.plan for other in runs if other.plan.is_edited_rollback]
        starts += [rollback.run for rollback in rollbacks if rollback.undoes == run.plan.undoes]
    if include_earlier_undos:
        earlier = runs[runs.index(run) + 1 :]
        undos = [other for other in earlier if other.plan.kind.reverts_a_run]
        starts += [undo.plan.run for undo in undos if "finish" in undo.commands]
    undone = {other.plan.run: other.plan.undoes for other in runs}
    names: list[str] = []
    for name in starts:
        while name and name not in (run.plan.run, *names):  # forged plans could form a cycle
            names.append(name)
            name = undone.get(name, "")
    put_backs = {other.plan.run for other in runs if other.plan.kind is PlanKind.PUT_BACK}
    return tuple(name for name in names if name not in put_backs)


def describe_kept_runs(runs: Sequence[PastRun], finished: Collection[str]) -> tuple[str, ...]:
    """List the runs whose data a `finish` leaves. A replaced restore has the only copy of the history before it."""
    with_data = [run.plan.run for run in runs if "finish" in run.commands]
    kept = [name for name in with_data if name not in finished]
    if not kept:
        return ()
    return (f"not deleted: the data set aside by {join_names(kept)}; to delete that too, use `finish RUN`",)


def _finished_by(finish: Plan) -> Iterator[str]:
    """Yield the runs whose files the finish plan deletes."""
    yield finish.undoes
    for step in (step for phase in finish.phases for step in phase.steps):
        if isinstance(step.act, Script) and (name := step.act.values.get("undone")):
            yield str(name)


def _can_roll_back(run: ObservedRun) -> bool:
    """Return whether the run can be rolled back: the old cluster had a quorum, and no master was replaced since."""
    if run.plan.kind is PlanKind.RESTORE:
        return run.plan.had_quorum and not masters_without_markers(run.plan, run.records)
    return run.plan.kind.can_roll_back


def _is_in_effect(run: ObservedRun, reverting_runs: Collection[str]) -> bool:
    """Return whether the run is a restore that has replaced the cluster's data and was not undone."""
    has_started = any(step_phase(record.step) is PhaseName.START for record in all_records(run.records))
    return run.plan.kind is PlanKind.RESTORE and has_started and run.undone_by not in reverting_runs


def _stopped_in(run: ObservedRun) -> str:
    """Return the phase that the run did not complete, or an empty string if the run is complete."""
    if is_released(run.plan, run.records):
        return ""
    return run.plan.phases[last_started_phase(run.plan, all_records(run.records))].name.value
