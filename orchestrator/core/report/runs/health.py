"""Sentences about whether the applications are ready after a restore or a rollback."""

from collections.abc import Mapping, Sequence

from orchestrator.core.health.result import ApplicationHealth, FailingWebhook, MissingWorkload
from orchestrator.core.inventory.kubectl import KubectlCommand, patch_text
from orchestrator.core.report.output import Lines
from orchestrator.core.text import (
    MAX_LISTED,
    ShellLine,
    agree,
    format_duration,
    join_names,
    pluralize,
    printable,
    truncate_list,
)
from orchestrator.errors import NextStep, UnverifiedError

NOT_READY_LABEL = "not ready"
WEBHOOK_LABEL = "webhook"
UNCONFIRMED_LABEL = "unconfirmed"
_BRIEF_UNCONFIRMED = 2
_UNCONFIRMED = "the applications' health could not be confirmed"


class UnhealthyError(UnverifiedError):
    """The applications do not meet `--require-healthy`."""


def describe_progress(health: ApplicationHealth) -> str:
    return f"{health.back:,} of {pluralize(health.total, 'workload')} {agree(health.back, 'is', 'are')} ready"


def describe_problems(health: ApplicationHealth) -> str | None:
    problems = []
    if count := len(health.not_back):
        problems.append(f"{pluralize(count, 'workload')} {agree(count, 'is', 'are')} not ready")
    if count := len(health.blocking_webhooks):
        problems.append(f"{pluralize(count, 'webhook')} {agree(count, 'blocks', 'block')} writes")
    if problems:
        return " and ".join(problems)
    return None if health.is_healthy else _UNCONFIRMED


def _subject(workload: MissingWorkload) -> str:
    return f"{workload.kind} {workload.namespace}/{workload.name}"


def listed_workloads(health: ApplicationHealth, *, is_verbose: bool) -> set[str]:
    """Return the workloads that have a line in `health_lines`, as `KIND NAMESPACE/NAME`."""
    return set(map(_subject, (*_shown_unconfirmed(health, is_verbose=is_verbose), *health.not_back[:MAX_LISTED])))


def _shown_unconfirmed(health: ApplicationHealth, *, is_verbose: bool) -> Sequence[MissingWorkload]:
    """Return few by default, because every reverted ConfigMap can leave a workload unconfirmed."""
    return health.unconfirmed[: MAX_LISTED if is_verbose else _BRIEF_UNCONFIRMED]


def describe_workload(workload: MissingWorkload) -> str:
    return f"{_subject(workload)}, {workload.ready} of {workload.expected} ready: {workload.reason}"


def describe_webhook(webhook: FailingWebhook) -> str:
    resources = "all matching resources" if {"*", "*/*"} & set(webhook.resources) else join_names(webhook.resources)
    if webhook.was_dead:
        return f"{webhook.name} blocks writes to {resources}, as it did before the run: {webhook.reason}"
    return f"{webhook.name} blocks writes to {resources}: {webhook.reason}"


def health_lines(
    health: ApplicationHealth,
    kubectl: KubectlCommand,
    effects: Mapping[str, str] | None = None,
    *,
    is_verbose: bool = False,
) -> Lines:
    """Return one line per unhealthy workload or webhook. A workload's line includes its entry in ``effects``."""

    def describe(workload: MissingWorkload) -> str:
        if effects and (effect := effects.get(_subject(workload))):
            return f"{describe_workload(workload)}; from the plan: {effect}"
        return describe_workload(workload)

    lines = []
    if health.total:
        lines.append(("applications", f"{describe_progress(health)}, after waiting {format_duration(health.waited_s)}"))
    shown = _shown_unconfirmed(health, is_verbose=is_verbose)
    unconfirmed = [*truncate_list(health.unchecked), *map(describe, shown)]
    if others := [_subject(workload) for workload in health.unconfirmed[len(shown) :]]:
        unconfirmed.append(f"also {join_names(others, 1)}; the report says why")
    lines += [(UNCONFIRMED_LABEL, text) for text in unconfirmed]
    lines += [(NOT_READY_LABEL, text) for text in truncate_list([describe(one) for one in health.not_back])]
    lines += [("check", printable(text)) for text in truncate_list(health.unprotected)]
    if is_verbose:
        lines += [("also written", printable(text)) for text in truncate_list(health.later_writes)]
    for webhook in health.failing_webhooks[:MAX_LISTED]:
        sentence, command = webhook_command(webhook, kubectl)
        lines += [(WEBHOOK_LABEL, sentence), ("", ShellLine(command))]
    return tuple(lines)


def webhook_command(webhook: FailingWebhook, kubectl: KubectlCommand) -> tuple[str, str]:
    """Return a sentence, and the command that lets writes pass the webhook."""
    change = patch_text({"webhooks": [{"name": webhook.name, "failurePolicy": "Ignore"}]})
    sentence = f"{describe_webhook(webhook)}. Fix the webhook, or allow these writes without it:"
    return sentence, kubectl.line("patch", webhook.configuration, "-p", change)


def investigate(health: ApplicationHealth, kubectl: KubectlCommand) -> NextStep | None:
    """Return the command that shows details of the first problem. A webhook may be the cause of the others."""
    if health.blocking_webhooks:
        return kubectl.step("describe", health.blocking_webhooks[0].configuration)
    workloads = [workload for workload in health.not_back if workload.pod] or health.not_back
    return investigate_workload(workloads[0], kubectl) if workloads else None


def investigate_workload(workload: MissingWorkload, kubectl: KubectlCommand) -> NextStep:
    if workload.pod:
        return kubectl.step("describe", "-n", workload.namespace, f"pod/{workload.pod}")
    return kubectl.step("get", "events", "-n", workload.namespace)


def unhealthy_error(health: ApplicationHealth | None, kubectl: KubectlCommand) -> UnhealthyError | None:
    """``health`` is None if no API server could be queried."""
    problems = describe_problems(health) if health else _UNCONFIRMED
    if problems is None:
        return None
    show_pods = kubectl.next_step("get", "pods", "--all-namespaces")
    return UnhealthyError(f"the run is complete, but {problems}", show_pods)
