"""Choose the hosts that one command repairs together, which saves a check for each."""

from orchestrator.core.diagnosis.state import ClusterState, Outlook, ServiceKind
from orchestrator.core.diagnosis.verdict import Remedy, Verdict


def repairs_to_run(state: ClusterState, verdict: Verdict) -> dict[str, tuple[str, ...]]:
    """Return the commands by host. Whatever still serves is restarted on one host at a time."""
    cause = verdict.cause
    if verdict.step is not Remedy.REPAIR or cause is None:
        return {}
    others = []
    if state.misplacements:
        for misplaced in state.misplacements:
            interrupts = misplaced.stops_etcd and state.member(misplaced.host).serves and not state.loss
            if not (interrupts or misplaced.needs_backup):
                others.append((misplaced.host, misplaced.cause))
    elif cause.outlook is Outlook.STOPPED:
        members = [member for member in state.members if not member.needs_new_data]
        services = [service for service in state.own_services if service.kind is not ServiceKind.READS]
        others += [(member.host, member.fault) for member in members if member.fault]
        others += [(service.host, service.fault) for service in services if service.fault]
    alike = {host: other.commands for host, other in others if other.summary == cause.summary}
    return {verdict.hosts[0]: cause.commands} | alike
