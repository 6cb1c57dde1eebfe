"""The state of what a cluster needs besides etcd."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.checks.hosts import CLOCK_WARN_S
from orchestrator.core.checks.trust import invalid_certificates, renewal_commands
from orchestrator.core.diagnosis.api_work import evaluate_reads, evaluate_writes, find_unreadable
from orchestrator.core.diagnosis.causes import find_cause
from orchestrator.core.diagnosis.host_faults import not_started, slow_disk
from orchestrator.core.diagnosis.observations.api_trial import mirror_name
from orchestrator.core.diagnosis.observations.host_health import ApiEndpoint, HostHealth
from orchestrator.core.diagnosis.observations.self_reports import PodReport, UnavailableApi
from orchestrator.core.diagnosis.observations.symptoms import Symptoms, is_set_up
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Answer, Cause, Outlook, Service, ServiceKind
from orchestrator.core.diagnosis.subject import Subject
from orchestrator.core.hosts.api_calls import is_node_ready
from orchestrator.core.hosts.completion import find_kubeconfig
from orchestrator.core.hosts.distro import pod_of
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent
from orchestrator.core.hosts.network import is_loopback, url_host
from orchestrator.core.hosts.start_requirements import KUBELET_KUBECONFIG
from orchestrator.core.hosts.trust import Certificate
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.inventory.kubectl import KubectlCommand, host_kubectl
from orchestrator.core.model.check_name import Check
from orchestrator.core.text import format_duration, format_utc, join_names, pluralize, printable, shell_line

COMPONENTS = {
    ServiceKind.KUBELET: ControlPlaneComponent.API_SERVER,  # the symptoms of any component include kubelet's log
    ServiceKind.API_SERVER: ControlPlaneComponent.API_SERVER,
    ServiceKind.READS: ControlPlaneComponent.API_SERVER,
    ServiceKind.WRITES: ControlPlaneComponent.API_SERVER,
    ServiceKind.CONTROLLER_MANAGER: ControlPlaneComponent.CONTROLLER_MANAGER,
    ServiceKind.SCHEDULER: ControlPlaneComponent.SCHEDULER,
    ServiceKind.NODE: ControlPlaneComponent.API_SERVER,
}
_SERVERS = (ControlPlaneComponent.ETCD, ControlPlaneComponent.API_SERVER)
_MANIFEST_CHECKS = (Check.STATIC_POD_IGNORED, Check.STATIC_POD_MISSING)

_START_S = 45
"""Even a healthy pod is not Ready at first: kubeadm's probes begin after 10 to 20 s, and the status follows later."""
_ONGOING_S = 20
"""kubelet repeats a probe every 10 s, so an older failure is over."""
_MIN_FATAL_FAILURES = 3
"""The default `failureThreshold` of a probe."""


def read_services(observations: Observations, serving: Mapping[str, HostFacts]) -> tuple[Service, ...]:
    """Return the services, ordered by kind. A service gets a fault only if its dependencies work."""
    services: list[Service] = []
    for host in observations.inventory.hosts_to_stop:
        if host.name in observations.facts:
            services += _HostServices(host, observations, serving).read()
        elif host.role is Role.API:
            services.append(Service(ServiceKind.API_SERVER, host.name, None))
    return tuple(sorted(services, key=lambda service: list(ServiceKind).index(service.kind)))


def _needing(service: Service, *needs: Answer) -> Service:
    """Drop the fault of a service that only waits for something else."""
    return replace(service, fault=None) if False in needs else service


def _without_restart_advice(service: Service) -> Service:
    if service.fault and service.fault.outlook is Outlook.STOPPED:
        return replace(service, fault=None)
    return service


class _HostServices:
    """The services of one host that has reported its facts."""

    def __init__(self, host: Host, observations: Observations, serving: Mapping[str, HostFacts]) -> None:
        self.host = host
        self.observations = observations
        self.serving = serving
        self.facts = observations.facts[host.name]
        self.host_health = observations.host_health.get(host.name, HostHealth())
        self.trials = [host_health.api for host_health in observations.host_health.values()]

    def read(self) -> Iterator[Service]:
        has_etcd = self.host.name in self.serving if self.host.role is Role.MASTER else bool(self.serving)
        certificates = self._certificates()
        yield certificates
        if self._has_static_pods() or self.host_health.api.node:
            yield _needing(self._kubelet(), has_etcd, certificates.works)
        is_disk_slow = self.host_health.slow_sync_s > 0
        if is_disk_slow:
            cause = slow_disk(self._subject(ControlPlaneComponent.ETCD), self.host_health.slow_sync_s)
            yield Service(ServiceKind.DISK, self.host.name, False, cause)
        if self._is_expected(ControlPlaneComponent.API_SERVER):
            yield from (_needing(service, has_etcd, not is_disk_slow) for service in self._control_plane())

    def _control_plane(self) -> Iterator[Service]:
        yield self._api_server()
        is_ready = bool(self.host_health.is_api_ready)
        reads = evaluate_reads(self._subject(ControlPlaneComponent.API_SERVER), self.host_health.api, self.trials)
        yield _needing(reads, self.host_health.is_api_ready)
        writes = self._writes()
        yield _needing(writes, is_ready, reads.works)
        endpoint = self._endpoint()
        yield _needing(endpoint, is_ready)
        for client in self._clients():
            yield _needing(client, is_ready, writes.works, endpoint.works)
        yield _needing(self._api_services(), is_ready, reads.works, writes.works, endpoint.works)

    def _clients(self) -> Iterator[Service]:
        node = self._node()
        kubelet = self._kubelet()
        if not self._has_static_pods():
            yield from self._controllers()
            if self.host_health.api.node:
                yield _needing(node, kubelet.works)
            return
        yield _needing(node, kubelet.works)
        # Without kubelet's updates, the state of its pods is outdated.
        servers = _needing(self._pods(_SERVERS), kubelet.works, node.works)
        controllers = list(self._controllers())
        if servers.fault:
            yield servers
            # The controllers lose their leases each time that kubelet restarts a server.
            yield from map(_without_restart_advice, controllers)
        else:
            yield from controllers
            tests = [service.works for service in (kubelet, node, *controllers)]
            yield _needing(self._pods(tuple(ControlPlaneComponent)), *tests)

    def _controllers(self) -> Iterator[Service]:
        for kind in (ServiceKind.CONTROLLER_MANAGER, ServiceKind.SCHEDULER):
            if self._is_expected(COMPONENTS[kind]):
                yield self._component(kind, self._controller_works(COMPONENTS[kind]))

    def _subject(self, component: ControlPlaneComponent) -> Subject:
        symptoms = self.observations.symptoms.get((self.host.name, component), Symptoms())
        return Subject(component, self.host, self.facts, symptoms)

    def _has_static_pods(self) -> bool:
        return any(pod.component for pod in self.facts.pods)

    def _is_expected(self, component: ControlPlaneComponent) -> bool:
        is_missing = any(fault.name == Check.STATIC_POD_MISSING for fault in self.facts.faults)
        is_installed = component is ControlPlaneComponent.API_SERVER and self.facts.api.is_installed
        return is_missing or is_installed or is_set_up(self.host, self.facts, component)

    def _certificates(self) -> Service:
        invalid = invalid_certificates(self.facts, *self.host_health.login_certificates)
        if not invalid:
            is_unread = "openssl" in self.facts.machine.missing_tools
            return Service(ServiceKind.CERTIFICATES, self.host.name, None if is_unread else True)
        cause = _explain_dates(self.host, self.facts, invalid, self.observations.now_s)
        return Service(ServiceKind.CERTIFICATES, self.host.name, False, cause)

    def _kubelet(self) -> Service:
        stopped = not_started(self._subject(COMPONENTS[ServiceKind.KUBELET]), any_pod=True)
        return Service(ServiceKind.KUBELET, self.host.name, stopped is None, stopped)

    def _api_server(self) -> Service:
        # It does not become ready before it has read the objects that it needs itself.
        unreadable = find_unreadable(self.host_health.api, self.facts.api.encryption)
        if self.host_health.is_api_ready is False and unreadable:
            return Service(ServiceKind.API_SERVER, self.host.name, False, unreadable)
        return self._component(ServiceKind.API_SERVER, self.host_health.is_api_ready, self.host_health.api_response)

    def _writes(self) -> Service:
        if not self.host_health.api.reads:  # authentication failed
            return Service(ServiceKind.WRITES, self.host.name, None)
        is_lease_held = self._is_lease_held(ControlPlaneComponent.CONTROLLER_MANAGER)
        return evaluate_writes(self.host.name, self.host_health.api, is_lease_held)

    def _is_lease_held(self, controller: ControlPlaneComponent) -> Answer:
        if controller in self.host_health.unelected:
            return None
        pod = pod_of(self.facts, controller)  # the process may be down, or have an unusual name
        if pod and ("leader-elect", "false") in pod.flags:
            return None
        leases = [
            host_health.leases.get(controller)
            for name, host_health in self.observations.host_health.items()
            if name in self.serving
        ]
        # A lease is evaluated against each master's clock, and one of those may be ahead.
        return max((lease for lease in leases if lease is not None), default=None)

    def _controller_works(self, controller: ControlPlaneComponent) -> Answer:
        """Another master may hold the lease, so this host must also run the controller."""
        are_names_known = ControlPlaneComponent.API_SERVER in self.host_health.processes
        if are_names_known and controller not in self.host_health.processes:
            return False
        if controller in self.host_health.unelected:
            return controller in self.host_health.processes
        return self._is_lease_held(controller)

    def _component(self, kind: ServiceKind, works: Answer, response: str = "") -> Service:
        if works is not False:
            return Service(kind, self.host.name, works)
        component = COMPONENTS[kind]
        if not is_set_up(self.host, self.facts, component):
            cause = self._missing_manifest(component)
        elif symptoms := self.observations.symptoms.get((self.host.name, component)):
            cause = find_cause(component, self.host, self.facts, symptoms, response)
        else:
            summary = f"{component} does not work, and its log was not read"
            cause = Cause(summary, "check again", outlook=Outlook.UNKNOWN)
        return Service(kind, self.host.name, False, cause)

    def _missing_manifest(self, component: ControlPlaneComponent) -> Cause:
        summary = f"no {component} is running"
        faults = [fault for fault in self.facts.faults if fault.name in _MANIFEST_CHECKS]
        if faults:
            summary += f": {min(faults, key=lambda fault: _MANIFEST_CHECKS.index(fault.name)).what}"
        command = shell_line(("ls", "-la", self.host.paths.manifests))
        return Cause(summary, "correct or restore its manifest", (command,))

    def _endpoint(self) -> Service:
        dead = next(filter(self._is_dead, self.host_health.endpoints), None)
        if dead is None:
            return Service(ServiceKind.ENDPOINT, self.host.name, True if self.host_health.endpoints else None)
        summary = f"the API server works, but {dead.url}, the address in {dead.kubeconfig}, does not"
        if dead.error:
            summary += f': "{dead.error}"'
        cause = Cause(
            summary,
            "repair what provides that address: the load balancer, kube-vip, keepalived or DNS",
            (shell_line(("curl", "-ksSm5", f"{dead.url}/version")),),
            Outlook.UNKNOWN,
        )
        return Service(ServiceKind.ENDPOINT, self.host.name, False, cause)

    def _is_dead(self, endpoint: ApiEndpoint) -> bool:
        """Behind a load balancer without hairpin, a call hangs if it is sent back to the caller."""
        name = url_host(endpoint.url)
        if name == "localhost" or is_loopback(name):  # each host has its own
            return not endpoint.answers
        tries = [*host_health.endpoints for host_health in self.observations.host_health.values()]
        return not any(tried.answers for tried in tries if tried.url == endpoint.url)

    def _node(self) -> Service:
        status = self.host_health.api.node
        # Some installers register no master as a Node.
        if status is None or not any(trial.node for trial in self.trials):
            return Service(ServiceKind.NODE, self.host.name, None)
        if is_node_ready(status):
            return Service(ServiceKind.NODE, self.host.name, True)
        summary = f"the Node is {status}" if status else f"the cluster has no Node {self.host.node}"
        command = shell_line(("journalctl", "--no-pager", "-n", "50", "-u", self.host.units.kubelet))
        error_messages = self._subject(COMPONENTS[ServiceKind.NODE]).symptoms.kubelet_log.error_messages
        remedy = "the cause is not known: look at kubelet, the container runtime and the network plugin"
        cause = Cause(summary, remedy, (command,), Outlook.UNKNOWN, "".join(error_messages[:1]))
        return Service(ServiceKind.NODE, self.host.name, False, cause)

    def _pods(self, wanted: Sequence[ControlPlaneComponent]) -> Service:
        """Ignore a missing mirror pod: a policy may refuse it, and kubelet runs the pod anyway."""
        if self.host_health.api.pods is None:
            return Service(ServiceKind.PODS, self.host.name, None)
        components = {mirror_name(self.host, pod): pod.component for pod in self.facts.pods if pod.component in wanted}
        for report in self.host_health.api.pods:
            component = components.get(report.name)
            if component and (fault := find_pod_fault(self._subject(component), report)):
                return Service(ServiceKind.PODS, self.host.name, False, fault)
        return Service(ServiceKind.PODS, self.host.name, True)

    def _api_services(self) -> Service:
        unavailable = self.host_health.api.unavailable_apis
        if unavailable is None:
            return Service(ServiceKind.API_SERVICES, self.host.name, None)
        kubeconfig = find_kubeconfig(self.host, self.facts) or self.host.paths.kubeconfig
        program = self.facts.machine.kubectl
        kubectl = host_kubectl(program, kubeconfig) if program else None
        fault = find_api_fault(unavailable, kubectl)
        return Service(ServiceKind.API_SERVICES, self.host.name, fault is None, fault)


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
        summary = f"{subject.component} is running, but its pod is not Ready"
    if reasons:
        commonest = max(reasons, key=lambda warning: warning.count)
        summary += f': "{commonest.message}"'
    remedy = f"startup can take a minute; if this persists, compare the probes with the flags in {subject.settings}"
    return Cause(summary, remedy, (subject.show_settings,), Outlook.UNKNOWN)


def find_api_fault(apis: Sequence[UnavailableApi], kubectl: KubectlCommand | None) -> Cause | None:
    """``kubectl`` is how to call it on the host; None if the host has none."""
    overdue = [api for api in apis if api.unavailable_s >= _START_S]
    if not overdue:
        return None
    first, *others = overdue
    summary = f"the APIService {first.name} is not available ({first.reason})"
    if others:
        summary += f", along with {pluralize(len(others), 'other')}"
    remedy = f"repair the backend of the Service {first.service}; if that was uninstalled, delete the APIService"
    commands = (kubectl.call("describe", f"apiservice/{first.name}"),) if kubectl else ()
    return Cause(f"{summary}, so namespaces cannot be deleted", remedy, commands, Outlook.UNKNOWN)


def _explain_dates(host: Host, facts: HostFacts, invalid: Mapping[str, Certificate], laptop_s: float) -> Cause:
    """Say why a host's certificates are not valid. Its clock comes first: a renewal would copy the clock's error."""
    offset_s = facts.machine.clock_offset_s
    if abs(offset_s) > CLOCK_WARN_S and any(found.is_valid_at(laptop_s) for found in invalid.values()):
        direction = "ahead of" if offset_s > 0 else "behind"
        summary = (
            f"the clock is {format_duration(abs(offset_s))} {direction} the laptop's, "
            f"so certificates seem invalid: {printable(join_names(list(invalid)))}"
        )
        return Cause(summary, "if the laptop's clock is right, set the host's, and keep the certificates", ("date -u",))
    if expired := [path for path, found in invalid.items() if found.state == "expired"]:
        return _expired(host, facts, expired)
    return _not_valid_yet(host, facts, invalid)


def _expired(host: Host, facts: HostFacts, expired: list[str]) -> Cause:
    commands = renewal_commands(host, facts, expired)
    tool = "" if commands else " with the tool that issued them"
    remedy = f"renew them{tool}, and restart what uses them; a restore does not renew them"
    if commands and expired == [KUBELET_KUBECONFIG]:  # the new file embeds a certificate, which expires in turn
        remedy = "replace kubelet.conf; once the Node is Ready, `kubeadm init phase kubelet-finalize all` rotates it"
    return Cause(f"certificates have expired: {join_names(expired[:1], total=len(expired))}", remedy, commands)


def _not_valid_yet(host: Host, facts: HostFacts, early: Mapping[str, Certificate]) -> Cause:
    """Never advise new CAs: they would lock out every worker for good, whereas this fault passes by itself."""
    valid_from = format_utc(max(found.starts_s for found in early.values()))
    summary = (
        f"certificates are not valid before {valid_from}, as if a clock was ahead when they were issued: "
        f"{printable(join_names(list(early)))}"
    )
    if commands := renewal_commands(host, facts, list(early)):
        return Cause(summary, "renew them, and restart what uses them; keep the CAs", commands)
    remedy = "wait until then, or issue them again from the same CAs if those are valid; keep the CAs"
    return Cause(summary, remedy, ("date -u",))
