"""Choose what to gather for the evidence."""

from __future__ import annotations

from collections.abc import Iterator

from orchestrator.core.diagnosis.evidence.differences import compare_with_past
from orchestrator.core.diagnosis.evidence.traces import Traces
from orchestrator.core.diagnosis.observations.file_states import file_states_query
from orchestrator.core.diagnosis.observations.stored_pods import stored_pods_query
from orchestrator.core.diagnosis.state import ClusterState, ServiceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy, Verdict
from orchestrator.core.model.call import Script
from orchestrator.core.settings.value import MasterSettings

_KEY_FLAGS = {
    "cert-file": "key-file",
    "peer-cert-file": "peer-key-file",
    "tls-cert-file": "tls-private-key-file",
    "etcd-certfile": "etcd-keyfile",
    "kubelet-client-certificate": "kubelet-client-key",
    "proxy-client-cert-file": "proxy-client-key-file",
    "cluster-signing-cert-file": "cluster-signing-key-file",
}
"""Maps each certificate flag to the flag for its key."""
_SELF_EXPLAINING = (Remedy.CONTINUE_RUN, Remedy.DISARM, Remedy.COMPARE_DATA)


def needs_evidence(traces: Traces, verdict: Verdict) -> bool:
    """Return False where no file or flag can add anything: for an open run, corrupt data or a disk measured as slow."""
    slow = {service.host for service in traces.state.services if service.kind is ServiceKind.DISK and service.fault}
    return verdict.step not in _SELF_EXPLAINING and not slow.issuperset(traces.suffering)


def has_confirmed_cause(state: ClusterState, verdict: Verdict) -> bool:
    """Return whether the verdict explains the fault. A check's finding may be unrelated to the real cause."""
    is_only_a_finding = any(defect.cause == verdict.cause for defect in state.defects)
    has_unexplained = any(service.fault and not service.fault.has_repair for service in state.services)
    if is_only_a_finding and has_unexplained:
        return False
    return verdict.step not in (Question.WHAT_IS_THE_CAUSE, Question.DOES_THE_REST_WORK)


def file_queries(traces: Traces) -> dict[str, Script]:
    queries = {}
    for name, settings in traces.settings.items():
        host = traces.observations.inventory.host(name)
        logins = {path for path, problem in traces.observations.facts[name].needs.logins if not problem}
        files = traces.named_files(name) | logins
        queries[name] = file_states_query(host, traces.observations.facts[name], files, _key_pairs(settings))
    return queries


def _key_pairs(settings: MasterSettings) -> Iterator[tuple[str, str]]:
    for component in settings.components.values():
        for certificate_flag, key_flag in _KEY_FLAGS.items():
            yield from zip(component.values(certificate_flag), component.values(key_flag), strict=False)


def mirror_queries(traces: Traces) -> dict[str, Script]:
    masters = traces.observations.masters
    configs = [facts.member.config for facts in masters.values() if facts.member.config]
    hosts = [traces.observations.inventory.host(name) for name in traces.suffering if name in masters]
    return {host.name: stored_pods_query(host, configs) for host in hosts}


def needs_backup(traces: Traces) -> bool:
    """Return whether nothing else is left to compare with. A backup must be copied and read in full."""
    if traces.working or traces.backup:
        return False
    return not any(any(compare_with_past(host, traces)) for host in traces.suffering)


def needs_actions(traces: Traces) -> bool:
    """Ignore API objects if etcd is down: they cannot stop a member, and restoring them needs a quorum."""
    down = {member.host for member in traces.state.members if not member.serves}
    return bool(traces.state.has_quorum) and not down.issuperset(traces.suffering)
