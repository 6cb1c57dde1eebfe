"""The state of what a cluster needs besides etcd."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from orchestrator.core.checks.trust import expired_certificates, renewal_commands
from orchestrator.core.diagnosis.causes import find_cause, find_stopped_kubelet
from orchestrator.core.diagnosis.clues import Clues
from orchestrator.core.diagnosis.state import Answer, Cause, Outlook, Service, ServiceKind
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.hosts.symptoms import Symptoms, is_set_up, pod_of
from orchestrator.core.hosts.vitals import Vitals
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.text import shell_line

COMPONENTS = {
    ServiceKind.KUBELET: ControlPlaneComponent.API_SERVER,  # the symptoms of any component include kubelet's log
    ServiceKind.API_SERVER: ControlPlaneComponent.API_SERVER,
    ServiceKind.CONTROLLER_MANAGER: ControlPlaneComponent.CONTROLLER_MANAGER,
    ServiceKind.SCHEDULER: ControlPlaneComponent.SCHEDULER,
}
_MANIFEST_CHECKS = ("static-pod-ignored", "static-pod-missing")


def read_services(clues: Clues, serving: Mapping[str, HostFacts]) -> tuple[Service, ...]:
    """Return the services in the order of their kinds. One gets a fault only if what it depends on works."""
    services: list[Service] = []
    for host in clues.inventory.hosts_to_stop:
        if host.name in clues.facts:
            has_etcd = host.name in serving if host.role is Role.MASTER else bool(serving)
            services += _services_on(host, clues, serving, has_etcd=has_etcd)
        elif host.role is Role.API:
            services.append(Service(ServiceKind.API_SERVER, host.name, None))
    return tuple(sorted(services, key=lambda service: list(ServiceKind).index(service.kind)))


def _services_on(host: Host, clues: Clues, serving: Mapping[str, HostFacts], *, has_etcd: bool) -> Iterator[Service]:
    facts = clues.facts[host.name]
    vitals = clues.vitals.get(host.name, Vitals())
    certificates = _certificates(host, facts, vitals)
    yield certificates
    if any(pod.component for pod in facts.pods):
        symptoms = clues.symptoms.get((host.name, COMPONENTS[ServiceKind.KUBELET]), Symptoms())
        stopped = find_stopped_kubelet(host, facts, symptoms)
        has_all_it_needs = has_etcd and certificates.works is not False
        yield Service(ServiceKind.KUBELET, host.name, stopped is None, stopped if has_all_it_needs else None)
    if not _is_expected(ControlPlaneComponent.API_SERVER, host, facts):
        return
    yield _component(ServiceKind.API_SERVER, host, clues, vitals.is_api_ready, has_all_it_needs=has_etcd)
    endpoint = _endpoint(host, vitals)
    yield endpoint
    has_api = has_etcd and bool(vitals.is_api_ready) and endpoint.works is not False
    for kind in (ServiceKind.CONTROLLER_MANAGER, ServiceKind.SCHEDULER):
        leases = [clues.vitals[name].leases.get(COMPONENTS[kind]) for name in serving if name in clues.vitals]
        # A lease is judged by each master's clock, and one of those may be ahead.
        is_held = max((lease for lease in leases if lease is not None), default=None)
        pod = pod_of(facts, COMPONENTS[kind])
        if pod and ("leader-elect", "false") in pod.flags:
            is_held = None
        if _is_expected(COMPONENTS[kind], host, facts):
            yield _component(kind, host, clues, is_held, has_all_it_needs=has_api)


def _is_expected(component: ControlPlaneComponent, host: Host, facts: HostFacts) -> bool:
    is_missing = any(fault.name == "static-pod-missing" for fault in facts.faults)
    is_installed = component is ControlPlaneComponent.API_SERVER and facts.api.is_installed
    return is_missing or is_installed or is_set_up(host, facts, component)


def _certificates(host: Host, facts: HostFacts, vitals: Vitals) -> Service:
    expired = expired_certificates(facts, *vitals.login_certificates)
    if not expired:
        return Service(ServiceKind.CERTIFICATES, host.name, None if "openssl" in facts.machine.missing_tools else True)
    commands = renewal_commands(host, facts, expired)
    more = f" and {len(expired) - 1} more" if len(expired) > 1 else ""
    tool = "" if commands else " with the tool that issued them"
    remedy = f"renew them{tool}, and restart what uses them; a restore does not renew them"
    if commands and expired == [KUBELET_KUBECONFIG]:  # the new file embeds a certificate, which would expire in turn
        remedy = "replace kubelet.conf; once the Node is Ready, `kubeadm init phase kubelet-finalize all` rotates it"
    cause = Cause(f"certificates have expired: {expired[0]}{more}", remedy, commands)
    return Service(ServiceKind.CERTIFICATES, host.name, False, cause)


def _component(kind: ServiceKind, host: Host, clues: Clues, works: Answer, *, has_all_it_needs: bool) -> Service:
    if works is not False or not has_all_it_needs:
        return Service(kind, host.name, works)
    facts = clues.facts[host.name]
    component = COMPONENTS[kind]
    if not is_set_up(host, facts, component):
        reasons = [f": {fault.what}" for name in _MANIFEST_CHECKS for fault in facts.faults if fault.name == name]
        command = shell_line(("ls", "-la", host.paths.manifests))
        cause = Cause(f"no {component} runs{''.join(reasons[:1])}", "correct its manifest, or put it back", (command,))
    elif symptoms := clues.symptoms.get((host.name, component)):
        response = clues.vitals[host.name].api_response if kind is ServiceKind.API_SERVER else ""
        cause = find_cause(component, host, facts, symptoms, response)
    else:
        cause = Cause(f"{component} does not work, and its log was not read", "check again", outlook=Outlook.UNKNOWN)
    return Service(kind, host.name, False, cause)


def _endpoint(host: Host, vitals: Vitals) -> Service:
    dead = [endpoint for endpoint in vitals.endpoints if not endpoint.answers]
    if not dead:
        return Service(ServiceKind.ENDPOINT, host.name, True if vitals.endpoints else None)
    cause = Cause(
        f"the API server works, but {dead[0].url}, the address in {dead[0].kubeconfig}, does not",
        "repair what provides that address: the load balancer, kube-vip, keepalived or DNS",
        (shell_line(("curl", "-ksSm5", f"{dead[0].url}/version")),),
        Outlook.UNKNOWN,
    )
    return Service(ServiceKind.ENDPOINT, host.name, False, cause if vitals.is_api_ready else None)
