"""Sweeps: the steps that kill processes, repeated while a barrier waits for a host to be down.

A kubelet that is in the middle of a sync can start a container whose manifest is gone, and is stopped before it would
notice. Such an API server gives up after some 20 s without etcd, and such a scheduler never does.
"""

from copy import replace

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan, Probe, Step
from orchestrator.core.model.step_name import PhaseName, StepName

_STEPS_BY_QUERY = {
    "stop/is_quiet.sh": (StepName.STOP_PROCESSES,),
    "down/is_down.sh": (StepName.STOP_PROCESSES, StepName.DOWN_PROCESSES),
}
"""The steps that bring about what each query waits for."""


def sweep_marker(number: int) -> str:
    """Return the name under which a host records a sweep. A host runs each name only once in an attempt."""
    return f"attempt.sweep.{number}"


def sweep_steps(plan: Plan, barrier: Probe, host: str) -> list[Step]:
    """Return the steps to repeat on a host that keeps this barrier waiting. Most barriers have none."""
    files = [query.call.file for query in barrier.looks if query.host == host and isinstance(query.call, Script)]
    names = {name for file in files for name in _STEPS_BY_QUERY.get(file, ())}
    steps = (*plan.steps_in(PhaseName.STOP), *plan.steps_in(PhaseName.DOWN))
    return [_without_grace(step) for step in steps if step.host == host and step.name in names]


def _without_grace(step: Step) -> Step:
    """Kill API servers and controllers at once: they have had their time, and have no data. etcd keeps its grace."""
    if step.name != StepName.STOP_PROCESSES or not isinstance(step.act, Script):
        return step
    act = replace(step.act, values={**step.act.values, "seconds": "0"})
    return replace(step, act=act)
