"""Find the PodDisruptionBudgets that a restart of the workers breaks.

A restart does not obey them: a budget that allows no disruption would block a restore for ever.
"""

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from orchestrator.core.health.lists import Object, name_of
from orchestrator.core.health.statuses import find_condition
from orchestrator.core.inventory.kubectl import KubectlCommand
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, unchecked, warn
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.text import MAX_LISTED, join_names, pluralize
from orchestrator.kubernetes.selectors import selects


@dataclass(frozen=True, slots=True)
class Budget:
    """``allowed`` is the number of its ready pods that may stop now. Without a selector, it has no pods."""

    namespace: str
    name: str
    selector: Object | None
    allowed: int


@dataclass(frozen=True, slots=True)
class BudgetedPod:
    namespace: str
    labels: Mapping[str, str]
    node: str
    is_ready: bool


def read_budget(value: Object) -> Budget:
    allowed = int(value.get("status", {}).get("disruptionsAllowed", 0))
    return Budget(str(value["metadata"]["namespace"]), name_of(value), value["spec"].get("selector"), allowed)


def read_budgeted_pod(value: Object) -> BudgetedPod:
    metadata = value["metadata"]
    is_ready = bool(find_condition(value, "Ready", "True")) and "deletionTimestamp" not in metadata
    node = str(value["spec"].get("nodeName", ""))
    return BudgetedPod(str(metadata["namespace"]), dict(metadata.get("labels", {})), node, is_ready)


def batch_by_node(plan: Plan) -> dict[str, int]:
    """Return the number of the batch in which each Node restarts."""
    phase = plan.phase(PhaseName.WORKERS)
    if phase is None:
        return {}
    return {plan.inventory.host(step.host).node: index // phase.batch for index, step in enumerate(phase.steps)}


def check_budgets(
    budgets: Sequence[Budget], pods: Iterable[BudgetedPod], batches: Mapping[str, int]
) -> Iterator[Finding]:
    """Warn if one batch stops more of a budget's ready pods than it allows. ``batches`` is from ``batch_by_node``."""
    stopping: dict[str, list[BudgetedPod]] = {}
    for pod in pods:
        if pod.is_ready and pod.node in batches:
            stopping.setdefault(pod.namespace, []).append(pod)
    broken = []
    for budget in budgets:
        if budget.selector is None:
            continue
        selected = [pod for pod in stopping.get(budget.namespace, ()) if selects(budget.selector, pod.labels)]
        at_once = max(Counter(batches[pod.node] for pod in selected).values(), default=0)
        if at_once > budget.allowed:
            stops = pluralize(at_once, "pod")
            broken.append(f"{budget.namespace}/{budget.name} ({stops} at once, {budget.allowed} allowed)")
    if broken:
        what = f"the restart will break {pluralize(len(broken), 'PodDisruptionBudget')}: "
        remedy = "if an application cannot spare these pods, drain their Nodes first"
        yield warn(Check.DISRUPTION_BUDGET, "", what + join_names(broken, MAX_LISTED), remedy)


def unread_budgets_finding(reason: str, kubectl: KubectlCommand) -> Finding:
    what = f"which PodDisruptionBudgets the restart will break: {reason}"
    return unchecked(Check.DISRUPTION_BUDGET, "", what, f"see {kubectl.in_sentence('get', 'pdb', '--all-namespaces')}")
