"""Masters that a run goes on without for now, because they are silent, fail or take long. Pure.

`core.plans.late` says in which phases that is safe. A late master is held, so that a reboot starts nothing there. The
others get a marker with its name, and keep their claims. A later attempt first takes it through the phases that it has
missed, and then starts it.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence

from orchestrator.core.model.plan import Phase, Plan, Probe, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_name
from orchestrator.core.runs.markers import Records
from orchestrator.core.runs.phases import open_phase
from orchestrator.core.runs.progress import Before, judge_past, resume
from orchestrator.core.text import with_advice
from orchestrator.errors import HaltedError, OrchestratorError, UnreachableError

FREEING = (StepName.RELEASE_CLAIM, StepName.RELEASE_HOST)
"""The last step on a master, of a run and of an undo."""


def balancer_advice(phases: Sequence[Phase]) -> str:
    """What clients may get from a late master, and what the operator does about it."""
    if any(phase.by_quorum and phase.name is PhaseName.STOP for phase in phases):
        return "until then, take it out of your load balancer: an old API server there may still show the old data"
    return "until then, take it out of any load balancer that does not ask /readyz"


def marker_of(host: str) -> str:
    """The marker that the other masters get if the run goes on without this one."""
    return f"attempt.late.{host}"


def late_masters(plan: Plan, records: Records) -> frozenset[str]:
    """The masters that an earlier attempt has gone on without, and that none has started since."""
    return frozenset(host for host in _once_late(plan, records) if not _is_started(plan, host, records))


def _once_late(plan: Plan, records: Records) -> list[str]:
    """Most of the other masters that answer must say so."""
    if not any(phase.by_quorum for phase in plan.phases):
        return []
    markers = {host: {record.step for record in records[host]} for host in plan.masters if host in records}

    def is_named(host: str) -> bool:
        votes = [marker_of(host) in its for other, its in markers.items() if other != host]
        return 2 * sum(votes) > len(votes)

    return list(filter(is_named, plan.masters))


def _is_started(plan: Plan, host: str, records: Records) -> bool:
    phase = plan.phase(PhaseName.API)
    steps = [step for step in (phase.steps if phase else ()) if step.host == host and not step.done_if]
    return all(judge_past(step, records.get(host, ())) is Before.DONE for step in steps)


def next_phase(plan: Plan, records: Records) -> int:
    """The index of the phase at which a run continues. With a late master, it is start at the latest.

    What masters say of a later phase, their markers of earlier ones confirm. Workers are not asked at that point: if
    one master alone says that their phase is over, they are looked at again, and a worker that is done stays as it is.
    """
    index = open_phase(plan, [record for its in records.values() for record in its])
    names = [phase.name for phase in plan.phases]
    if PhaseName.WORKERS in names[:index] and len(records) > 1:
        workers = names.index(PhaseName.WORKERS)
        if sum(open_phase(plan, its) > workers for its in records.values()) == 1:
            index = workers
    for host in _once_late(plan, records):
        if not _is_started(plan, host, records):
            index = min(index, names.index(PhaseName.START))
        elif names[open_phase(plan, records[host])] is not PhaseName.RELEASE:  # the others got there without it
            index = min(index, names.index(PhaseName.API))
    return index


def missed_phases(plan: Plan, records: Records) -> Iterator[Phase]:
    """The phases before the next one that late masters have not finished, with their steps and looks alone.

    A late master's own markers say how far it has come: they decide nothing about another host. One that does not
    answer may have missed all.
    """
    reached = {host: open_phase(plan, records.get(host, ())) for host in late_masters(plan, records)}
    for index, phase in enumerate(plan.phases[: next_phase(plan, records)]):
        behind = {host for host, last in reached.items() if last <= index}
        if behind and phase.by_quorum:
            yield without_late(phase, set(plan.masters) - behind).model_copy(update={"note": ""})


def first_by_quorum(plan: Plan) -> int:
    """The index of the first phase in which a master can be late; behind the last one if there is none."""
    return next((index for index, phase in enumerate(plan.phases) if phase.by_quorum), len(plan.phases))


def can_wait(step: Step) -> bool:
    """Whether a late master can do this step later. Its hold cannot wait, and costs no outage."""
    return step.name != StepName.STOP_HOLD


def allows_late_now(plan: Plan, records: Records) -> bool:
    """Whether the run has come so far that a master can be late. Nothing is stopped before all masters are held."""
    everyone = [record for its in records.values() for record in its]
    names = filter(None, (step_name(record.step) for record in everyone))
    return open_phase(plan, everyone) >= first_by_quorum(plan) and any(name.starts_outage for name in names)


def may_go_on(plan: Plan, masters: Collection[str]) -> bool:
    """Whether these masters may serve without the others: the plan allows late masters, and these are a quorum of the
    restored cluster."""
    return any(phase.by_quorum for phase in plan.phases) and 2 * len(masters) > len(plan.members)


def may_go_on_without(plan: Plan, late: Collection[str]) -> bool:
    """Whether all of these are masters, and the others may serve without them."""
    return set(late) <= set(plan.masters) and may_go_on(plan, set(plan.masters) - set(late))


def options_for(late: Collection[str]) -> list[str]:
    """The options with which `resume` goes on without these masters."""
    return [word for host in sorted(late) for word in ("--late", host)]


def without_options(plan: Plan) -> list[str]:
    """The options with which a command leaves out the same hosts as this plan."""
    hosts = (*plan.inventory.left_out, *plan.inventory.skipped)
    return [word for host in hosts for word in ("--without", host.name)]


def with_late_advice(
    error: OrchestratorError, plan: Plan, late: Collection[str], *, is_resumed: bool = False
) -> OrchestratorError:
    """The error with advice to use `--late`, if the others can serve without these masters. If the run ``is_resumed``
    already, that is the next step."""
    if not late or not may_go_on_without(plan, late) or not isinstance(error, HaltedError | UnreachableError):
        return error
    advice = f"with `resume {' '.join(options_for(late))}` the others serve without it for now"
    following = resume(plan.run, *options_for(late)) if is_resumed else error.next_step
    return type(error)(with_advice(error.message, advice), following)


def why_not_late(plan: Plan, records: Records, late: Collection[str]) -> str:
    """Why the run cannot go on without these masters for now; empty if it can."""
    first = first_by_quorum(plan)
    if first == len(plan.phases):
        return "only a restore by the manual strategy can, because its cluster refuses old members"
    if not may_go_on_without(plan, late):
        return f"the other masters are not a quorum of the {len(plan.members)} members"
    if allows_late_now(plan, records):
        return ""
    if plan.phases[first].name is PhaseName.START:
        return "in this cluster its old control plane could reach the restored data, so it must be stopped first"
    return (
        "the run has not seen every master held, so a reboot could start the old etcd there; it has stopped nothing yet"
    )


def without_late(phase: Phase, late: Collection[str]) -> Phase:
    """The phase without its late masters. As long as there are any, it releases no master: the run stays open."""
    if not late:
        return phase
    steps = [step for step in phase.steps if step.host not in late and step.name not in FREEING]
    return phase.model_copy(
        update={
            "steps": tuple(
                step.model_copy(
                    update={"requires": _without(step.requires, late), "done_if": _without(step.done_if, late)}
                )
                for step in steps
            ),
            "requires": _without(phase.requires, late),
            "barrier": _without(phase.barrier, late),
        }
    )


def _without(probe: Probe | None, hosts: Collection[str]) -> Probe | None:
    return ask_others(probe, hosts) if probe else None


def ask_others(probe: Probe, hosts: Collection[str]) -> Probe:
    """The same question, but not to these hosts."""
    return probe.model_copy(update={"looks": tuple(look for look in probe.looks if look.host not in hosts)})
