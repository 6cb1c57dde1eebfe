"""`check` tells the truth about layouts that kubespray, kubeasz and kOps leave behind."""

from dataclasses import replace

import pytest

from orchestrator.core.checks.hosts import check_unknown_api_server
from orchestrator.core.checks.manual import RestoreMethod, check_manual_strategy
from orchestrator.core.checks.node import check_kubelet_and_runtime
from orchestrator.core.checks.snapshot import check_snapshot_nodes
from orchestrator.core.diagnosis.advice import diagnose
from orchestrator.core.diagnosis.verdict import Question, Remedy
from orchestrator.core.hosts.etcdctl import etcdctl_advice
from orchestrator.core.hosts.parse_host import read_volume
from orchestrator.core.model.finding import Severity
from orchestrator.distros import KUBEADM
from orchestrator.distros.recognition import detect_distribution
from orchestrator.errors import RefusedError
from tests.support.builders import altered, inventory, masters, snapshot_facts
from tests.support.observations import TRIAL, host_health, observations
from tests.unit.distros import kubespray_host, systemd_host
from tests.unit.distros.kubespray_host import CONTROL
from tests.unit.distros.pods import MANIFEST_DIR, part, pod_facts

RUNNING_KUBELET = {"kubelet_arguments": "kubelet\n--kubeconfig=/etc/kubernetes/kubelet.conf"}
MANAGER = """apiVersion: v1
kind: Pod
metadata: {name: etcd-manager-main, namespace: kube-system}
spec:
  containers:
  - {name: main, image: manager:3, command: [/bin/sh, -c, "exec /etcd-manager --peer-urls=https://__name__:2380"]}
"""


def diagnose_with_third(has_node=True, **changes):
    """Diagnose a healthy cluster whose third master has other facts."""
    facts = masters(quorum=True)
    health = host_health(facts)
    health["master-3"] = replace(health["master-3"], api=replace(TRIAL, node="Ready" if has_node else ""))
    facts = {**facts, "master-3": altered(facts["master-3"], **changes)}
    return diagnose(observations(facts, host_health=health), facts["master-3"].faults)


@pytest.mark.parametrize("files", [{}, {"nginx-proxy.yml": part("nginx-proxy")}])
def test_member_on_a_worker_needs_no_control_plane(files):
    worker = kubespray_host.read(files=files, listens="6443" if files else "", **RUNNING_KUBELET)
    assert list(check_unknown_api_server(systemd_host.host(), worker)) == []
    assert diagnose_with_third(pods=worker.pods, api=worker.api, faults=worker.faults).verdict.step is Remedy.NONE


@pytest.mark.parametrize(
    "traces",
    [
        RUNNING_KUBELET | {"control_plane_traces": "/etc/kubernetes/scheduler.conf"},
        RUNNING_KUBELET | {"moved_pod_1": f"/root/kube-apiserver.yaml\n{CONTROL['kube-apiserver.yaml']}"},
        RUNNING_KUBELET | pod_facts({"kube-scheduler.yaml": CONTROL["kube-scheduler.yaml"]}),
        {},
    ],
    ids=["deleted", "moved", "partly moved", "reset"],
)
def test_master_without_its_manifests_is_reported(traces):
    assert [fault.name for fault in kubespray_host.read(files={}, **traces).faults] == ["static-pod-missing"]


def beside_units(state, enabled, loaded="loaded"):
    shown = f"Id=kubelet.service\nLoadState={loaded}\nActiveState={state}\nUnitFileState={enabled}"
    return systemd_host.read(kubelet_state=shown)


@pytest.mark.parametrize(
    ("unit", "nodes"),
    [
        (("inactive", "enabled"), ()),
        (("failed", "enabled"), ()),
        (("activating", "enabled"), ()),
        (("inactive", "disabled"), ("master-1",)),
        (("inactive", "masked", "masked"), ("master-1",)),
    ],
)
def test_stopped_kubelet_beside_units_is_a_warning_with_its_command(unit, nodes):
    (finding,) = check_kubelet_and_runtime(systemd_host.host(), beside_units(*unit), nodes)
    assert finding.severity is Severity.WARN
    assert finding.remedy.endswith("systemctl start kubelet.service")


@pytest.mark.parametrize("unit", [("inactive", "", "not-found"), ("inactive", "disabled"), ("inactive", "", "masked")])
def test_master_that_is_no_node_is_ordinary(unit):
    host = systemd_host.host()
    facts = beside_units(*unit)
    snapshot = snapshot_facts().model_copy(update={"nodes": ("worker-1",)})
    assert [*check_kubelet_and_runtime(host, facts), *check_snapshot_nodes(snapshot, [(host, facts)])] == []


def test_check_starts_the_kubelet_of_a_master_that_is_a_node():
    units = {f"{inventory().masters[2].units.kubelet}.service": "inactive"}
    verdict = diagnose_with_third(pods=(), units=units).verdict
    assert (verdict.step, verdict.cause.commands) == (Remedy.REPAIR, (f"systemctl restart {min(units)}",))
    assert diagnose_with_third(has_node=False, pods=(), units=units).verdict.step is Remedy.NONE


def test_refused_tool_is_not_called_absent():
    reason = "others than root can change /opt/bin/etcdctl"
    printed = {"tools": f"obstacle {reason}; run `chown root /opt/bin/etcdctl`"}
    facts = read_volume(systemd_host.read(), printed)
    findings = check_manual_strategy(inventory(1), {"master-1": facts}, RestoreMethod("manual"))
    (finding,) = (finding for finding in findings if finding.name == "tool")
    assert finding.what == reason
    assert finding.remedy.startswith("run `chown root /opt/bin/etcdctl`; or upload")
    assert reason in etcdctl_advice([facts], "alarm", "disarm")


def test_manager_of_etcd_is_named_as_unsupported():
    printed = pod_facts({"etcd.manifest": MANAGER, **CONTROL})
    facts = {host.name: KUBEADM.read_host(host, printed, 0.0) for host in inventory(1).masters}
    named = f"{MANIFEST_DIR}/etcd.manifest"
    with pytest.raises(RefusedError, match=f"{named}.*not supported"):
        detect_distribution(dict.fromkeys(("kublr", "kubeadm", "systemd"), facts["master-1"]), was_master=True)
    diagnosis = diagnose(observations(facts), facts["master-1"].faults)
    assert diagnosis.verdict.step is Question.WHAT_IS_THE_CAUSE
    assert named in diagnosis.verdict.cause.summary
    assert "restore" not in diagnosis.verdict.cause.remedy
    assert "no quorum" not in diagnosis.text
