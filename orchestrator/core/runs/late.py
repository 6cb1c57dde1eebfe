"""Late masters, which a run skips for the time being because they are unreachable, fail or are too slow.

`core.plans.late` decides in which phases it is safe to skip a master. A late master's services are held, so that a
reboot starts nothing there. The other masters get a marker with the late master's name, and stay locked for the run.
A later attempt runs the phases that the late master has missed, and then starts that master.
"""

from collections.abc import Collection, Iterator, Sequence
from copy import replace

from orchestrator.core.model.plan import Phase, Plan, Probe, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_name
from orchestrator.core.runs.markers import RecordsByHost, all_records
from orchestrator.core.runs.phases import last_started_phase
from orchestrator.core.runs.progress import PriorResult, evaluate_past, suggest_resume
from orchestrator.core.text import join_names, with_advice
from orchestrator.errors import HaltedError, OrchestratorError, Task, UnreachableError

RELEASE_STEPS = (StepName.RELEASE_CLAIM, StepName.RELEASE_HOST)
"""The names of the last step on a master: one for a normal run, and one for a run that undoes another run."""


def balancer_advice(phases: Sequence[Phase]) -> str:
    if any(phase.by_quorum and phase.name is PhaseName.STOP for phase in phases):
        return "until then, take it out of your load balancer: its API server may still serve stale data"
    return "until then, take it out of any load balancer that does not check /readyz"


def late_marker(host: str) -> str:
    """Return the name of the marker that the other masters get if the run continues without ``host``."""
    return f"attempt.late.{host}"


def late_masters(plan: Plan, records: RecordsByHost) -> frozenset[str]:
    """Return the masters that an earlier attempt has skipped, and whose services have not been started since."""
    return frozenset(host for host in _ever_late_masters(plan, records) if not _is_started(plan, host, records))


def _ever_late_masters(plan: Plan, records: RecordsByHost) -> list[str]:
    """Return the masters that are marked as late on a majority of the other reachable masters."""
    if not any(phase.by_quorum for phase in plan.phases):
        return []
    reachable = [host for host in plan.masters if host in records]
    markers = {host: {record.step for record in records[host]} for host in reachable}
    late = []
    for host in plan.masters:
        votes = [late_marker(host) in markers[other] for other in reachable if other != host]
        if 2 * sum(votes) > len(votes):
            late.append(host)
    return late


def _is_started(plan: Plan, host: str, records: RecordsByHost) -> bool:
    steps = [step for step in plan.steps_in(PhaseName.API) if step.host == host]
    # A step with `done_if` may have been skipped, and then has no marker.
    return all(step.done_if or evaluate_past(step, records.get(host, ())) is PriorResult.DONE for step in steps)


def next_phase(plan: Plan, records: RecordsByHost) -> int:
    """Return the index of the phase at which a resumed run continues.

    While a master is late, the run continues at the start phase or earlier.

    If a master reports that the run has reached a phase, the masters' markers of the earlier phases can confirm that
    report. They cannot confirm the workers phase, because its markers are on the workers, which have not been queried
    yet. So if only one master reports that the run is past the workers phase, that phase is repeated. Workers that are
    already done are not restarted again.
    """
    index = last_started_phase(plan, all_records(records))
    names = [phase.name for phase in plan.phases]
    if PhaseName.WORKERS in names[:index] and len(records) > 1:
        workers_index = names.index(PhaseName.WORKERS)
        witnesses = [host for host in records if last_started_phase(plan, records[host]) > workers_index]
        if len(witnesses) == 1:
            index = workers_index
    for host in _ever_late_masters(plan, records):
        if not _is_started(plan, host, records):
            index = min(index, names.index(PhaseName.START))
        elif names[last_started_phase(plan, records[host])] is not PhaseName.RELEASE:
            # The other masters passed the barrier of the api phase without this one.
            index = min(index, names.index(PhaseName.API))
    return index


def missed_phases(plan: Plan, records: RecordsByHost) -> Iterator[Phase]:
    """Yield the earlier phases that late masters have not finished, reduced to the steps and queries of those masters.

    A late master's own markers show how far it got. Those markers can be trusted here, because they affect no other
    host. An unreachable master is assumed to have missed every phase.
    """
    reached = {host: last_started_phase(plan, records.get(host, ())) for host in late_masters(plan, records)}
    for index, phase in enumerate(plan.phases[: next_phase(plan, records)]):
        behind = {host for host, last in reached.items() if last <= index}
        if behind and phase.by_quorum:
            yield replace(without_late(phase, set(plan.masters) - behind), note="")


def first_quorum_phase(plan: Plan) -> int:
    """Return the index of the first phase that allows a late master, or the number of phases if there is none."""
    return next((index for index, phase in enumerate(plan.phases) if phase.by_quorum), len(plan.phases))


def can_wait(step: Step) -> bool:
    """Return whether a late master may catch up on this step later.

    The only step that cannot wait is the one that sets the hold. That step causes no outage.
    """
    return step.name != StepName.STOP_HOLD


def allows_late_now(plan: Plan, records: RecordsByHost) -> bool:
    """Return whether the run has progressed far enough to allow a late master.

    The hold must first be set on all masters. If any step has started to stop services, all holds are set, because no
    such step runs before then.
    """
    markers = all_records(records)
    if last_started_phase(plan, markers) < first_quorum_phase(plan):
        return False
    names = [step_name(record.step) for record in markers]
    return any(name.starts_outage for name in names if name)


def may_continue_with(plan: Plan, masters: Collection[str]) -> bool:
    """Return whether the plan allows late masters, and ``masters`` are a quorum of the restored cluster."""
    return any(phase.by_quorum for phase in plan.phases) and 2 * len(masters) > len(plan.members)


def may_continue_without(plan: Plan, late: Collection[str]) -> bool:
    """Return whether all hosts in ``late`` are masters, and the remaining masters may serve without them."""
    return set(late) <= set(plan.masters) and may_continue_with(plan, set(plan.masters) - set(late))


def with_late_advice(
    error: OrchestratorError, plan: Plan, late: Collection[str], *, is_resumed: bool = False
) -> OrchestratorError:
    """Return the error with the advice to use `--late`, if the other masters can serve without those in ``late``.

    If the failed command was itself a `resume` (``is_resumed``), the error also suggests `resume --late` as the next
    command.
    """
    if not late or not may_continue_without(plan, late) or not isinstance(error, HaltedError | UnreachableError):
        return error
    advice = "with --late the other masters continue without it for now"
    without_them = suggest_resume(plan.run, late=sorted(late))
    advised = type(error)(with_advice(error.message, advice), without_them if is_resumed else error.next_step)
    advised.tasks = error.tasks
    if not is_resumed:
        advised.tasks = [Task(f"If {join_names(sorted(late))} will stay down for a while:", without_them), *error.tasks]
    return advised


def late_refusal_reason(plan: Plan, records: RecordsByHost, late: Collection[str]) -> str:
    """Return the reason why the run cannot continue without these masters, or an empty string if it can."""
    first = first_quorum_phase(plan)
    if first == len(plan.phases):
        return "only a restore with the manual strategy can skip a master, because its cluster rejects old members"
    if not may_continue_without(plan, late):
        return f"the other masters are not a quorum of the {len(plan.members)} members"
    if allows_late_now(plan, records):
        return ""
    if plan.phases[first].name is PhaseName.START:
        return "in this cluster its old control plane could reach the restored data, so it must be stopped first"
    return "the hold is not confirmed on every master, so a reboot could start the old etcd; nothing is stopped yet"


def without_late(phase: Phase, late: Collection[str]) -> Phase:
    """Return the phase without the steps and queries of the late masters.

    While any master is late, the release steps of all masters are removed too, so that the run stays open.
    """
    if not late:
        return phase
    steps = []
    for step in phase.steps:
        if step.host in late or step.name in RELEASE_STEPS:
            continue
        requires = _optional_probe_without(step.requires, late)
        done_if = _optional_probe_without(step.done_if, late)
        steps.append(replace(step, requires=requires, done_if=done_if))
    requires = _optional_probe_without(phase.requires, late)
    barrier = _optional_probe_without(phase.barrier, late)
    return replace(phase, steps=tuple(steps), requires=requires, barrier=barrier)


def _optional_probe_without(probe: Probe | None, hosts: Collection[str]) -> Probe | None:
    return probe_without_hosts(probe, hosts) if probe else None


def probe_without_hosts(probe: Probe, hosts: Collection[str]) -> Probe:
    """Return the probe without its queries to these hosts."""
    return replace(probe, looks=tuple(query for query in probe.looks if query.host not in hosts))
