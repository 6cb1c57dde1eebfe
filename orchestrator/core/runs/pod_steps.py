"""When the pod steps of a plan are due, and what it means if a host misses one."""

from collections.abc import Collection, Sequence
from copy import replace
from itertools import takewhile

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Phase, Plan, Step
from orchestrator.core.model.step_name import PhaseName, StepName

UNSTOPPED_WARNING = "its pods were not terminated: they may run twice, and write to their volumes"
HELD_ADVICE = "if its kubelet is still stopped once an API server is ready, `restart-workers` starts it"


def pod_steps(plan: Plan, name: StepName) -> list[Step]:
    steps = [*phase.pod_steps for phase in plan.phases]
    return [step for step in steps if step.name == name]


def due_steps(plan: Plan, name: StepName, with_replaced_pods: Collection[str]) -> list[Step]:
    """Return the pod steps that must run, given the hosts on which a pod was replaced after the plan."""
    steps = pod_steps(plan, name)
    may_inherit_holds = bool(plan.undoes) and name is StepName.API_KUBELET
    if plan.parking is None or may_inherit_holds:
        return steps
    hosts = {*plan.parking.stopping, *with_replaced_pods, *(host.name for host in plan.inventory.hosts_to_stop)}
    return [step for step in steps if step.host in hosts]


def relist_queues(steps: Sequence[Step]) -> tuple[list[Step], list[Step], list[Step]]:
    """Split the steps, so that no parked pod or stalled kubelet waits until every kube-proxy has restarted."""
    stalled_proxies = list(filter(is_for_stalled_proxy, steps))
    steps = steps[len(stalled_proxies) :]  # they are planned first
    for_services = list(takewhile(lambda step: step.name == StepName.API_RELIST, steps))
    for_parked = []
    for step in steps[len(for_services) :]:
        if isinstance(step.act, Script) and "parked" in step.act.values:
            for_parked.append(step)
        else:
            for_services.append(step)
    return stalled_proxies, for_services, for_parked


def is_for_stalled_client(step: Step) -> bool:
    """Return whether the step only ends a back-off. The host cannot tell when that is pointless."""
    return isinstance(step.act, Script) and "stalled" in step.act.values


def is_for_stalled_proxy(step: Step) -> bool:
    return step.name == StepName.API_PROXY and is_for_stalled_client(step)


def triggering_pods(step: Step) -> list[str]:
    """Return the UIDs of the parked pods whose first release makes this step due. Most steps wait for none."""
    assert isinstance(step.act, Script)
    return str(step.act.values.get("on_release", "")).split()


def with_chosen_pods(step: Step, uids: Sequence[str]) -> Step:
    """Return the step that also stops these pods."""
    if not uids:
        return step
    assert isinstance(step.act, Script)
    chosen = [*str(step.act.values.get("chosen", "")).split(), *uids]
    script = replace(step.act, values={**step.act.values, "chosen": " ".join(chosen)})
    return replace(step, act=script)


def is_serving_phase(plan: Plan, phase: Phase) -> bool:
    """Return whether API servers start in this phase, or have started before it."""
    return [planned.name for planned in plan.phases].index(phase.name) >= _first_serving_phase(plan)


def _first_serving_phase(plan: Plan) -> int:
    """Return the index of the phase in which API servers start, or of the last phase if the plan starts none."""
    names = [phase.name for phase in plan.phases]
    if any(step.name == StepName.API_START for step in plan.steps_in(PhaseName.API)):
        return names.index(PhaseName.API)
    if PhaseName.START in names:  # an agent starts them together with etcd
        return names.index(PhaseName.START)
    return len(names) - 1
