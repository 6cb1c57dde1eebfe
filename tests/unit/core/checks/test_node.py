"""A kubelet or a container runtime that is down, masked or hangs is named with the command that helps."""

from __future__ import annotations

import pytest

from orchestrator.core.checks.node import check_kubelet_and_runtime
from orchestrator.core.hosts.host_facts import HostFacts, MachineFacts, RunMarkers
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.finding import Finding, Severity
from orchestrator.distros.common import missing_unit_findings
from tests.support.builders import KUBLR_UNITS

BLOCK, WARN = Severity.BLOCK, Severity.WARN
WELL = {"containerd.service": "active", "docker.service": "not-found"}


def host(role: Role = Role.MASTER, **more: object) -> Host:
    return Host.model_validate({"name": "m1", "role": role, "address": "10.0.0.1", "node": "m1", **more})


def found(
    kubelet: str = "active",
    runtimes: dict[str, str] | None = None,
    role: Role = Role.MASTER,
    hung: tuple[str, ...] = (),
    health: str = "ok",
) -> list[Finding]:
    machine = MachineFacts(
        units={"kubelet.service": kubelet}, runtimes=runtimes or WELL, hung_runtimes=hung, kubelet_health=health
    )
    return list(check_kubelet_and_runtime(host(role), HostFacts("m1", machine)))


def test_all_is_well() -> None:
    assert found() == []
    assert found(health="") == []  # not asked: no curl, or another port
    assert found(runtimes={"containerd.service": "not-found"}) == []  # a runtime of another name


@pytest.mark.parametrize(
    ("state", "severity", "remedy"),
    [
        ("inactive", WARN, "systemctl start kubelet.service"),
        ("failed", BLOCK, "journalctl -u kubelet.service"),
        ("activating", BLOCK, "journalctl -u kubelet.service"),
    ],
)
def test_a_kubelet_that_is_down(state: str, severity: Severity, remedy: str) -> None:
    (finding,) = found(state)
    assert (finding.name, finding.severity) == ("kubelet-down", severity)
    assert remedy in finding.remedy
    (finding,) = found(state, role=Role.WORKER)
    assert finding.severity is WARN


def test_a_kubelet_that_hangs() -> None:
    (finding,) = found(health="no answer")
    assert (finding.name, finding.remedy) == ("kubelet-down", "systemctl restart kubelet.service")


def test_a_masked_kubelet_is_not_a_missing_one() -> None:
    view = HostFacts("m1", MachineFacts(units={"kubelet.service": "masked"}))
    (finding,) = missing_unit_findings(host(), view, "kubelet.service")
    assert finding.what == "kubelet.service is masked: systemd refuses to start it"
    assert finding.remedy == "systemctl unmask kubelet.service"
    assert found("masked") == []  # it is told once
    assert [it.remedy for it in found("masked", role=Role.WORKER)] == ["systemctl unmask kubelet.service"]


@pytest.mark.parametrize(
    ("state", "remedy"),
    [
        ("inactive", "systemctl start containerd.service"),
        ("failed", "systemctl start containerd.service"),
        ("masked", "systemctl unmask containerd.service && systemctl start containerd.service"),
    ],
)
def test_a_runtime_that_is_down(state: str, remedy: str) -> None:
    (finding,) = found(runtimes={"containerd.service": state, "docker.service": "inactive"})
    assert (finding.name, finding.severity, finding.can_override) == ("runtime-down", BLOCK, True)
    assert finding.remedy == remedy


def test_a_runtime_that_hangs() -> None:
    (finding,) = found(hung=("containerd",))
    assert (finding.name, finding.severity) == ("runtime-down", BLOCK)
    assert finding.remedy == "systemctl restart containerd"


def test_the_run_starts_kublrs_docker() -> None:
    units = {"kublr-kubelet.service": "active", "docker.service": "inactive"}
    view = HostFacts("m1", MachineFacts(units=units, runtimes={"docker.service": "inactive"}))
    (finding,) = check_kubelet_and_runtime(host(units=KUBLR_UNITS), view)
    assert (finding.name, finding.severity) == ("runtime-down", WARN)


def test_what_a_run_holds_down_is_not_started_by_hand() -> None:
    machine = MachineFacts(units={"kubelet.service": "inactive"}, runtimes={"containerd.service": "inactive"})
    (finding,) = check_kubelet_and_runtime(
        host(), HostFacts("m1", machine, markers=RunMarkers(hold="20261122t031007z-5f1c"))
    )
    assert "run 20261122t031007z-5f1c holds it down" in finding.what
    assert "systemctl" not in finding.remedy


def test_host_with_etcd_alone_needs_no_runtime() -> None:
    assert found("not-found", runtimes={"containerd.service": "masked"}) == []
