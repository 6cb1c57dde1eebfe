"""The runtime, the Node and the API login of a host come from the host, not from defaults."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.preflight import check_all
from orchestrator.core.hosts.completion import complete_from_plan, complete_inventory, overruled_runtime_warnings
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.kubelet import ControlPlaneComponent, Kubelet, parse_kubelet
from orchestrator.core.hosts.trust import Certificate, StartRequirements
from orchestrator.core.model.finding import Severity
from orchestrator.core.plans.services import managed_units
from orchestrator.distros import KUBLR
from orchestrator.distros.control_kublr import check_stoppable
from tests.support.builders import PODS, altered, inventory, masters, plan

BOTH_RUNTIMES = {"docker.service": "active", "containerd.service": "active"}
ADMIN, MANAGER = "/etc/kubernetes/admin.conf", "/etc/kubernetes/manager.conf"


def master(**changes):
    return altered(masters()["master-1"], **changes)


def completed(facts, nodes=None, cluster=None):
    return complete_inventory(cluster or inventory(), {facts.host: facts}, nodes or {}).host(facts.host)


@pytest.mark.parametrize(
    ("raw_facts", "installed", "runtime"),
    [
        ({"pods_run_on": "containerd"}, BOTH_RUNTIMES, "containerd"),
        ({"pods_run_on": "docker", "pods_ran_on": "containerd\ndocker"}, BOTH_RUNTIMES, "docker"),
        (
            {"kubelet_endpoint": "unix:///run/containerd/containerd.sock", "pods_ran_on": "docker"},
            BOTH_RUNTIMES,
            "containerd",
        ),
        ({"kubelet_endpoint": "unix:///var/run/cri-dockerd.sock"}, BOTH_RUNTIMES, "docker"),
        (
            {"pods_run_on": "containerd\ndocker", "kubelet_endpoint": "unix:///run/crio/crio.sock"},
            BOTH_RUNTIMES,
            "crio",
        ),
        ({"pods_ran_on": "containerd"}, BOTH_RUNTIMES, "containerd"),
        ({}, {"docker.service": "not-found", "containerd.service": "inactive"}, "containerd"),
        ({}, BOTH_RUNTIMES, "docker"),
    ],
)
def test_runtime_is_the_one_that_runs_the_pods(raw_facts, installed, runtime):
    facts = master(kubelet=parse_kubelet(raw_facts), runtimes=installed)
    host = completed(facts)
    assert host.units.runtime == runtime
    assert ("docker.service" in managed_units(KUBLR, host)) is (runtime == "docker")
    assert list(check_stoppable(inventory().host("master-1"), facts)) == []
    assert KUBLR.host_query(host) == KUBLR.host_query(inventory().host("master-1")), "a saved plan must stay valid"


def test_pods_on_two_runtimes_block():
    (finding,) = check_stoppable(
        inventory().host("master-1"), master(kubelet=Kubelet(running_on=("docker", "containerd")))
    )
    assert (finding.name, finding.severity) == ("runtime", Severity.BLOCK)


def test_idle_docker_does_not_hide_failed_containerd():
    facts = master(
        kubelet=Kubelet(configured_for="containerd"), runtimes=BOTH_RUNTIMES | {"containerd.service": "failed"}
    )
    cluster = complete_inventory(inventory(), {"master-1": facts}, {})
    assert "runtime-down" in {finding.name for finding in check_all(cluster, None, {"master-1": facts}, frozenset())}


def test_undo_uses_the_runtime_that_the_run_held():
    held = master(kubelet=Kubelet(ran_on=("containerd",)), hold="some-run")
    current = complete_inventory(inventory(), {"master-1": held}, {})
    assert complete_from_plan(current, plan().inventory, {"master-1": held}).host("master-1").units.runtime == "docker"


@pytest.mark.parametrize(
    ("raw_facts", "hostname", "nodes", "node"),
    [
        (
            {"kubelet_subject": "subject=O = system:nodes, CN = system:node:ip-1.ec2", "kubelet_name": "x"},
            "h",
            {},
            "ip-1.ec2",
        ),
        ({"kubelet_subject": "subject= /O=system:nodes/CN=system:node:old-openssl"}, "h", {}, "old-openssl"),
        ({"kubelet_name": "Overridden\n"}, "h", {"h": ""}, "overridden"),
        ({}, "Host-7", {"host-7": "", "other": "10.20.0.21"}, "host-7"),
        ({}, "h", {"by-address": "10.20.0.21", "worker-1": "10.9.9.9"}, "by-address"),
        ({}, "h", {"worker-1": ""}, "worker-1"),
        ({}, "new-machine", {"other": "10.9.9.9"}, "new-machine"),
        ({"kubelet_name": "$(reboot)"}, "not a name", {}, "worker-1"),
    ],
)
def test_node_comes_from_the_host(raw_facts, hostname, nodes, node):
    facts = altered(HostFacts("worker-1"), kubelet=parse_kubelet(raw_facts), hostname=hostname)
    assert completed(facts, nodes).node == node


def test_expired_kubelet_certificate_on_worker_warns():
    expired = Certificate("/var/lib/kubelet/kubeconfig", "expired", "Jan  1 00:00:00 2026 GMT", frozenset())
    facts = altered(
        HostFacts("worker-1"), kubelet=Kubelet(certificate=expired), units={"kublr-kubelet.service": "active"}
    )
    (finding,) = (
        finding
        for finding in check_all(inventory(), None, {"worker-1": facts}, frozenset())
        if finding.host == "worker-1"
    )
    assert (finding.name, finding.severity) == ("certificate-expiry", Severity.WARN)
    assert "--without worker-1" in finding.remedy


@pytest.mark.parametrize(
    ("logins", "kubeconfig", "severity", "message"),
    [
        (((ADMIN, "missing"), (MANAGER, "")), MANAGER, Severity.INFO, MANAGER),
        (((ADMIN, "missing"), (MANAGER, "no key")), ADMIN, Severity.WARN, "will not be verified"),
        (((ADMIN, "missing"), ("/tmp/made-up", "")), ADMIN, Severity.WARN, "will not be verified"),
    ],
)
def test_api_login_falls_back_or_is_reported_missing(logins, kubeconfig, severity, message):
    pods = tuple(
        replace(pod, flags=(("kubeconfig", MANAGER),))
        if pod.component is ControlPlaneComponent.CONTROLLER_MANAGER
        else pod
        for pod in PODS
    )
    facts = master(pods=pods, needs=StartRequirements(logins=logins))
    cluster = complete_inventory(inventory(), {"master-1": facts}, {})
    (finding,) = (
        finding for finding in check_all(cluster, None, {"master-1": facts}, frozenset()) if finding.name == "api-login"
    )
    assert (cluster.host("master-1").paths.kubeconfig, finding.severity) == (kubeconfig, severity)
    assert message in finding.what


def test_overruled_runtime_is_reported_once() -> None:
    facts = {"master-1": master(kubelet=Kubelet(running_on=("containerd",)))}
    (warning,) = overruled_runtime_warnings(inventory(), facts)
    assert "is docker, but containerd runs the pods of master-1" in warning
    assert overruled_runtime_warnings(complete_inventory(inventory(), facts, {}), facts) == ()
