"""kubeadm with an external etcd, as kubespray sets it up: etcd is a unit, and the control plane runs as static pods."""

from collections.abc import Callable
from dataclasses import replace

import pytest

from orchestrator.core.checks.preflight import check_all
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
from tests.unit.distros.pods import MANIFEST_DIR, part


def test_etcd_unit_is_read_beside_control_plane_pods() -> None:
    facts = read()
    etcd = facts.member.config
    assert etcd is not None
    assert facts.faults == ()
    assert (etcd.member, etcd.member_path, etcd.token) == ("etcd1", "/var/lib/etcd/member", "k8s_etcd")
    assert (etcd.program, etcd.image, etcd.election_ms) == ("/usr/local/bin/etcd", "", 5000)
    assert etcd.peer_tls == Tls(f"{SSL}/ca.pem", f"{SSL}/member-node1.pem", f"{SSL}/member-node1-key.pem")
    assert facts.api == ApiServerFacts()


def test_etcd_setup_is_described_as_unit_or_pod() -> None:
    pod = read(units=("kubelet",), files=CONTROL | {"etcd.yaml": part("etcd")})
    assert [describe_etcd_setup("kubeadm", facts) for facts in (read(), pod)] == ["a systemd unit", "a static pod"]
    assert describe_etcd_setup("systemd", read()) == ""


def test_etcd_only_and_api_only_hosts_are_read() -> None:
    etcd_only = read(units=("etcd",), files={})
    assert (etcd_only.faults, etcd_only.api.is_installed) == ((), False)
    api = read(Role.API, units=("kubelet",))
    assert (api.faults, api.api.is_installed, api.member.config) == ((), True, None)
    (fault,) = read(Role.API, units=("kubelet",), files={}).faults
    assert fault.what == f"no file in {MANIFEST_DIR} runs kube-apiserver"


def test_etcd_must_be_either_pod_or_unit() -> None:
    (fault,) = read(files=CONTROL | {"mine": part("etcd")}).faults
    assert fault.what == f"etcd is both a static pod, {MANIFEST_DIR}/mine, and the unit etcd.service"
    nothing = read(units=("kubelet",)).faults
    assert [fault.what for fault in nothing] == [
        f"no file in {MANIFEST_DIR} runs etcd, and there is no unit etcd.service"
    ]


def test_manifest_hash_covers_file_names() -> None:
    renamed = {f"{name}.new": text for name, text in CONTROL.items()}
    assert read(files=renamed).member.manifest_sha256 != read().member.manifest_sha256


# --- kubespray's Docker wrapper ---------------------------------------------------------------------------


def test_unit_that_runs_docker_container_is_read() -> None:
    etcd = read(script=WRAPPER).member.config
    assert etcd is not None
    assert (etcd.member_path, etcd.program, etcd.image) == ("/srv/etcd/member", "", "quay.io/coreos/etcd:v3.5.25")
    assert etcd.peer_tls.key == "/srv/ssl/member-node1-key.pem"
    words = WRAPPER.replace("\\\n", "").replace('"$@"', "").split("\n")[1].split()
    assert read(etcd_unit=unit(*words)).member.config == etcd, "older releases call docker in the unit itself"


@pytest.mark.parametrize(
    ("script", "what"),
    [
        ("#!/bin/sh\nexec /opt/etcd/run\n", "but no `docker run` command"),
        (WRAPPER.replace("--net=host", "-p 2379:2379"), "without the host's network"),
        (WRAPPER.replace("/etc/etcd.env", "/etc/other.env"), "--env-file /etc/other.env, which is not the unit's"),
        (WRAPPER.replace("-v /srv/etcd:/var/lib/etcd:rw", ""), "--data-dir=/var/lib/etcd is not in a volume"),
        (WRAPPER.replace("/usr/local/bin/etcd", "/start"), "starts /start, not etcd itself"),
        (WRAPPER.replace("--memory=0", "-e ETCD_CONFIG_FILE=/etc/etcd.yml"), "/etc/etcd.yml cannot be read"),
        (WRAPPER.replace("--env-file=/etc/etcd.env", ""), "default.etcd is not in a volume"),
        ("#!/bin/sh\ndocker run", "without the host's network"),
    ],
)
def test_unsupported_wrapper_script_is_reported(script: str, what: str) -> None:
    (fault,) = read(script=script).faults
    assert what in fault.what


# --- Plans ------------------------------------------------------------------------------------------------

API = Host(name="api-1", role=Role.API, address="10.20.0.31", node="api-1")


def cluster(*, apart: bool) -> tuple[Inventory, dict[str, HostFacts]]:
    """Return three masters with an etcd unit. With ``apart``, the only API server runs on a separate host."""
    inventory, facts_by_host = builders.inventory(restart=Restart.NONE), builders.masters(quorum=True)
    tool = RestoreTool(ToolLocation.HOST, "/usr/local/bin/etcdutl", "3.5.25")
    units = {"etcd.service": "active"} | ({} if apart else {"kublr-kubelet.service": "active"})
    overrides = (
        {"pods": (), "is_installed": False}
        if apart
        else {"pods": tuple(pod for pod in PODS if pod.component != "etcd")}
    )
    facts_by_host = {
        name: altered(facts, tools=(tool,), units=units, **overrides) for name, facts in facts_by_host.items()
    }
    if apart:
        inventory = inventory.model_copy(update={"hosts": (*inventory.hosts, API)})
        pods = tuple(pod for pod in PODS if pod.component != "etcd")
        facts_by_host["api-1"] = altered(
            HostFacts("api-1"), units={"kubelet.service": "active"}, systemd=True, pods=pods
        )
    return inventory, facts_by_host


def plan_phases(*, apart: bool) -> dict[PhaseName, Phase]:
    inventory, facts_by_host = cluster(apart=apart)
    strategy = make_strategy("manual", snapshot_facts(), build_masters(inventory, facts_by_host, RUN), KUBEADM, RUN)
    return {
        phase.name: phase for phase in RestorePlanner(inventory, facts_by_host, KUBEADM, strategy, RUN, LAPTOP).phases()
    }


def steps(phases: dict[PhaseName, Phase], host: str) -> dict[str, list[str]]:
    """Return the names of a host's steps by phase."""
    names_by_phase = {
        name.value: [step.name for step in phase.steps if step.host == host] for name, phase in phases.items()
    }
    return {name: names_by_phase[name] for name in ("stop", "down", "start", "api", "release") if names_by_phase[name]}


def test_a_master_stops_pods_then_etcd_then_kubelet() -> None:
    phases = plan_phases(apart=False)
    assert steps(phases, "master-1") == {
        "stop": ["stop.hold", "stop.pods", "stop.processes"],
        "down": ["down.last", "down.unit.etcd", "down.unit.kublr-kubelet", "down.processes", "down.workloads"],
        "start": ["start.lift", "start.services"],
        "api": ["api.proven", "api.start", "api.wait", "api.controllers", "api.leases"],
        "release": ["release.hold", "release.claim"],
    }
    (start,) = (step.act for step in phases[PhaseName.START].steps if step.id == "start.services/master-1")
    assert isinstance(start, Script)
    assert start.values["command"][3:] == ("etcd.service", "kublr-kubelet.service"), "kubelet boots meanwhile"


def test_separate_etcd_and_api_hosts_stop_and_start_in_order() -> None:
    phases = plan_phases(apart=True)
    assert steps(phases, "master-1") == {
        "stop": ["stop.hold", "stop.processes"],
        "down": ["down.last", "down.unit.etcd", "down.processes"],
        "start": ["start.lift", "start.services"],
        "api": ["api.proven"],
        "release": ["release.hold", "release.claim"],
    }
    assert steps(phases, "api-1") == {
        "stop": ["stop.hold", "stop.pods", "stop.processes"],
        "down": ["down.unit.kubelet", "down.workloads"],
        "api": ["api.lift", "api.start", "api.wait", "api.controllers", "api.leases"],
        "release": ["release.hold"],
    }
    (start,) = (step.act for step in phases[PhaseName.API].steps if step.id == "api.start/api-1")
    assert isinstance(start, Script)
    assert start.values["kubelet"] == "kubelet.service", "no other step starts kubelet on this host"


def test_locks_are_released_after_api_hosts() -> None:
    release = plan_phases(apart=True)[PhaseName.RELEASE]
    assert release.order is Order.SEQUENCE
    last = max(number for number, step in enumerate(release.steps) if step.host == "api-1")
    assert last < min(number for number, step in enumerate(release.steps) if step.name == "release.claim")
    assert plan_phases(apart=False)[PhaseName.RELEASE].order is Order.PARALLEL


def test_leader_stop_delay_scales_with_election_timeout() -> None:
    inventory, facts_by_host = cluster(apart=False)
    for name, facts in facts_by_host.items():
        assert facts.member.config is not None
        facts_by_host[name] = altered(
            facts, config=replace(facts.member.config, join_flags=("--election-timeout=5000",))
        )
    strategy = make_strategy("manual", snapshot_facts(), build_masters(inventory, facts_by_host, RUN), KUBEADM, RUN)
    phases = RestorePlanner(inventory, facts_by_host, KUBEADM, strategy, RUN, LAPTOP).phases()
    actions = [step.act for phase in phases for step in phase.steps if step.name == "down.last"]
    assert {action.values["seconds"] for action in actions if isinstance(action, Script)} == {"23"}


def test_api_hosts_are_queried_for_worker_nodes() -> None:
    inventory, facts_by_host = cluster(apart=True)
    step = (
        WorkerRestartPlanner(inventory.with_restart(Restart.SERVICES), facts_by_host, KUBEADM, RUN, with_masters=False)
        .phase()
        .steps[0]
    )
    assert step.done_if is not None
    assert [query.host for query in step.done_if.looks] == ["worker-1", "master-1", "master-2", "master-3", "api-1"]


def test_etcd_start_does_not_wait_for_quorum() -> None:
    start = KUBEADM.etcd.start_etcd(API, altered(HostFacts("api-1"), units={"etcd.service": "inactive"}))
    assert (start.argv, start.leaves_daemon) == (("systemctl", "start", "--no-block", "etcd.service"), True)


# --- Undo -------------------------------------------------------------------------------------------------

UNDO_RUN = "20261122t040000z-aaaa"


def undo_target(*started: str) -> UndoTarget:
    """Return the undo target for a run that has stopped separate etcd and API hosts."""
    inventory, facts_by_host = cluster(apart=True)
    records = {host: [ActionRecord(step, 1, ActionState.ENDED, 0) for step in started] for host in facts_by_host}
    return UndoTarget(
        plan=builders.plan(inventory, facts_by_host, strategy="manual"),
        inventory=inventory,
        facts_by_host=facts_by_host,
        distro=KUBEADM,
        run=UNDO_RUN,
        laptop=LAPTOP,
        records=records,
        leftovers={host.name: RunLeftovers("whole") for host in inventory.masters},
    )


@pytest.mark.parametrize(
    ("plan_undo", "started", "moved_by"),
    [(abort.plan_abort, ("stop.hold",), RUN), (rollback.plan_rollback, ("stop.hold", "start.lift"), UNDO_RUN)],
)
def test_undo_starts_api_servers_on_separate_hosts(
    plan_undo: Callable[[UndoTarget], tuple[Phase, ...]], started: tuple[str, ...], moved_by: str
) -> None:
    """An abort takes the manifests from where the restore moved them. A rollback has moved them itself."""
    phases = {phase.name: phase for phase in plan_undo(undo_target(*started))}
    actions = {
        step.name: step.act
        for name in ("api", "release")
        for step in phases[PhaseName(name)].steps
        if step.host == "api-1"
    }
    aside_paths = {
        name: action.values["aside"]
        for name, action in actions.items()
        if isinstance(action, Script) and "aside" in action.values
    }
    assert aside_paths == dict.fromkeys(("api.start", "api.controllers"), f"{MANIFEST_DIR}.kr-{moved_by}")
    lift = actions["api.lift"]
    assert isinstance(lift, Script)
    assert lift.values["undone"] == moved_by, "the run that owns the hold"
    release = phases[PhaseName.RELEASE]
    assert (release.order, release.steps[0].host, release.steps[-1].name) == (Order.SEQUENCE, "api-1", "release.host")


def test_encryption_key_is_required_only_on_api_server_hosts() -> None:
    inventory, facts_by_host = cluster(apart=True)
    snapshot = snapshot_facts().model_copy(update={"stored_with": {"secrets": ("aescbc key1",)}})
    findings = [
        finding
        for finding in check_all(inventory, snapshot, facts_by_host, frozenset())
        if finding.name == "encryption-key"
    ]
    assert [(finding.host, finding.severity) for finding in findings] == [("api-1", Severity.WARN)], (
        "etcd-only hosts need no key"
    )
