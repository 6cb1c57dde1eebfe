from dataclasses import replace

import pytest

from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.hosts.pods import HostPod, PodListing
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.applications import ChangedService
from orchestrator.core.model.parking import ParkedPod, Parking, ReplacementPod
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.relists import RelistPlanner
from orchestrator.core.plans.restore import RestorePlanner, make_strategy
from orchestrator.distros import KUBEADM, KUBLR
from tests.support import builders
from tests.support.builders import LAPTOP, RUN

DNS = ChangedService("kube-system/kube-dns", loses_all=True, nodes=("worker-2",))
WEB = ChangedService("shop/web", loses_all=True, nodes=("worker-1",))
DATABASE = HostPod("newer", "shop", "db-0", ("c1",), has_identity=True)
HOST = builders.masters()["master-1"]
KUBELET = replace(HOST.kubelet, flags={"kubeconfig": "/kubelet.conf"})
WORKER_FACTS = dict.fromkeys(("worker-1", "worker-2"), replace(HOST, kubelet=KUBELET))
PROXIES = ["api.proxy/worker-1", "api.proxy/worker-2"]


def early_steps(
    *services, pods=(), parked=(), restart=Restart.IF_NEEDED, disk_hosts=(), stalled=(), known=(), disk_nodes=()
):
    """``pods`` are the pods of worker-1. They are newer unless ``known`` has their UIDs."""
    plan = builders.plan(builders.inventory(restart=restart))
    pod_listing = PodListing(
        {"worker-1": pods, "worker-2": ()},
        {"worker-1": known},
        parking=Parking(pods=parked, disk_nodes=disk_nodes),
        services=services,
        disk_hosts=disk_hosts,
        stalled_nodes=stalled,
    )
    phases = RelistPlanner(plan.inventory, WORKER_FACTS, KUBLR, plan.run, pod_listing).add_to(plan.phases)
    steps = [step for phase in phases for step in phase.pod_steps]
    return [step.id for step in steps if step.name in (StepName.API_RELIST, StepName.API_PROXY)]


def test_dns_comes_first_and_then_the_kube_proxies():
    assert early_steps(WEB, DNS) == ["api.relist/worker-2", *PROXIES, "api.relist/worker-1"]


def test_nothing_restarts_without_a_rollout_or_against_the_policy():
    assert early_steps() == []
    assert early_steps(WEB, DNS, restart=Restart.NONE) == []


def test_with_a_surviving_endpoint_only_the_kube_proxies_restart():
    assert early_steps(replace(WEB, loses_all=False)) == PROXIES


def test_kube_proxies_keep_the_newer_pods_if_the_restored_ones_cannot_start_early():
    assert early_steps(WEB, pods=(DATABASE,)) == []


def test_a_masters_dns_pod_serves_until_the_kube_proxies_have_relisted():
    masters = builders.masters(quorum=True)
    tool = RestoreTool(ToolLocation.RUNNING, "/usr/local/bin/etcdutl", "3.5.1")
    facts = {name: builders.altered(host, tools=(tool,)) for name, host in masters.items()} | WORKER_FACTS
    inventory = builders.inventory()
    pods = {"master-1": (HostPod("dns", "kube-system", "coredns", ("c1",)),), "worker-1": (), "worker-2": ()}
    pod_listing = PodListing(pods, {}, parking=Parking(), services=(replace(DNS, newer=frozenset({"dns"})),))
    strategy = make_strategy("manual", builders.snapshot_facts(), build_masters(inventory, facts, RUN), KUBEADM, RUN)

    phases = RestorePlanner(inventory, facts, KUBEADM, strategy, RUN, LAPTOP, pods=pod_listing).phases()

    (api,) = (phase for phase in phases if phase.name == "api")
    own = {step.name: step for step in api.steps if step.host == "master-1"}
    assert own["api.workloads"].act.values["spared"] == "dns"
    assert "api.start api.controllers api.pause" in " ".join(own)
    assert [step.id for step in api.pod_steps][-4:] == [*PROXIES, "api.dns/master-1", "api.proxy/master-1"]


def test_a_parked_pods_worker_does_not_wait_for_its_batch():
    assert early_steps(parked=(ParkedPod(name="shop/db-0", uid="older", node="worker-2"),)) == ["api.relist/worker-2"]


@pytest.mark.parametrize(
    ("origin", "grace_s", "disk_hosts", "expected"),
    [
        pytest.param("worker-2", 30, ["worker-1"], ["api.relist/worker-1"], id="moved"),
        pytest.param("worker-2", 31, ["worker-1"], [], id="slow to stop"),
        pytest.param("worker-2", 30, [], [], id="no disks"),
        pytest.param("worker-1", 30, ["worker-1"], [], id="same host"),
        pytest.param("worker-3", 30, ["worker-1"], [], id="unreachable"),
    ],
)
def test_a_worker_with_a_newer_database_restarts_early_only_for_an_arriving_disk(origin, grace_s, disk_hosts, expected):
    replacement = ReplacementPod(host=origin, mounts=() if origin == "worker-1" else ("disk",))
    arriving = ParkedPod(name="shop/mail-0", uid="older", node="worker-1", rivals=(replacement,))
    pods = (replace(DATABASE, grace_s=grace_s),)
    assert early_steps(pods=pods, parked=(arriving,), disk_hosts=disk_hosts) == expected
    assert early_steps(pods=pods, parked=(arriving,), disk_hosts=disk_hosts, restart=Restart.REBOOT) == []


STATELESS = HostPod("stateless", "shop", "web-1", ("c1",))
OTHER = ChangedService("shop/other", loses_all=False)


@pytest.mark.parametrize(
    ("services", "settings", "restarts"),
    [
        ((), {}, True),
        ((), {"stalled": ()}, False),
        ((), {"disk_nodes": ("worker-2",)}, False),
        ((), {"restart": Restart.PODS}, False),
        ((), {"pods": (STATELESS,)}, True),
        ((OTHER,), {"pods": (STATELESS,)}, False),
        ((OTHER,), {"pods": (STATELESS,), "known": ("stateless",)}, True),
        ((), {"pods": (DATABASE,), "known": ("newer",)}, False),
    ],
)
def test_a_kubelet_that_has_backed_off_restarts_last_and_only_if_no_service_can_notice(services, settings, restarts):
    steps = early_steps(*services, **{"stalled": ("worker-1",)} | settings)
    assert steps == early_steps(*services, **settings | {"stalled": ()}) + ["api.relist/worker-1"] * restarts


def stalled_proxies(facts=(), distro=KUBEADM, lost=(), **changes):
    plan = builders.plan()
    inventory = builders.inventory(restart=Restart.IF_NEEDED).leave_out(lost)
    pods = dict.fromkeys(("worker-1", "worker-2", "master-1"), ())
    listing = replace(PodListing(pods, {}, parking=Parking(), services=(), has_backed_off=True), **changes)
    facts_by_host = builders.masters() | WORKER_FACTS | dict(facts)
    phases = RelistPlanner(inventory, facts_by_host, distro, plan.run, listing).add_to(plan.phases)
    return [step.id for phase in phases for step in phase.pod_steps if step.name == StepName.API_PROXY]


def test_after_a_lost_quorum_every_kube_proxy_restarts():
    assert stalled_proxies() == [*PROXIES, "api.proxy/master-1"]
    assert stalled_proxies(lost=("master-3",), known_by_node={"master-3": ("uid",)}) == stalled_proxies()


@pytest.mark.parametrize(
    "settings",
    [
        {"by_host": {"worker-1": ()}},
        {"known_by_node": {"unlisted": ("uid",)}},
        {"known_by_node": {"worker-2": ("uid",)}, "lost": ("worker-2",)},
        {"services": None},
        {"services": (replace(WEB, nodes=("worker-3",)),)},
        {"facts": {"master-1": replace(HOST, is_rebuilt=True)}},
    ],
)
def test_no_kube_proxy_restarts_if_a_newer_pod_may_serve_or_the_api_may_have_moved(settings):
    assert stalled_proxies(**settings) == []


def test_a_kube_proxy_is_left_alone_if_it_is_newer_or_restarts_with_docker():
    newer = HostPod("newer", "kube-system", "kube-proxy-x7k2p", ("c1",))
    assert stalled_proxies(by_host={"worker-1": (newer,), "worker-2": ()}) == ["api.proxy/worker-2"]
    assert stalled_proxies(distro=KUBLR) == PROXIES
