"""Removes lost masters from a plan, so that its run can continue without them. Pure.

It is the same run: what was done on the other masters stays done, and the rest is done on them alone. That is safe in
every phase, because the operator has confirmed that a left-out master never starts on its old disk: before the start
the others agree on the snapshot without it, and after the start they are a quorum without it. If it starts anyway
before the run has started it, its own hold keeps it down. If the others are too few for a quorum, the run can only be
undone; a new one restores exactly the masters that are left.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.plan import PLAN_FORMAT, Judge, Pause, Phase, Plan, PlanKind, Probe, Push, Step
from orchestrator.core.model.step_name import PhaseName, StepName
from orchestrator.core.plans.summary import never_start
from orchestrator.core.plans.volumes import with_masters
from orchestrator.core.runs.late import ask_others
from orchestrator.errors import NextStep, RefusedError


def leave_out(plan: Plan, names: Collection[str]) -> Plan:
    """The plan without these masters, unchanged if it leaves them out already. Raises UsageError for a host that is
    not a master."""
    inventory = plan.inventory.leave_out(names)
    if inventory == plan.inventory:
        return plan
    gone = {host.name for host in inventory.left_out}
    masters = tuple(host.name for host in inventory.masters)
    phases = tuple(_phase(phase, gone, masters) for phase in plan.phases)
    facts = tuple(fact for fact in plan.facts if fact.host not in gone)
    before = never_start(plan.inventory, plan.strategy, plan.members)
    now = never_start(inventory, plan.strategy, plan.members)
    lost = (*(text for text in plan.lost if text not in before), *now)
    phases = fit_quorum(plan.kind, inventory, phases)
    changes = {"inventory": inventory, "phases": phases, "facts": facts, "lost": lost}
    return plan.model_copy(update=changes | ({"format": PLAN_FORMAT} if plan.can_run else {}))


def refuse_minority(plan: Plan, way_out: NextStep) -> None:
    """Raises RefusedError if the remaining masters cannot be a quorum of the cluster that this run restores. Its list
    of members is made: it is staged, or in the manifests. ``way_out`` is the command that ends the run."""
    left, members = len(plan.masters), len(plan.members)
    if 2 * left <= members:
        raise RefusedError(
            f"{left} of {members} members would remain, which is not a quorum; give the run up, and restore without "
            "the lost masters: the manual strategy needs only one master",
            way_out,
        )


def fit_quorum(kind: PlanKind, inventory: Inventory, phases: tuple[Phase, ...]) -> tuple[Phase, ...]:
    """The phases, if these masters may have a quorum. Else an abort or a rollback waits for none, and restarts no
    worker: it frees the masters for a new restore."""
    if kind not in ("abort", "rollback") or len(inventory.masters) > len(inventory.left_out):
        return phases
    return tuple(_unwaiting(phase) for phase in phases)


def _unwaiting(phase: Phase) -> Phase:
    note = "too few masters are left for a quorum: "
    if phase.name is PhaseName.WORKERS:
        return phase.model_copy(update={"steps": (), "barrier": None, "note": f"{note}no worker is restarted"})
    waits = phase.barrier and (phase.name is PhaseName.API or phase.barrier.judge is Judge.EQUAL)
    if not waits:
        return phase
    steps = tuple(step for step in phase.steps if step.name != StepName.API_WAIT)
    return phase.model_copy(update={"steps": steps, "barrier": None, "note": f"{note}nothing waits for it"})


def _phase(phase: Phase, gone: Collection[str], masters: Sequence[str]) -> Phase:
    orphans = {step.host for step in phase.steps if isinstance(step.act, Push) and step.act.source_host in gone}
    if phase.name is PhaseName.SAFEGUARD and (orphans or any(step.host in gone for step in phase.steps)):
        # The source or the second copy is lost. A snapshot that was taken stays, and nothing waits for more.
        return phase.model_copy(
            update={"steps": (), "barrier": None, "note": "not completed: a master was lost during it"}
        )
    return phase.model_copy(
        update={
            "steps": tuple(found for step in phase.steps if (found := _step(step, gone, masters))),
            "requires": _probe(phase.requires, gone),
            "barrier": _probe(phase.barrier, gone),
        }
    )


def _step(step: Step, gone: Collection[str], masters: Sequence[str]) -> Step | None:
    step = with_masters(step, masters)
    if step.host in gone:
        # The marker of the operator's answer is on the first master. If that is lost, another master has it.
        return _moved(step, masters[0]) if isinstance(step.act, Pause | LocalHook) else None
    return step.model_copy(
        update={"requires": _probe(step.requires, gone), "done_if": _probe(step.done_if, gone)},
    )


def _moved(step: Step, heir: str) -> Step:
    return step.model_copy(update={"id": f"{step.name}/{heir}", "host": heir})


def _probe(probe: Probe | None, gone: Collection[str]) -> Probe | None:
    return ask_others(probe, gone) if probe else None
