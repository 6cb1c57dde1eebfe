"""kubeadm: from its manifests to what the planner sees, and from intent to moves of manifests."""

from __future__ import annotations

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
from tests.unit.distros.pods import FOLDER

PKI = "/etc/kubernetes/pki/etcd"


def test_a_member_as_kubeadm_writes_it() -> None:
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


def test_a_member_with_an_owner_and_a_log_of_its_own() -> None:
    text = manifest().replace("--snapshot-count=10000", "--wal-dir=/var/lib/etcd/log")
    text = text.replace(
        "  hostNetwork: true\n", "  hostNetwork: true\n  securityContext: {runAsUser: 998, runAsGroup: 997}\n"
    )
    etcd = read({"etcd.yaml": text}).member.config
    assert etcd is not None
    assert (etcd.owner, etcd.wal_dir) == ("998:997", "/var/lib/etcd/log")


def test_what_cannot_be_restored_is_told() -> None:
    (fault,) = read(units="").faults
    assert "no unit kubelet.service" in fault.what
    ignored, missing = read({"etcd.yaml": "kind: Pod"}).faults
    assert (ignored.name, missing.what) == (
        "static-pod-ignored",
        f"no file in {FOLDER} runs etcd, and there is no unit etcd.service",
    )


def planned(*, checks_peers: bool = True) -> RestorePlanner:
    cluster, views = builders.inventory(), builders.masters(quorum=True)
    etcd = views["master-2"].member.config
    assert etcd
    views["master-2"] = altered(views["master-2"], config=replace(etcd, checks_peers=checks_peers))
    tool = RestoreTool(ToolLocation.RUNNING, "/usr/local/bin/etcdutl", "3.5.1")
    views = {
        name: altered(view, tools=(tool,), units={"kublr-kubelet.service": "active"}) for name, view in views.items()
    }
    way = make_strategy("manual", snapshot_facts(), build_masters(cluster, views, RUN), KUBEADM, RUN)
    return RestorePlanner(cluster, views, KUBEADM, way, RUN, LAPTOP)


def moves(steps: tuple[Step, ...]) -> list[tuple[str, tuple[str, ...]]]:
    """What is moved on the first master, and by which step."""
    acts = [(step.name, step.act) for step in steps if step.host == "master-1" and isinstance(step.act, Script)]
    return [(name, tuple(act.values["files"])) for name, act in acts if "files" in act.values]


def test_pods_go_together_and_come_back_tier_by_tier() -> None:
    phases = {phase.name: phase for phase in planned().phases()}
    controllers = ("kube-controller-manager.yaml", "kube-scheduler.yaml")
    assert moves(phases[PhaseName.STOP].steps) == [("stop.pods", (*controllers, "kube-apiserver.yaml"))]
    assert moves(phases[PhaseName.DOWN].steps) == [("down.pods", ("etcd.yaml",))]
    assert moves(phases[PhaseName.START].steps) == [("start.admit", ("etcd.yaml",))]
    assert moves(phases[PhaseName.API].steps) == [
        ("api.start", ("kube-apiserver.yaml",)),
        ("api.controllers", controllers),
    ]
    assert moves(phases[PhaseName.RELEASE].steps) == [], "a failed worker must not keep anything down"
    stop, down = (
        [step.name for step in phases[name].steps if step.host == "master-1"]
        for name in (PhaseName.STOP, PhaseName.DOWN)
    )
    assert stop == ["stop.hold", "stop.pods", "stop.processes"]
    ended = ["down.last", "down.pods", "down.processes", "down.unit.kublr-kubelet"]
    assert down == ended, "kubelet ends the containers before it is stopped"


def test_no_look_waits_for_etcd_while_its_manifest_is_away() -> None:
    """After a pause each master is asked before its turn, and that is outage."""
    (start,) = (phase for phase in planned().phases() if phase.name is PhaseName.START)
    calls = [look.call for step in start.steps if step.done_if for look in step.done_if.looks]
    assert {Path(str(call.values["starts"])).name for call in calls if isinstance(call, Script)} == {"start.admit"}


@pytest.mark.parametrize(("checks_peers", "order"), [(True, Order.STAGGERED), (False, Order.PARALLEL)])
def test_members_start_one_after_the_other_if_one_checks_its_peers(checks_peers: bool, order: Order) -> None:
    assert {phase.name: phase.order for phase in planned(checks_peers=checks_peers).phases()}[PhaseName.START] is order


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
def test_check_at_the_start_is_read_from_flag_or_gate(flags: str, checks_peers: bool) -> None:
    text = manifest().replace("--experimental-initial-corrupt-check=true", "\n    - ".join(flags.split()))
    etcd = read({"etcd.yaml": text}).member.config
    assert etcd
    assert etcd.checks_peers is checks_peers
