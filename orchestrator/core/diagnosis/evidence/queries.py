"""Choose what to gather for the evidence."""

from orchestrator.core.diagnosis.evidence.differences import compare_with_past
from orchestrator.core.diagnosis.evidence.traces import Traces
from orchestrator.core.diagnosis.observations.file_states import file_states_query
from orchestrator.core.diagnosis.observations.stored_pods import stored_pods_query
from orchestrator.core.diagnosis.state import ClusterState, ServiceKind
from orchestrator.core.diagnosis.verdict import Question, Remedy, Verdict
from orchestrator.core.diagnosis.wording import causes_in_files
from orchestrator.core.model.call import Script

_SELF_EXPLAINING = (Remedy.CONTINUE_RUN, Remedy.DISARM, Remedy.COMPARE_DATA)


def needs_evidence(traces: Traces, verdict: Verdict) -> bool:
    """Return False where no file or flag can add anything: for an open run, corrupt data or a disk measured as slow."""
    if causes_in_files(traces.state, verdict):  # the diagnosis has named the files, and `put-back` compares them
        return False
    if verdict.cause and verdict.cause.is_elsewhere:
        return False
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
    observations = traces.observations
    unread = (name for name in traces.settings if name not in observations.files)
    return {name: file_states_query(observations.inventory.host(name), observations.facts[name]) for name in unread}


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
