"""The error of a run whose data is right, but after which something waits for the operator."""

from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.health.waiting import awaiting_jobs, fenced_databases
from orchestrator.core.leaders.wording import first_release_step
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.runs.health import investigate
from orchestrator.core.text import join_names, printable
from orchestrator.errors import AwaitsOperatorError, NextStep, suggest_external


def waiting_error(plan: Plan, health: ApplicationHealth | None) -> AwaitsOperatorError | None:
    """Return None if nothing waits. ``health`` is None if no API server could be queried."""
    tasks = waiting_tasks(plan, health)
    if not tasks:
        return None
    lines = [f"the data is right, so do not repeat the {plan.kind}; but you must still", *tasks]
    lines.append(f"then `resume {plan.run}` checks again")
    return AwaitsOperatorError("\n  ".join(lines), _first_step(plan, _only_failing(health)))


def waiting_tasks(plan: Plan, health: ApplicationHealth | None) -> list[str]:
    """Return what the operator must do, in the imperative."""
    health = _only_failing(health)
    databases = [leader.subject for leader in fenced_databases(plan, health)]
    jobs = [f"Job {name}" for name in awaiting_jobs(plan, health)]
    failing = [f"webhook {webhook.name}" for webhook in health.failing_webhooks]
    failing += [f"{workload.kind} {workload.namespace}/{workload.name}" for workload in health.not_back]
    nodes = [f"Node {name}" for name in health.blind_nodes]
    names_by_task = {"choose the primary of": databases, "resume or delete": jobs, "fix": failing, "reboot": nodes}
    return [printable(f"{task} {join_names(names)}") for task, names in names_by_task.items() if names]


def _only_failing(health: ApplicationHealth | None) -> ApplicationHealth:
    """Leave out the workloads that are only slow."""
    if health is None:
        return ApplicationHealth()
    failing = tuple(workload for workload in health.not_back if workload.is_failing)
    return health.model_copy(update={"not_back": failing})


def _first_step(plan: Plan, health: ApplicationHealth) -> NextStep:
    """Return a command that only reads: each of these tasks is a decision."""
    if step := first_release_step(fenced_databases(plan, health)) or investigate(health):
        return step
    for job in awaiting_jobs(plan, health):
        namespace, _, name = job.partition("/")
        return suggest_external("kubectl", "describe", "-n", namespace, f"job/{name}")
    return suggest_external("kubectl", "get", "nodes", "-o", "wide", *health.blind_nodes[:1])
