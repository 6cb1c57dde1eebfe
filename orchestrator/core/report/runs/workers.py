"""What `status` and a result say about the workers and their pods."""

from orchestrator.core.checks.cluster import rejoin_advice
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.model.step_name import StepName
from orchestrator.core.report.output import Lines
from orchestrator.core.report.plan.overview import restarted_workers, stops_pods
from orchestrator.core.runs.markers import RecordsByHost
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.workers import may_have_restarted_workers
from orchestrator.core.text import group_reasons, join_names, truncate_list


def describe_restarts(plan: Plan, records: RecordsByHost) -> str:
    """Say what an unfinished `restart-workers` has stopped. The markers do not show whether a pod runs again."""
    stopped = []
    restarted = []
    unknown = []
    for step in plan.steps_named(StepName.WORKERS_PODS, StepName.WORKERS_RESTART):
        if step.host not in records:
            unknown.append(step.host)
        elif not any(record.step == step.name for record in records[step.host]):
            continue
        elif step.name == StepName.WORKERS_PODS or stops_pods(step):
            stopped.append(step.host)
        else:
            restarted.append(step.host)
    parts = []
    if stopped:
        parts.append(f"pods were stopped on {join_names(stopped)}, and may not be running again yet")
    if restarted:
        parts.append(f"kubelet was restarted on {join_names(restarted)}")
    if unknown and may_have_restarted_workers(plan, records):
        parts.append(f"the state of {join_names(unknown)} is unknown")
    return "; ".join(parts) or "nothing was stopped"


def worker_lines(plan: Plan, result: RunResult) -> Lines:
    lines = _pod_lines(plan, result)
    if reset := [host.name for host in plan.inventory.hosts_with_role(Role.RESET)]:
        lines += (("not joined", f"{join_names(reset)}: {rejoin_advice(plan.inventory.distribution)}"),)
    return lines


def _pod_lines(plan: Plan, result: RunResult) -> Lines:
    """Return nothing after a restore, which reports its workloads instead."""
    if plan.kind is not PlanKind.WORKERS:
        return ()
    if result.unready_pods:
        return tuple(("pods", text) for text in truncate_list(group_reasons(result.unready_pods)))
    if restarted_workers(plan) and not result.failed_workers:
        return (("pods", "the workers' pods are ready again, unless they were not ready before"),)
    return ()
