"""Judge what Kubernetes reports of its own control plane. That shows faults while each component still answers."""

from __future__ import annotations

from collections.abc import Sequence

from orchestrator.core.diagnosis.observations.self_reports import PodReport, UnavailableApi
from orchestrator.core.diagnosis.state import Cause, Outlook
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.text import pluralize, shell_line

_START_S = 45
"""A sound pod is not Ready at first either: kubeadm's probes begin after 10 to 20 s, and the status follows later."""
_ONGOING_S = 20
"""kubelet repeats a probe every 10 s, so an older failure is over."""
_MIN_FATAL_FAILURES = 3
"""The default `failureThreshold` of a probe."""


def find_pod_fault(subject: Subject, pod: PodReport) -> Cause | None:
    ongoing = [warning for warning in pod.warnings if warning.age_s <= _ONGOING_S]
    if pod.unready_s is None:
        # A pod that fails only its liveness probe is Ready between its restarts.
        repeated = [warning for warning in ongoing if warning.count > _MIN_FATAL_FAILURES]
        reasons = [warning for warning in repeated if warning.message.startswith("Liveness")]
        if not (reasons and pod.restarts):
            return None
        summary = f"kubelet keeps restarting {subject.component}"
    else:
        if pod.unready_s < _START_S and not ongoing:
            return None
        # After 25 Events about a pod, kubelet sends only one in five minutes, so older ones count too.
        reasons = [warning for warning in pod.warnings if warning.age_s <= pod.unready_s]
        summary = f"{subject.component} runs, but its pod is not Ready"
    if reasons:
        commonest = max(reasons, key=lambda warning: warning.count)
        summary += f': "{commonest.message}"'
    remedy = f"a start can take a minute; if it lasts, compare the probes with the flags in {subject.settings}"
    return Cause(summary, remedy, (subject.show_settings,), Outlook.UNKNOWN)


def find_api_fault(apis: Sequence[UnavailableApi], kubectl: Sequence[str]) -> Cause | None:
    """``kubectl`` is how to call it on the host; empty if the host has none."""
    overdue = [api for api in apis if api.unavailable_s >= _START_S]
    if not overdue:
        return None
    first, *others = overdue
    summary = f"the APIService {first.name} is not available ({first.reason})"
    if others:
        summary += f", like {pluralize(len(others), 'other')}"
    remedy = f"repair what answers for the Service {first.service}; if that was uninstalled, delete the APIService"
    commands = (shell_line((*kubectl, "describe", f"apiservice/{first.name}")),) if kubectl else ()
    return Cause(f"{summary}, so no namespace can be deleted", remedy, commands, Outlook.UNKNOWN)
