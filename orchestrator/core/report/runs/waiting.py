"""The error of a run whose data is right, but after which something waits for the operator."""

from collections.abc import Iterable, Iterator, Sequence
from copy import replace

from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.health.waiting import awaiting_jobs, fenced_databases, unreleased_writes
from orchestrator.core.inventory.kubectl import PLACEHOLDER_NOTE, KubectlCommand
from orchestrator.core.leaders.wording import leader_commands
from orchestrator.core.model.plan import Plan
from orchestrator.core.report.plan.jobs import suspended_job_commands
from orchestrator.core.report.runs.health import (
    UnhealthyError,
    investigate_workload,
    unhealthy_error,
    webhook_command,
)
from orchestrator.core.text import MAX_LISTED, join_names, printable
from orchestrator.errors import AwaitsOperatorError, Task, suggest_command, suggest_external

_CHECK_AGAIN = Task("Then check again, which does not repeat the run:")


def waiting_error(plan: Plan, health: ApplicationHealth | None, kubectl: KubectlCommand) -> AwaitsOperatorError | None:
    """Return None if nothing waits. ``health`` is None if no API server could be queried."""
    summaries = waiting_tasks(plan, health)
    if not summaries:
        return None
    message = f"the data is right, so do not repeat the {plan.kind}; but you must still {'; '.join(summaries)}"
    error = AwaitsOperatorError(message, suggest_command("resume", plan.run))
    error.tasks = _with_ending(tuple(_tasks(plan, _only_failing(health), kubectl)), kubectl)
    return error


def required_health_error(
    plan: Plan, health: ApplicationHealth | None, kubectl: KubectlCommand
) -> UnhealthyError | None:
    """Return the error of `--require-healthy`. `resume` is suggested only if there is something to mend first."""
    error = unhealthy_error(health, kubectl)
    if error is None or health is None:
        return error
    if tasks := tuple(_tasks(plan, health, kubectl)):
        error.tasks = _with_ending(tasks, kubectl)
        error.next_step = suggest_command("resume", plan.run, require_healthy=True)
    return error


def _with_ending(tasks: Sequence[Task], kubectl: KubectlCommand) -> tuple[Task, ...]:
    if kubectl.has_placeholder:
        return (*tasks, Task(f"In these commands, {PLACEHOLDER_NOTE}."), _CHECK_AGAIN)
    return (*tasks, _CHECK_AGAIN)


def waiting_tasks(plan: Plan, health: ApplicationHealth | None) -> list[str]:
    """Return what the operator must do, in the imperative."""
    health = _only_failing(health)
    databases = [leader.subject for leader in fenced_databases(plan, health)]
    jobs = [f"Job {name}" for name in awaiting_jobs(plan, health)]
    failing = [f"webhook {webhook.name}" for webhook in health.blocking_webhooks]
    failing += [f"{workload.kind} {workload.namespace}/{workload.name}" for workload in health.not_back]
    nodes = [f"Node {name}" for name in health.blind_nodes]
    names_by_task = {"choose the primary of": databases, "resume or delete": jobs, "fix": failing, "reboot": nodes}
    names_by_task["check what a missing encryption key has left unprotected:"] = list(health.lacking_keys)
    return [printable(f"{task} {join_names(names)}") for task, names in names_by_task.items() if names]


def _only_failing(health: ApplicationHealth | None) -> ApplicationHealth:
    """Leave out the workloads that are only slow, and the webhooks that were dead before the run."""
    if health is None:
        return ApplicationHealth()
    failing = tuple(workload for workload in health.not_back if workload.is_failing)
    return replace(health, not_back=failing, failing_webhooks=health.newly_failing_webhooks)


def _tasks(plan: Plan, health: ApplicationHealth, kubectl: KubectlCommand) -> Iterator[Task]:
    """Yield the webhooks first, because they may reject the other commands."""
    yield from _as_tasks(webhook_command(webhook, kubectl) for webhook in health.blocking_webhooks)
    yield from _as_tasks(leader_commands(fenced_databases(plan, health), kubectl, health.reset_delays))
    yield from _job_tasks(plan, health, kubectl)
    yield from _unedited_tasks(health.lacking_keys, kubectl)
    for workload in health.not_back[:MAX_LISTED]:
        subject = f"{workload.kind} {workload.namespace}/{workload.name}"
        yield Task(f"Fix {subject}. This shows why it is not ready:", investigate_workload(workload, kubectl))
    if nodes := health.blind_nodes:
        addresses = kubectl.step("get", "nodes", "-o", "wide", "--", *nodes)
        yield Task("Reboot the machines of these Nodes, which miss every change:", addresses)


def _job_tasks(plan: Plan, health: ApplicationHealth, kubectl: KubectlCommand) -> Iterator[Task]:
    write_by_job = {write.name: write for write in unreleased_writes(plan, health) if write.awaits_operator}
    writes = list(write_by_job.values())
    for write in writes[:MAX_LISTED]:
        yield from _as_tasks(suspended_job_commands(write, kubectl))
    if others := [write.name for write in writes[MAX_LISTED:]]:
        yield Task(f"These Jobs are suspended too, and the report has their commands: {', '.join(others)}")


def _unedited_tasks(subjects: Sequence[str], kubectl: KubectlCommand) -> Iterator[Task]:
    jobs = [subject for subject in subjects if subject.startswith("Job ")]
    volumes = [subject for subject in subjects if subject.startswith("PV ")]
    attachments = [subject for subject in subjects if not subject.startswith(("Job ", "PV "))]
    if jobs:
        sentence = f"Finished work may run again in {join_names(jobs)}. Suspend or delete what must not:"
        yield Task(printable(sentence), kubectl.step("get", "jobs", "--all-namespaces"))
    if volumes:
        risk = "may be missing, get deleted, or be bound to another PVC"
        sentence = f"{join_names(volumes)} {risk}. Check the claims and the reclaim policies:"
        yield Task(printable(sentence), kubectl.step("get", "persistentvolumes"))
    if attachments:
        sentence = f"A pod may mount the wrong disk through {join_names(attachments)}. Compare with the storage:"
        yield Task(printable(sentence), kubectl.step("get", "volumeattachments"))


def _as_tasks(commands: Iterable[tuple[str, str]]) -> Iterator[Task]:
    for sentence, command in commands:
        yield Task(sentence, suggest_external(command))
