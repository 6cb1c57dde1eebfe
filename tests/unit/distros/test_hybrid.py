"""kubeadm with an external etcd, as kubespray sets it up: etcd is a unit, the control plane static pods."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from orchestrator.core.checks import check_all
from orchestrator.core.hosts.etcd_config import Tls
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.host_facts import ApiServerFacts, HostFacts
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Severity
from orchestrator.core.model.outcome import ActionRecord, ActionState
from orchestrator.core.model.plan import Order, Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.core.plans.undo import abort, rollback
from orchestrator.core.plans.undo.target import RunLeftovers, UndoTarget
from orchestrator.core.plans.workers import WorkerRestartPlanner
from orchestrator.distros import KUBEADM
from orchestrator.distros.recognition import describe_etcd_setup
from tests.support import builders
from tests.support.builders import LAPTOP, PODS, RUN, altered, snapshot_facts
from tests.unit.distros.kubespray_host import CONTROL, SSL, WRAPPER, read, unit
from tests.unit.distros.pods import FOLDER, part


def test_etcd_is_a_unit_beside_the_pods_of_the_control_plane() -> None:
    view = read()
    etcd = view.member.config
    assert etcd is not None
    assert view.faults == ()
    assert (etcd.member, etcd.member_path, etcd.token) == ("etcd1", "/var/lib/etcd/member", "k8s_etcd")
    assert (etcd.program, etcd.image, etcd.election_ms) == ("/usr/local/bin/etcd", "", 5000)
    assert etcd.peer_tls == Tls(f"{SSL}/ca.pem", f"{SSL}/member-node1.pem", f"{SSL}/member-node1-key.pem")
    assert view.api == ApiServerFacts()


def test_what_starts_etcd_is_told() -> None:
    pod = read(units=("kubelet",), files=CONTROL | {"etcd.yaml": part("etcd")})
    assert [describe_etcd_setup("kubeadm", view) for view in (read(), pod)] == ["a unit of systemd", "a static pod"]
    assert describe_etcd_setup("systemd", read()) == ""


def test_hosts_with_etcd_alone_and_with_an_api_server_alone() -> None:
    alone = read(units=("etcd",), files={})
    assert (alone.faults, alone.api.is_installed) == ((), False)
    api = read(Role.API, units=("kubelet",))
    assert (api.faults, api.api.is_installed, api.member.config) == ((), True, None)
    (fault,) = read(Role.API, units=("kubelet",), files={}).faults
    assert fault.what == f"no file in {FOLDER} runs kube-apiserver"


def test_a_pod_and_a_unit_of_etcd_block() -> None:
    (fault,) = read(files=CONTROL | {"mine": part("etcd")}).faults
    assert fault.what == f"etcd is both a static pod, {FOLDER}/mine, and the unit etcd.service"
    nothing = read(units=("kubelet",)).faults
    assert [fault.what for fault in nothing] == [f"no file in {FOLDER} runs etcd, and there is no unit etcd.service"]


def test_the_hash_covers_the_files_that_a_plan_moves() -> None:
    renamed = {f"{name}.new": text for name, text in CONTROL.items()}
    assert read(files=renamed).member.manifest_sha256 != read().member.manifest_sha256


# --- kubespray's type docker ------------------------------------------------------------------------------


def test_a_unit_that_starts_a_container() -> None:
    etcd = read(script=WRAPPER).member.config
    assert etcd is not None
    assert (etcd.member_path, etcd.program, etcd.image) == ("/srv/etcd/member", "", "quay.io/coreos/etcd:v3.5.25")
    assert etcd.peer_tls.key == "/srv/ssl/member-node1-key.pem"
    words = WRAPPER.replace("\\\n", "").replace('"$@"', "").split("\n")[1].split()
    assert read(etcd_unit=unit(*words)).member.config == etcd, "older ones call docker in the unit itself"


@pytest.mark.parametrize(
    ("script", "what"),
    [
        ("#!/bin/sh\nexec /opt/etcd/run\n", "a script that does not call `docker run`"),
        (WRAPPER.replace("--net=host", "-p 2379:2379"), "without the host's network"),
        (WRAPPER.replace("/etc/etcd.env", "/etc/other.env"), "gets /etc/other.env, but the unit does not have it"),
        (WRAPPER.replace("-v /srv/etcd:/var/lib/etcd:rw", ""), "--data-dir=/var/lib/etcd is in no volume"),
        (WRAPPER.replace("/usr/local/bin/etcd", "/start"), "starts /start, not etcd itself"),
        ("#!/bin/sh\ndocker run", "without the host's network"),
    ],
)
def test_a_script_that_cannot_be_understood_is_named(script: str, what: str) -> None:
    (fault,) = read(script=script).faults
    assert what in fault.what


# --- Plans ------------------------------------------------------------------------------------------------

API = Host(name="api-1", role=Role.API, address="10.20.0.31", node="api-1")


def cluster(*, apart: bool) -> tuple[Inventory, dict[str, HostFacts]]:
    """Three masters with etcd's unit; their API servers beside it, or one on a host of its own."""
    declared, views = builders.inventory(restart=Restart.NONE), builders.masters(quorum=True)
    tool = RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.25")
    units = {"etcd.service": "active"} | ({} if apart else {"kublr-kubelet.service": "active"})
    own = {"pods": (), "is_installed": False} if apart else {"pods": tuple(pod for pod in PODS if pod.part != "etcd")}
    views = {name: altered(view, tools=(tool,), units=units, **own) for name, view in views.items()}
    if apart:
        declared = declared.model_copy(update={"hosts": (*declared.hosts, API)})
        pods = tuple(pod for pod in PODS if pod.part != "etcd")
        views["api-1"] = altered(HostFacts("api-1"), units={"kubelet.service": "active"}, systemd=True, pods=pods)
    return declared, views


def planned(*, apart: bool) -> dict[PhaseName, Phase]:
    declared, views = cluster(apart=apart)
    way = make_strategy("manual", snapshot_facts(), build_masters(declared, views, RUN), KUBEADM, RUN)
    return {phase.name: phase for phase in RestorePlanner(declared, views, KUBEADM, way, RUN, LAPTOP).phases()}


def steps(phases: dict[PhaseName, Phase], host: str) -> dict[str, list[str]]:
    """The names of a host's steps by phase."""
    found = {name.value: [step.name for step in phase.steps if step.host == host] for name, phase in phases.items()}
    return {name: found[name] for name in ("stop", "down", "start", "api", "release") if found[name]}


def test_a_master_stops_pods_then_etcd_then_kubelet() -> None:
    phases = planned(apart=False)
    assert steps(phases, "master-1") == {
        "stop": ["stop.hold", "stop.pods", "stop.processes"],
        "down": ["down.last", "down.unit.etcd", "down.unit.kublr-kubelet", "down.processes"],
        "start": ["start.lift", "start.services"],
        "api": ["api.proven", "api.start", "api.wait", "api.controllers"],
        "release": ["release.hold", "release.claim"],
    }
    (start,) = (step.act for step in phases[PhaseName.START].steps if step.id == "start.services/master-1")
    assert isinstance(start, Script)
    assert start.values["command"][3:] == ("etcd.service", "kublr-kubelet.service"), "kubelet boots meanwhile"


def test_hosts_apart_stop_and_start_in_order() -> None:
    phases = planned(apart=True)
    assert steps(phases, "master-1") == {
        "stop": ["stop.hold", "stop.processes"],
        "down": ["down.last", "down.unit.etcd", "down.processes"],
        "start": ["start.lift", "start.services"],
        "api": ["api.proven"],
        "release": ["release.hold", "release.claim"],
    }
    assert steps(phases, "api-1") == {
        "stop": ["stop.hold", "stop.pods", "stop.processes"],
        "down": ["down.unit.kubelet"],
        "api": ["api.lift", "api.start", "api.wait", "api.controllers"],
        "release": ["release.hold"],
    }
    (start,) = (step.act for step in phases[PhaseName.API].steps if step.id == "api.start/api-1")
    assert isinstance(start, Script)
    assert start.values["kubelet"] == "kubelet.service", "nothing else starts it there"


def test_the_claims_are_released_after_the_hosts_without_one() -> None:
    release = planned(apart=True)[PhaseName.RELEASE]
    assert release.order is Order.SEQUENCE
    last = max(number for number, step in enumerate(release.steps) if step.host == "api-1")
    assert last < min(number for number, step in enumerate(release.steps) if step.name == "release.claim")
    assert planned(apart=False)[PhaseName.RELEASE].order is Order.PARALLEL


def test_the_leader_waits_longer_than_a_member_that_waits_in_vain() -> None:
    declared, views = cluster(apart=False)
    for name, view in views.items():
        assert view.member.config is not None
        views[name] = altered(view, config=replace(view.member.config, join_flags=("--election-timeout=5000",)))
    way = make_strategy("manual", snapshot_facts(), build_masters(declared, views, RUN), KUBEADM, RUN)
    phases = RestorePlanner(declared, views, KUBEADM, way, RUN, LAPTOP).phases()
    acts = [step.act for phase in phases for step in phase.steps if step.name == "down.last"]
    assert {act.values["seconds"] for act in acts if isinstance(act, Script)} == {"23"}


def test_hosts_without_a_member_are_asked_for_the_nodes_of_workers() -> None:
    declared, views = cluster(apart=True)
    step = (
        WorkerRestartPlanner(declared.with_restart(Restart.SERVICES), views, KUBEADM, RUN, with_masters=False)
        .phase()
        .steps[0]
    )
    assert step.done_if is not None
    assert [look.host for look in step.done_if.looks] == ["worker-1", "master-1", "master-2", "master-3", "api-1"]


def test_a_start_does_not_wait_for_a_quorum() -> None:
    start = KUBEADM.start_etcd(API, altered(HostFacts("api-1"), units={"etcd.service": "inactive"}))
    assert (start.argv, start.leaves_daemon) == (("systemctl", "start", "--no-block", "etcd.service"), True)


# --- Undo -------------------------------------------------------------------------------------------------

BACK = "20261122t040000z-aaaa"


def undone(*begun: str) -> UndoTarget:
    """A run that has stopped hosts apart, to be undone."""
    declared, views = cluster(apart=True)
    records = {host: [ActionRecord(step, 1, ActionState.ENDED, 0) for step in begun] for host in views}
    return UndoTarget(
        plan=builders.plan(declared, views, strategy="manual"),
        inventory=declared,
        facts_by_host=views,
        distro=KUBEADM,
        run=BACK,
        laptop=LAPTOP,
        records=records,
        leftovers={host.name: RunLeftovers("whole") for host in declared.masters},
    )


@pytest.mark.parametrize(
    ("way_back", "begun", "moved_by"),
    [(abort.plan_abort, ("stop.hold",), RUN), (rollback.plan_rollback, ("stop.hold", "start.lift"), BACK)],
)
def test_a_way_back_starts_the_api_servers_of_other_hosts(
    way_back: Callable[[UndoTarget], tuple[Phase, ...]], begun: tuple[str, ...], moved_by: str
) -> None:
    """An abort finds their manifests where the run has put them; a rollback has moved them itself."""
    phases = {phase.name: phase for phase in way_back(undone(*begun))}
    acts = {
        step.name: step.act
        for name in ("api", "release")
        for step in phases[PhaseName(name)].steps
        if step.host == "api-1"
    }
    asides = {
        name: act.values["aside"] for name, act in acts.items() if isinstance(act, Script) and "aside" in act.values
    }
    assert asides == dict.fromkeys(("api.start", "api.controllers"), f"{FOLDER}.kr-{moved_by}")
    lift = acts["api.lift"]
    assert isinstance(lift, Script)
    assert lift.values["undone"] == moved_by, "whose hold it is"
    release = phases[PhaseName.RELEASE]
    assert (release.order, release.steps[0].host, release.steps[-1].name) == (Order.SEQUENCE, "api-1", "release.host")


def test_the_key_of_secrets_is_asked_of_hosts_with_an_api_server() -> None:
    declared, views = cluster(apart=True)
    snapshot = snapshot_facts().model_copy(update={"secret_keys": ("aescbc key1",)})
    found = [it for it in check_all(declared, snapshot, views, frozenset()) if it.name == "encryption-key"]
    assert [(it.host, it.severity) for it in found] == [("api-1", Severity.WARN)], "etcd alone needs none"
