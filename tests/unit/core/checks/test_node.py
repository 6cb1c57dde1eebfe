"""A kubelet or container runtime that is down, masked or hung is reported with the command that fixes it."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.node import check_kubelet_and_runtime
from orchestrator.core.hosts.host_facts import HostFacts, MachineFacts, MemberFacts, RunMarkers
from orchestrator.core.hosts.kubelet import Kubelet
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.distros.common import missing_unit_findings
from tests.support.builders import KUBLR_UNITS, PODS, etcd_of, masters

BLOCK, WARN = Severity.BLOCK, Severity.WARN
HEALTHY_RUNTIMES = {"containerd.service": "active", "docker.service": "not-found"}


def host(role: Role = Role.MASTER, **fields: object) -> Host:
    return Host.model_validate({"name": "m1", "role": role, "address": "10.0.0.1", "node": "m1", **fields})


def run_check(
    kubelet: str = "active",
    runtimes: dict[str, str] | None = None,
    role: Role = Role.MASTER,
    hung: tuple[str, ...] = (),
    health: str = "ok",
) -> list[Finding]:
    machine = MachineFacts(
        units={"kubelet.service": kubelet},
        runtimes=runtimes or HEALTHY_RUNTIMES,
        hung_runtimes=hung,
        kubelet_health=health,
    )
    facts = HostFacts("m1", machine, pods=() if role is Role.WORKER else PODS)
    return list(check_kubelet_and_runtime(host(role), facts))


def test_healthy_host_has_no_findings() -> None:
    assert run_check() == []
    assert run_check(health="") == []  # not probed: curl is missing, or the port differs
    assert run_check(runtimes={"containerd.service": "not-found"}) == []  # the runtime has another name


@pytest.mark.parametrize(
    ("state", "severity", "remedy"),
    [
        ("inactive", WARN, "systemctl start kubelet.service"),
        ("failed", BLOCK, "journalctl -u kubelet.service"),
        ("activating", BLOCK, "journalctl -u kubelet.service"),
    ],
)
def test_stopped_kubelet_is_reported(state: str, severity: Severity, remedy: str) -> None:
    (finding,) = run_check(state)
    assert (finding.name, finding.severity) == ("kubelet-down", severity)
    assert remedy in finding.remedy
    (finding,) = run_check(state, role=Role.WORKER)
    assert finding.severity is WARN


def test_hung_kubelet_is_reported() -> None:
    (finding,) = run_check(health="no response")
    assert (finding.name, finding.remedy) == ("kubelet-down", "systemctl restart kubelet.service")


def test_masked_kubelet_is_not_reported_as_missing() -> None:
    facts = HostFacts("m1", MachineFacts(units={"kubelet.service": "masked"}))
    (finding,) = missing_unit_findings(host(), facts, "kubelet.service")
    assert finding.what == "kubelet.service is masked: systemd refuses to start it"
    assert finding.remedy == "systemctl unmask kubelet.service"
    assert run_check("masked") == []  # not reported twice
    assert [finding.remedy for finding in run_check("masked", role=Role.WORKER)] == [
        "systemctl unmask kubelet.service && systemctl start kubelet.service"
    ]


@pytest.mark.parametrize(
    ("state", "remedy"),
    [
        ("inactive", "systemctl start containerd.service"),
        ("failed", "systemctl start containerd.service"),
        ("masked", "systemctl unmask containerd.service && systemctl start containerd.service"),
    ],
)
def test_stopped_runtime_blocks(state: str, remedy: str) -> None:
    (finding,) = run_check(runtimes={"containerd.service": state, "docker.service": "inactive"})
    assert (finding.name, finding.severity, finding.can_override) == ("runtime-down", BLOCK, True)
    assert finding.remedy == remedy


def test_hung_runtime_blocks() -> None:
    (finding,) = run_check(hung=("containerd",))
    assert (finding.name, finding.severity) == ("runtime-down", BLOCK)
    assert finding.remedy == "systemctl restart containerd"


@pytest.mark.parametrize(
    ("image", "is_disabled", "severity"), [("etcd:3", False, BLOCK), ("etcd:3", True, BLOCK), ("", False, WARN)]
)
def test_hung_docker_blocks_without_pods_if_it_runs_etcd(image: str, is_disabled: bool, severity: Severity) -> None:
    machine = MachineFacts(units={"kubelet.service": "inactive"}, hung_runtimes=("docker",))
    member = MemberFacts(config=replace(etcd_of(masters()["master-1"]), image=image))
    facts = HostFacts("m1", machine, member=member, kubelet=Kubelet(is_disabled=is_disabled))
    *_, finding = check_kubelet_and_runtime(host(), facts)
    assert (finding.name, finding.severity) == ("runtime-down", severity)


def test_stopped_docker_only_warns_on_kublr() -> None:
    units = {"kublr-kubelet.service": "active", "docker.service": "inactive"}
    facts = HostFacts("m1", MachineFacts(units=units, runtimes={"docker.service": "inactive"}))
    (finding,) = check_kubelet_and_runtime(host(units=KUBLR_UNITS), facts)
    assert (finding.name, finding.severity) == ("runtime-down", WARN)


def test_remedy_does_not_start_units_that_a_run_holds() -> None:
    machine = MachineFacts(units={"kubelet.service": "inactive"}, runtimes={"containerd.service": "inactive"})
    (finding,) = check_kubelet_and_runtime(
        host(), HostFacts("m1", machine, markers=RunMarkers(hold="20261122t031007z-5f1c"))
    )
    assert "run 20261122t031007z-5f1c keeps it stopped" in finding.what
    assert "systemctl" not in finding.remedy


def test_etcd_only_host_needs_no_runtime() -> None:
    assert run_check("not-found", runtimes={"containerd.service": "masked"}) == []
