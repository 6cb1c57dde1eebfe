"""The runs that a cluster has seen, and what is left of each. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName, phase_of
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.phases import open_phase
from orchestrator.core.runs.status import blank_masters, is_released

KEEPS_DATA = ("restore", "rollback", "abort", "join", "put-back")
"""The kinds of run that leave old data or files on the masters, until a finish deletes them."""
UNDOS = ("abort", "rollback")


@dataclass(frozen=True, slots=True)
class Seen:
    """What the masters say of one run: its plan, its markers, and the run that has undone it."""

    plan: Plan
    records: Records
    undone_by: str = ""


@dataclass(frozen=True, slots=True)
class PastRun:
    """One run and what can still be done about it. ``stopped_in`` names the phase that it did not get through; empty if
    it is complete. ``finished_by`` is the run that has deleted what this one kept. ``superseded_by`` are the later
    restores that are in effect."""

    plan: Plan
    stopped_in: str = ""
    undone_by: str = ""
    finished_by: str = ""
    can: tuple[str, ...] = ()
    superseded_by: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RunHistory:
    """The runs that the masters know, the newest first. ``unreadable`` has the others, with the reason for each."""

    runs: tuple[PastRun, ...] = ()
    unreadable: Mapping[str, str] = field(default_factory=dict)


def had_plan(records: Records) -> bool:
    """Whether a step of a plan has begun. Backups, salvages and rehearsals leave markers, too, but have no plan."""
    phases = {*PhaseName} - {PhaseName.STAGE}  # a salvage stages etcd, too
    return any(record.step.partition(".")[0] in phases for of_host in records.values() for record in of_host)


def past_runs(seen: Sequence[Seen], unreadable: Collection[str] = ()) -> tuple[PastRun, ...]:
    """Find what is left of each run, the newest first. A later run that is unreadable may have been a restore."""
    finishes = [run.plan for run in seen if run.plan.kind == "finish" and not _stopped_in(run)]
    finished = {name: plan.run for plan in finishes for name in _finished_by(plan)}
    kinds = {run.plan.run: run.plan.kind for run in seen}
    found: list[PastRun] = []
    later: tuple[str, ...] = ()
    for run in seen:
        plan, stopped_in, finished_by = run.plan, _stopped_in(run), finished.get(run.plan.run, "")
        keeps = plan.kind in KEEPS_DATA and (plan.kind != "join" or plan.estimate.kept_bytes > 0)
        is_left = keeps and not (stopped_in or run.undone_by or finished_by)
        superseded_by = tuple(sorted({*later, *(name for name in unreadable if name > plan.run)}))
        rolls_back = is_left and not superseded_by and _has_way_back(run)
        can = (*(("rollback",) if rolls_back else ()), *(("finish",) if is_left else ()))
        found.append(PastRun(plan, stopped_in, run.undone_by, finished_by, can, superseded_by))
        if _is_in_effect(run, kinds):
            later = (plan.run, *later)
    return tuple(found)


def finished_with(run: PastRun, runs: Sequence[PastRun], *, sweeps: bool) -> tuple[str, ...]:
    """Return the other runs whose files a finish of this run deletes.

    These are the runs that it has undone or taken over. With ``sweeps``, they are also all earlier aborts and rollbacks
    with the runs that they have undone: no command can use their files any more.
    """
    by_name = {other.plan.run: other for other in runs}
    earlier = runs[runs.index(run) + 1 :] if sweeps else ()
    undos = [other for other in earlier if other.plan.kind in UNDOS and "finish" in other.can]
    names: list[str] = []
    for name in (run.plan.undoes, *(undo.plan.run for undo in undos)):
        while name and name not in (run.plan.run, *names):
            names.append(name)
            name = by_name[name].plan.undoes if name in by_name else ""
    has_data = {name for name in names if name not in by_name or by_name[name].plan.kind != "put-back"}
    return tuple(name for name in names if name in has_data)


def _finished_by(finish: Plan) -> Iterator[str]:
    """Yield the runs whose files that plan deletes."""
    yield finish.undoes
    for step in (step for phase in finish.phases for step in phase.steps):
        if isinstance(step.act, Script) and (name := step.act.values.get("undone")):
            yield str(name)


def _has_way_back(run: Seen) -> bool:
    """Whether the old data of the run served, and every master still has it."""
    if run.plan.kind == "restore":
        return run.plan.had_quorum and not blank_masters(run.plan, run.records)
    return run.plan.kind == "put-back"


def _is_in_effect(run: Seen, kinds: Mapping[str, str]) -> bool:
    """Whether it is a restore that has replaced the cluster's data, and that was not rolled back."""
    has_started = any(
        phase_of(record.step) is PhaseName.START for records in run.records.values() for record in records
    )
    return run.plan.kind == "restore" and has_started and kinds.get(run.undone_by) not in UNDOS


def _stopped_in(seen: Seen) -> str:
    """The phase that the run did not get through; empty if it is complete."""
    if is_released(seen.plan, seen.records):
        return ""
    everything = [record for records in seen.records.values() for record in records]
    return seen.plan.phases[open_phase(seen.plan, everything)].name.value
