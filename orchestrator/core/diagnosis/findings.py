"""Make the findings of the checks agree with the diagnosis."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from orchestrator.core.checks.outage import OUTAGE_CHECKS
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.state import ClusterState, Data, ServiceKind
from orchestrator.core.diagnosis.verdict import Remedy
from orchestrator.core.diagnosis.wording import instruction
from orchestrator.core.model.finding import Finding, warn


def with_remedy(findings: Sequence[Finding], diagnosis: Diagnosis) -> tuple[Finding, ...]:
    """Give the verdict to the most general finding of an outage."""
    state = diagnosis.state
    verdict = diagnosis.verdict
    first = next((finding for name in OUTAGE_CHECKS for finding in findings if finding.name == name), None)
    sentences = [diagnosis.summary]
    if not (verdict.step is Remedy.RESTORE and state.named):  # that is what the operator is doing
        sentences.append(instruction(state, verdict))
    remedy = "" if state.open_run else " ".join(sentences)
    return tuple(
        finding.model_copy(update={"remedy": finding.remedy or remedy}) if finding is first else finding
        for finding in _with_empty_machines(findings, state)
    )


def _with_empty_machines(findings: Sequence[Finding], state: ClusterState) -> Iterator[Finding]:
    """Say that a machine is empty, where the checks suspect a misplaced manifest."""
    empty = {member.host for member in state.members if member.is_empty}
    for finding in findings:
        if finding.host not in empty or finding.name not in ("manifest", "static-pod-missing"):
            yield finding
        elif finding.name == "manifest":
            remedy = "`join` it while the others have a quorum" if len(empty) < len(state.members) else "see `put-back`"
            yield finding.model_copy(update={"what": "this machine is not set up as a master", "remedy": remedy})


def cause_findings(state: ClusterState) -> Iterator[Finding]:
    """Yield the causes that no check reports."""
    if state.open_run:  # a run stops services on purpose
        return
    if state.loss:
        yield state.loss.finding
    for member in state.members:
        if (cause := member.fault) is None or not member.configured or member.data is Data.DIVERGED:
            continue
        if member.reaches_peers is False:
            yield warn("peer-port", member.host, cause.what, cause.remedy)
        elif member.serves:
            yield warn("data-detached", member.host, cause.what, "take a backup, and do not restart etcd")
        else:
            yield warn("etcd-down", member.host, cause.what, cause.remedy)
    for service in state.services:
        if (cause := service.fault) is None:
            continue
        if service.kind is ServiceKind.API_SERVER:
            yield warn("api-down", service.host, cause.what, cause.remedy)
        elif service.kind is ServiceKind.ENDPOINT:
            yield warn("api-endpoint", service.host, cause.what, cause.remedy)
        elif service.kind in (ServiceKind.CONTROLLER_MANAGER, ServiceKind.SCHEDULER):
            yield warn("controller-down", service.host, cause.what, cause.remedy)
