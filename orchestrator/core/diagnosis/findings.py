"""The findings that a diagnosis adds to those of the checks, and the findings that it makes redundant."""

from collections.abc import Iterator, Sequence
from typing import assert_never

from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.state import (
    Cause,
    ClusterState,
    Data,
    Member,
    Service,
    ServiceKind,
    SourceKind,
    may_have_more,
)
from orchestrator.core.diagnosis.verdict import Remedy, other_restores
from orchestrator.core.diagnosis.wording import BEYOND_LOST_QUORUM, instruction, told_causes
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.finding import Finding, Severity, warn
from orchestrator.core.replay.sources import is_within
from orchestrator.core.text import join_names

_STOPPING_S = 10
"""Members that were stopped together have their last writes within this time."""


def verdict_findings(diagnosis: Diagnosis, *, knows_lost_quorum: bool = False) -> Iterator[Finding]:
    """Yield the verdict as a finding, for a plan that is made during an outage.

    With ``knows_lost_quorum``, the plan's headline has that fact. A verdict that adds no decision is then no warning.
    """
    state = diagnosis.state
    if state.open_run:
        return
    verdict = diagnosis.verdict
    has_offers = verdict.offers or other_restores(state, verdict)
    is_being_followed = state.named and (verdict.step is Remedy.RESTORE or has_offers)
    remedy = "" if is_being_followed else instruction(state, verdict)
    conclusion = diagnosis.sentences[0]
    if not (knows_lost_quorum and conclusion in BEYOND_LOST_QUORUM):
        yield warn(Check.DIAGNOSIS, "", diagnosis.summary, remedy)
    elif news := (*BEYOND_LOST_QUORUM[conclusion], *diagnosis.first_cause):
        yield warn(Check.DIAGNOSIS, "", " ".join(news), remedy)
    elif remedy:
        yield warn(Check.DIAGNOSIS, "", remedy, "")
    else:
        yield Finding(name=Check.DIAGNOSIS, severity=Severity.INFO, what=conclusion)


def warn_of_unused(copies: Sequence[str]) -> Iterator[Finding]:
    if copies:
        what = f"{join_names(copies)} may have writes that this restore lacks"
        yield warn(Check.DIAGNOSIS, "", what, "`check` compares the data, and shows how to keep it")


def unused_copies(state: ClusterState, salvaged_from: str = "") -> Iterator[str]:
    """Yield the copies that may have writes which the planned restore lacks.

    This goes by the times of the copies, because a plan does not wait for downloads.
    """
    if state.named is None:
        return
    # A candidate replaces the source with the same address, because it knows more about its origin.
    sources = {source.address: source for source in (*state.sources, *state.candidates)}.values()
    salvaged = next((source for source in sources if is_within(f"{source.address}/snap/db", salvaged_from)), None)
    copies = [source for source in sources if source.kind is SourceKind.COPY]
    for copy in copies:
        may_be_ours = copy.is_ours or copy.is_stranded
        if not (may_be_ours and copy.written_s):
            continue
        if salvaged:
            has_run_longer = copy.written_s > salvaged.written_s + _STOPPING_S
            if has_run_longer or not copy.is_of_same_restore(salvaged):
                yield copy.address
        elif may_have_more(copy.address, copy.written_s, state.named.written_s, state.now_s):
            yield copy.address


def cause_findings(state: ClusterState) -> Iterator[Finding]:
    """Yield the causes that no check reports."""
    if state.open_run:  # a run stops services on purpose
        return
    if state.loss:
        yield state.loss.finding
    yield from _faults(state)


def told_findings(diagnosis: Diagnosis) -> Iterator[Finding]:
    """Yield the findings that the diagnosis already describes."""
    state = diagnosis.state
    if state.open_run:
        return
    if state.loss:
        yield state.loss.finding
    told = told_causes(state, diagnosis.verdict)
    for finding, cause in _faults(state).items():
        if any(cause in group.values() for group in told):
            yield finding
    yield from (defect.finding for defect in state.defects if defect.cause == diagnosis.verdict.cause)


def _faults(state: ClusterState) -> dict[Finding, Cause]:
    faults = {}
    for member in state.members:
        is_reported = not member.configured or member.data is Data.DIVERGED
        if member.fault and not is_reported:
            faults[_member_finding(member, member.fault)] = member.fault
    for service in state.services:
        if service.fault and (finding := _service_finding(service, service.fault)):
            faults[finding] = service.fault
    return faults


def _service_finding(service: Service, cause: Cause) -> Finding | None:
    details = (service.host, cause.what, cause.remedy)
    match service.kind:
        case ServiceKind.DISK:
            return warn(Check.SLOW_DISK, *details)
        case ServiceKind.API_SERVER:
            return warn(Check.API_DOWN, *details)
        case ServiceKind.READS:
            return warn(Check.API_READS, *details)
        case ServiceKind.WRITES:
            return warn(Check.API_WRITES, *details)
        case ServiceKind.ENDPOINT:
            return warn(Check.API_ENDPOINT, *details)
        case ServiceKind.CONTROLLER_MANAGER | ServiceKind.SCHEDULER:
            return warn(Check.CONTROLLER_DOWN, *details)
        case ServiceKind.NODE:
            return warn(Check.NODE_NOT_READY, *details)
        case ServiceKind.PODS:
            return warn(Check.POD_NOT_READY, *details)
        case ServiceKind.API_SERVICES:
            return warn(Check.API_SERVICE, *details)
        case ServiceKind.CERTIFICATES | ServiceKind.KUBELET:  # the checks report these
            return None
        case _:
            assert_never(service.kind)


def _member_finding(member: Member, cause: Cause) -> Finding:
    if member.reaches_peers is False:
        return warn(Check.PEER_PORT, member.host, cause.what, cause.remedy)
    if member.serves:
        return warn(Check.DATA_DETACHED, member.host, cause.what, "take a backup, and do not restart etcd")
    return warn(Check.ETCD_DOWN, member.host, cause.what, cause.remedy)
