"""The components that a run has stopped and not started again, derived from its plan and its markers."""

from collections.abc import Mapping, Sequence

from orchestrator.core.model.call import Script
from orchestrator.core.model.component import Component
from orchestrator.core.model.outcome import ActionRecord
from orchestrator.core.model.plan import Plan, PlanKind, Step
from orchestrator.core.model.step_name import PhaseName, StepName, step_name, step_phase
from orchestrator.core.runs.late import late_marker
from orchestrator.core.runs.markers import RecordsByHost, all_records, begun
from orchestrator.core.runs.progress import PriorResult, evaluate_past

DownComponents = Mapping[str, tuple[Component, ...]]
"""The components that are down, by host. A host that is in service is not listed."""

_STARTS_ETCD = (StepName.START_SERVICES, StepName.API_SERVICES, StepName.START_ADMIT, StepName.API_ADMIT)
_STARTS_API = (*_STARTS_ETCD, StepName.API_START)
_STARTED_BY = {
    Component.ETCD: _STARTS_ETCD,
    Component.API_SERVER: _STARTS_API,
    Component.CONTROLLERS: (*_STARTS_API, StepName.API_CONTROLLERS, StepName.RELEASE_START),
    Component.HOLD: (StepName.START_LIFT, StepName.API_LIFT),
}
"""The steps that can start each component. If a host has several of these steps, the last one starts the component."""


def still_down(plan: Plan, records: RecordsByHost, before: DownComponents | None = None) -> DownComponents:
    """Return the components that are down, by host.

    If this run undoes or takes over from an earlier run, ``before`` has the components that the earlier run left down.
    A component counts as stopped as soon as its stop step has started. It counts as running again only when its start
    step has completed.
    """
    before = before or {}
    steps: dict[str, list[Step]] = {host.name: [] for host in plan.inventory.hosts_to_stop}
    for phase in plan.phases:
        for step in phase.steps:
            if step.host in steps:
                steps[step.host].append(step)
    down = {}
    for host in steps.keys() & records.keys():
        stopped_by_phase = _stopped_by_phase(plan, host, steps[host])
        down[host] = _down_on_host(steps[host], records[host], before.get(host, ()), stopped_by_phase)
    if plan.kind.reverts_a_run and plan.rebuild:  # a host that had lost its files was down before the undone run too
        for host in plan.rebuild.hosts.keys() & down.keys():
            down[host] = tuple(part for part in down[host] if part is Component.HOLD)
    for host in steps.keys() - records.keys():
        is_stopped_too = any(step.name == StepName.STOP_HOLD for step in steps[host]) and any(down.values())
        if host in before or is_stopped_too or _was_left_behind(host, records):
            down[host] = (Component.UNKNOWN,)
    return {host: down[host] for host in steps if down.get(host)}


def _was_left_behind(host: str, records: RecordsByHost) -> bool:
    """Return whether any host has recorded that the run continued without ``host``."""
    return any(record.step == late_marker(host) for record in all_records(records))


def _stopped_by_phase(plan: Plan, host: str, steps: Sequence[Step]) -> dict[PhaseName | None, tuple[Component, ...]]:
    """Return what each phase stops on a host."""
    etcd = (Component.ETCD,) if host in plan.masters else ()
    control_plane = (Component.API_SERVER, Component.CONTROLLERS)
    if not plan.can_run:  # a plan of the first release, which stopped everything in one phase
        if plan.kind is PlanKind.JOIN:
            return {PhaseName.STOP: etcd}
        return {PhaseName.STOP: (*etcd, *control_plane)}
    if any(map(_stops_api_server, steps)):
        return {PhaseName.STOP: control_plane, PhaseName.DOWN: etcd}
    return {PhaseName.DOWN: etcd}


def _stops_api_server(step: Step) -> bool:
    return step.name == StepName.STOP_PROCESSES and isinstance(step.act, Script) and bool(step.act.values.get("port"))


def _down_on_host(
    steps: Sequence[Step],
    records: Sequence[ActionRecord],
    before: Sequence[Component],
    by_phase: Mapping[PhaseName | None, Sequence[Component]],
) -> tuple[Component, ...]:
    stopped = set(before)
    for record in begun(records):
        name = step_name(record.step)
        if name is StepName.STOP_HOLD:
            stopped.add(Component.HOLD)
        elif name:
            stopped.update(by_phase.get(step_phase(name), ()))
    if Component.UNKNOWN in stopped:  # the host is reachable again, but what the earlier run did there is unknown
        stopped.update(_STARTED_BY)
    started = {part for part, names in _STARTED_BY.items() if _is_last_step_done(names, steps, records)}
    return tuple(part for part in _STARTED_BY if part in stopped - started)


def _is_last_step_done(names: Sequence[StepName], steps: Sequence[Step], records: Sequence[ActionRecord]) -> bool:
    """Return whether the last step with one of these names is done.

    A step that was skipped because it was already done has no marker, so a completed later step also counts.
    """
    last = max((index for index, step in enumerate(steps) if step.name in names), default=len(steps))
    return any(evaluate_past(step, records) is PriorResult.DONE for step in steps[last:])
