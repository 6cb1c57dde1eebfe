"""kubeadm: reading its manifests, and the steps that move them."""

from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.core.hosts.etcd_config import EtcdConfig, Tls
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Order, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.distros import KUBEADM
from tests.support import builders
from tests.support.builders import LAPTOP, RUN, altered, snapshot_facts
from tests.unit.distros.kubeadm_host import manifest, read
from tests.unit.distros.pods import MANIFEST_DIR

PKI = "/etc/kubernetes/pki/etcd"


def test_kubeadm_manifest_is_parsed() -> None:
    assert read().member.config == EtcdConfig(
        client_ports=frozenset({2379}),
        member="cp-2",
        peer_url="https://10.30.0.12:2380",
        client_url="https://10.30.0.12:2379",
        initial_cluster={"cp-1": "https://10.30.0.11:2380", "cp-2": "https://10.30.0.12:2380"},
        token="etcd-cluster",
        data="/var/lib/etcd",
        member_path="/var/lib/etcd/member",
        peer_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/peer.crt", f"{PKI}/peer.key"),
        client_tls=Tls(f"{PKI}/ca.crt", f"{PKI}/server.crt", f"{PKI}/server.key"),
        address="10.30.0.12",
        image="etcd-distroless:3.5.1",
        lists_all=False,
        checks_peers=True,
        join_flags=(
            "--listen-peer-urls=https://10.30.0.12:2380",
            "--advertise-client-urls=https://10.30.0.12:2379",
            "--peer-client-cert-auth=true",
            "--heartbeat-interval=200",
            "--election-timeout=1500",
            "--snapshot-count=10000",
        ),
    )
    assert read().faults == ()


def test_owner_and_separate_wal_directory_are_parsed() -> None:
    text = manifest().replace("--snapshot-count=10000", "--wal-dir=/var/lib/etcd/log")
    text = text.replace(
        "  hostNetwork: true\n", "  hostNetwork: true\n  securityContext: {runAsUser: 998, runAsGroup: 997}\n"
    )
    etcd = read({"etcd.yaml": text}).member.config
    assert etcd is not None
    assert (etcd.owner, etcd.wal_dir) == ("998:997", "/var/lib/etcd/log")


def test_missing_kubelet_or_etcd_is_reported() -> None:
    (fault,) = read(units="").faults
    assert "no unit kubelet.service" in fault.what
    ignored, missing = read({"etcd.yaml": "kind: Pod"}).faults
    assert (ignored.name, missing.what) == (
        "static-pod-ignored",
        f"no file in {MANIFEST_DIR} runs etcd, and there is no unit etcd.service",
    )


def make_planner(*, checks_peers: bool = True) -> RestorePlanner:
    cluster, facts_by_host = builders.inventory(), builders.masters(quorum=True)
    etcd = facts_by_host["master-2"].member.config
    assert etcd
    facts_by_host["master-2"] = altered(facts_by_host["master-2"], config=replace(etcd, checks_peers=checks_peers))
    tool = RestoreTool(ToolLocation.RUNNING, "/usr/local/bin/etcdutl", "3.5.1")
    facts_by_host = {
        name: altered(facts, tools=(tool,), units={"kublr-kubelet.service": "active"})
        for name, facts in facts_by_host.items()
    }
    strategy = make_strategy("manual", snapshot_facts(), build_masters(cluster, facts_by_host, RUN), KUBEADM, RUN)
    return RestorePlanner(cluster, facts_by_host, KUBEADM, strategy, RUN, LAPTOP)


def moved_manifests(steps: tuple[Step, ...]) -> list[tuple[str, tuple[str, ...]]]:
    """Return the manifests that each step moves on the first master."""
    actions = [(step.name, step.act) for step in steps if step.host == "master-1" and isinstance(step.act, Script)]
    return [(name, tuple(action.values["files"])) for name, action in actions if "files" in action.values]


def test_pods_stop_together_and_start_tier_by_tier() -> None:
    phases = {phase.name: phase for phase in make_planner().phases()}
    controllers = ("kube-controller-manager.yaml", "kube-scheduler.yaml")
    assert moved_manifests(phases[PhaseName.STOP].steps) == [("stop.pods", (*controllers, "kube-apiserver.yaml"))]
    assert moved_manifests(phases[PhaseName.DOWN].steps) == [("down.pods", ("etcd.yaml",))]
    assert moved_manifests(phases[PhaseName.START].steps) == [("start.admit", ("etcd.yaml",))]
    assert moved_manifests(phases[PhaseName.API].steps) == [
        ("api.start", ("kube-apiserver.yaml",)),
        ("api.controllers", controllers),
    ]
    assert moved_manifests(phases[PhaseName.RELEASE].steps) == [], "a failed worker must not keep anything down"
    stop, down = (
        [step.name for step in phases[name].steps if step.host == "master-1"]
        for name in (PhaseName.STOP, PhaseName.DOWN)
    )
    assert stop == ["stop.hold", "stop.pods", "stop.processes"]
    expected = ["down.last", "down.pods", "down.processes", "down.unit.kublr-kubelet"]
    assert down == [*expected, "down.workloads"], "kubelet stops the containers before it is stopped"


def test_no_probe_waits_for_etcd_while_its_manifest_is_moved_away() -> None:
    """After a pause, each master is probed before its turn, so any wait would lengthen the outage."""
    (start,) = (phase for phase in make_planner().phases() if phase.name is PhaseName.START)
    calls = [query.call for step in start.steps if step.done_if for query in step.done_if.looks]
    assert {Path(str(call.values["starts"])).name for call in calls if isinstance(call, Script)} == {"start.admit"}


@pytest.mark.parametrize(("checks_peers", "order"), [(True, Order.STAGGERED), (False, Order.PARALLEL)])
def test_start_is_staggered_if_any_member_checks_its_peers(checks_peers: bool, order: Order) -> None:
    assert {phase.name: phase.order for phase in make_planner(checks_peers=checks_peers).phases()}[
        PhaseName.START
    ] is order


@pytest.mark.parametrize(
    ("flags", "checks_peers"),
    [
        ("--experimental-initial-corrupt-check", True),
        ("--experimental-initial-corrupt-check=False", False),
        ("--feature-gates=StopGRPCServiceOnDefrag=true,InitialCorruptCheck=true", True),
        ("--feature-gates=InitialCorruptCheck=true --feature-gates=CompactHashCheck=true", True),
        ("--feature-gates=AllAlpha=true", True),
        ("--feature-gates=AllAlpha=true,InitialCorruptCheck=false", False),
        ("--log-level=warn", False),
    ],
)
def test_initial_corrupt_check_is_read_from_flag_or_feature_gate(flags: str, checks_peers: bool) -> None:
    text = manifest().replace("--experimental-initial-corrupt-check=true", "\n    - ".join(flags.split()))
    etcd = read({"etcd.yaml": text}).member.config
    assert etcd
    assert etcd.checks_peers is checks_peers
