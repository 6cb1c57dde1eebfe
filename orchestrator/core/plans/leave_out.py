"""Removal of lost masters from a plan, so that its run can continue without them.

The run keeps its id. Finished steps stay finished, and the remaining steps run only on the remaining masters. This is
safe in every phase, because the operator has confirmed that an excluded master will never boot from its old disk. Until
the start phase, the remaining masters need only hold the same snapshot. From then on, they must also form a quorum.

The run installs systemd drop-ins that keep a master's services down until that master's start step. An excluded master
that boots anyway therefore stays down, unless it had passed that step.

If too few masters remain for a quorum, the run can only be undone. A new run then restores the remaining masters.
"""

from collections.abc import Collection, Sequence
from copy import replace

from orchestrator.core.inventory.inventory import Inventory
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.losses import LossReason
from orchestrator.core.model.plan import PLAN_FORMAT, Evaluator, Pause, Phase, Plan, PlanKind, Probe, Push, Step
from orchestrator.core.model.step_name import RELIST_STEPS, PhaseName, StepName
from orchestrator.core.plans.summary import left_out_warnings
from orchestrator.core.plans.volumes import with_hook_masters
from orchestrator.core.runs.late import probe_without_hosts
from orchestrator.errors import NextStep, RefusedError


def leave_out(plan: Plan, names: Collection[str]) -> Plan:
    """Return the plan without the named masters, or the same plan if they are already excluded.

    Raises UsageError if a name is not that of a master.
    """
    inventory = plan.inventory.leave_out(names)
    if inventory == plan.inventory:
        return plan
    gone = {host.name for host in inventory.left_out}
    masters = tuple(host.name for host in inventory.masters)
    phases = tuple(_reduce_phase(phase, gone, masters) for phase in plan.phases)
    facts = tuple(fact for fact in plan.facts if fact.host not in gone)
    new_warnings = left_out_warnings(inventory, plan.strategy, plan.members)
    other_losses = [loss for loss in plan.losses if loss.reason is not LossReason.EXCLUDED_MASTERS]
    phases = drop_waits_without_quorum(plan.kind, inventory, phases)
    reduced = replace(plan, inventory=inventory, phases=phases, facts=facts, losses=(*other_losses, *new_warnings))
    return replace(reduced, format=PLAN_FORMAT) if plan.can_run else reduced


def refuse_minority(plan: Plan, fallback: NextStep) -> None:
    """Raise RefusedError if the remaining masters cannot form a quorum of the cluster that this run restores.

    The cluster's member list can no longer change: it is part of the staged data or of the manifests. ``fallback`` is
    the command to suggest for ending the run.
    """
    remaining = len(plan.masters)
    members = len(plan.members)
    if 2 * remaining <= members:
        raise RefusedError(
            f"{remaining} of {members} members would remain, which is not a quorum; abandon the run, and restore "
            "without the lost masters: the manual strategy needs only one master",
            fallback,
        )


def drop_waits_without_quorum(kind: PlanKind, inventory: Inventory, phases: tuple[Phase, ...]) -> tuple[Phase, ...]:
    """Remove the quorum waits and worker restarts from an abort or a rollback that has too few masters for a quorum.

    Such a plan only frees the masters for a new restore. The phases of any other plan are returned unchanged.
    """
    if not (kind.reverts_a_run and inventory.has_too_few_masters):
        return phases
    return tuple(without_quorum_wait(phase) for phase in phases)


def without_quorum_wait(phase: Phase) -> Phase:
    note = "too few masters are left for a quorum: "
    if phase.name is PhaseName.WORKERS:
        return replace(phase, steps=(), barrier=None, note=f"{note}the workers will not be restarted")
    waits = phase.barrier and (phase.name is PhaseName.API or phase.barrier.judge is Evaluator.EQUAL)
    if not waits:
        return phase
    steps = tuple(step for step in phase.steps if step.name not in (StepName.API_WAIT, StepName.API_PAUSE))
    pod_steps = tuple(step for step in phase.pod_steps if step.name not in RELIST_STEPS)
    return replace(phase, steps=steps, pod_steps=pod_steps, barrier=None, note=f"{note}the run will not wait for one")


def _reduce_phase(phase: Phase, gone: Collection[str], masters: Sequence[str]) -> Phase:
    if phase.name is PhaseName.SAFEGUARD and any(_needs_any(step, gone) for step in phase.steps):
        # The host with the safety snapshot or its copy is lost. Drop all steps; files already written stay.
        note = "not completed: a master was lost during this phase"
        return replace(phase, steps=(), barrier=None, note=note)
    steps = [_reduce_step(step, gone, masters) for step in phase.steps]
    return replace(
        phase,
        steps=tuple(filter(None, steps)),
        pod_steps=tuple(step for step in phase.pod_steps if step.host not in gone),
        queries=tuple(query for query in phase.queries if query.host not in gone),
        requires=_reduce_probe(phase.requires, gone),
        barrier=_reduce_probe(phase.barrier, gone),
    )


def _needs_any(step: Step, hosts: Collection[str]) -> bool:
    copies_from_one = isinstance(step.act, Push) and step.act.source_host in hosts
    return copies_from_one or step.host in hosts


def _reduce_step(step: Step, gone: Collection[str], masters: Sequence[str]) -> Step | None:
    if step.name == StepName.API_LEASES:  # a lost master's controllers may still be running
        return None
    step = with_hook_masters(step, masters)
    if step.host in gone:
        # A pause or a hook on the laptop uses its master only to record its result, so any other master will do.
        return _move_to_host(step, masters[0]) if isinstance(step.act, Pause | LocalHook) else None
    return replace(step, requires=_reduce_probe(step.requires, gone), done_if=_reduce_probe(step.done_if, gone))


def _move_to_host(step: Step, host: str) -> Step:
    return replace(step, id=f"{step.name}/{host}", host=host)


def _reduce_probe(probe: Probe | None, gone: Collection[str]) -> Probe | None:
    return probe_without_hosts(probe, gone) if probe else None
