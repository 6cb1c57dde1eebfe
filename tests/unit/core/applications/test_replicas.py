"""The pods of ReplicaSets and DaemonSets that have only moved."""

from collections import Counter
from random import Random

import pytest

from orchestrator.core.applications.successors import possible_successors
from orchestrator.kubernetes.demands import demands
from orchestrator.kubernetes.outlines import read_outline
from tests.unit.core.applications.moved_pods import READY, read, restore
from tests.unit.core.applications.objects import DELETING, running, store, stored, workload

ACCOUNT = stored("ServiceAccount", "shop/web")
WEB = [ACCOUNT, workload("Deployment", "web"), stored("ReplicaSet", "shop/web-1", owner="Deployment web")]
AGENT = [ACCOUNT, workload("DaemonSet", "agent")]


def node(name, **allocatable):
    room = {"cpu": "1", "memory": "1Gi", "pods": "110", **allocatable}
    return stored("Node", name, {}, {**READY, "allocatable": room})


def replica(name, on, owner="ReplicaSet web-1", container=None, status=READY, metadata=None, **spec):
    containers = [{"name": "app", "image": "app:1", **(container or {})}]
    spec = {"nodeName": on, "serviceAccountName": "web", "containers": containers, **spec}
    status = {**status, "podIPs": [{"ip": f"10.0.0.{ord(name[-1])}"}, {"ip": f"fd00::{name[-1]}"}]}
    return stored("Pod", f"shop/{owner.split()[1]}-{name:>05}", spec, status, owner=owner, **(metadata or {}))


def agent(name, on):
    one_per_node = {"labelSelector": {"matchLabels": {"app": "agent"}}, "topologyKey": "kubernetes.io/hostname"}
    affinity = {"nodeAffinity": {"matchFields": on}}
    affinity["podAntiAffinity"] = {"requiredDuringSchedulingIgnoredDuringExecution": [one_per_node]}
    return replica(name, on, "DaemonSet agent", affinity=affinity)


def pods_after(common, before, after, **fields):
    nodes = [] if any(kind == "Node" for kind, _, _ in common) else [node("w1"), node("w2"), node("w3")]
    _, copy = restore([*nodes, *common, *before], [*nodes, *common, *after], listed_nodes=[], **fields)
    return "".join(sorted(name[-1] for name in copy.names("Pod")))


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ({"a": "w1", "b": "w2"}, {"c": "w3", "d": "w3"}, "cd"),
        ({"a": "w1", "b": "w2"}, {"c": "w2"}, "ac"),
        ({"a": "w1", "b": "w2"}, {"c": "w1"}, "bc"),
        ({"a": "w2"}, {"c": "w1", "d": "w2", "e": "w3"}, "d"),
        ({"a": "w1"}, {"a": "w1", "c": "w2"}, "a"),
        ({"a": "w1", "b": ""}, {"c": "w2"}, "bc"),
    ],
)
def test_the_number_of_replicas_reverts(before, after, expected):
    assert pods_after(WEB, *([replica(*place) for place in pods.items()] for pods in (before, after))) == expected


@pytest.mark.parametrize("state", [{"status": {"phase": "Failed"}}, {"metadata": DELETING}])
def test_a_pod_that_had_ended_offers_no_place(state):
    assert pods_after(WEB, [replica("a", "w1", **state)], [replica("c", "w1")]) == "a"


@pytest.mark.parametrize("state", [{"status": {"phase": "Failed"}}, {"metadata": DELETING}])
def test_a_pod_that_has_ended_since_offers_its_place(state):
    assert pods_after(WEB, [replica("a", "w1")], [replica("a", "w1", **state), replica("c", "w2")]) == "c"


def test_the_plan_shows_the_outage_if_the_successor_of_an_evicted_pod_cannot_stay():
    common = [node("w1"), node("w2"), *WEB]
    successor = replica("c", "w2", container={"env": [{"name": "injected"}]})
    pods_by_node = {"w1": [], "w2": [running("web-1-0000c")]}

    def effects(*remains):
        forecast, _ = restore([*common, replica("a", "w1")], [*common, *remains, successor], pods_by_node=pods_by_node)
        return forecast.applications.effects

    assert effects()
    assert effects(replica("a", "w1", status={"phase": "Failed"})) == effects()


@pytest.mark.parametrize(
    "change",
    [
        {"container": {"env": [{"name": "injected"}]}},
        {"status": {"phase": "Running"}},
        {"metadata": {"labels": {"injected": "yes"}}},
        {"metadata": {"annotations": {"kubernetes.io/egress-bandwidth": "1k"}}},
        {"owner": "ReplicaSet web-2"},
    ],
)
def test_a_newer_pod_that_differs_is_replaced(change):
    assert pods_after(WEB, [replica("a", "w1")], [replica("c", "w1", **change)]) == "a"


@pytest.mark.parametrize("reason", ["ConfigMap", "template", "Recreate", "PVC", None])
def test_a_workload_that_reverts_or_must_not_run_twice_gets_its_old_pods(reason):
    source = {"persistentVolumeClaim": {"claimName": "x"}} if reason == "PVC" else {"configMap": {"name": "x"}}

    def objects(name, is_live):
        deployment = workload("Deployment", "web", image="app:2" if is_live and reason == "template" else "app:1")
        deployment[2]["spec"]["strategy"] = {"type": "Recreate" if reason == "Recreate" else "RollingUpdate"}
        settings = "ConfigMap", "shop/x", {"data": {"a": str(is_live and reason == "ConfigMap")}}
        return [deployment, settings, replica(name, "w1", volumes=[source])]

    assert pods_after(WEB, objects("a", False), objects("c", True)) == ("a" if reason else "c")


def test_a_daemon_sets_pod_replaces_only_that_of_its_node_and_stays_on_a_newer_one():
    before = [node("w1"), node("w2"), node("w3"), *AGENT, agent("a", "w1"), agent("b", "w2")]
    changed = replica("f", "bad", "DaemonSet agent", {"image": "app:2"})
    after = [*before[:5], node("new"), node("bad"), agent("c", "w1"), agent("d", "w3"), agent("e", "new"), changed]

    _, copy = restore(before, after, listed_nodes=[])

    assert sorted(name[-1] for name in copy.names("Pod")) == ["b", "c", "e"]


@pytest.mark.parametrize(
    ("container", "allocatable"),
    [
        ({"resources": {"requests": {"cpu": "400m"}}}, {}),
        ({"resources": {"requests": {"memory": "512Mi"}}}, {}),
        ({"resources": {"requests": {"example.com/gpu": "1"}}}, {"example.com/gpu": "2"}),
        ({}, {"pods": "2"}),
        ({"ports": [{"hostPort": 80}]}, {}),
    ],
)
def test_no_history_overfills_a_node(container, allocatable):
    capacity = 1 if "ports" in container else 2
    nodes = [node(f"w{number}", **allocatable) for number in range(4)]
    slots = [name for _, name, _ in nodes] * capacity
    other = stored("ReplicaSet", "shop/other-1")
    kept = set()
    for random in map(Random, range(40)):

        def pods(names, other_owner, random=random):
            places = random.sample(slots, len(slots))
            for name, on in zip(names, places, strict=False):
                yield replica(name, on, other_owner if name in "aj" else "ReplicaSet web-1", container)

        common = [*nodes, *WEB, other]
        before = list(pods("abcdefgh", "ReplicaSet other-1"))
        _, copy = restore([*common, *before], [*common, *pods("jklmnopq", "ReplicaSet other-2")], listed_nodes=[])

        assert Counter(pod.spec.nodeName for _, pod in copy.items("Pod")) == Counter(slots)
        kept.add(sum(name[-1] > "j" for name in copy.names("Pod")))
    assert len(slots) - 1 in kept


@pytest.mark.parametrize(
    ("spec", "thousandths"),
    [
        ({"containers": ["100m", "0.5"]}, 600),
        ({"containers": ["1Ki"], "initContainers": ["2k"]}, 2_000_000),
        ({"containers": ["1"], "initContainers": ["sidecar", "3e0"]}, 5000),
        ({"containers": ["4"], "initContainers": ["3", "sidecar"], "overhead": {"cpu": "1500u"}}, 6002),
    ],
)
def test_requests_are_added_as_kubelet_does(spec, thousandths):
    def container(text):
        if text == "sidecar":
            return {"restartPolicy": "Always", "resources": {"requests": {"cpu": "2"}}}
        return {"resources": {"requests": {"cpu": text}}}

    lists = {name: list(map(container, spec.get(name, ()))) for name in ("containers", "initContainers")}
    value = store([stored("Pod", "shop/a", spec | lists)]).value("Pod", "shop/a")

    assert demands(read_outline("PodDemands", value))["cpu"] == thousandths


@pytest.mark.parametrize(("old", "new"), [("10.0.0.97", "10.0.0.99"), ("fd00::a", "fd00::c")])
@pytest.mark.parametrize("is_selected", [True, False])
def test_the_restored_slice_lists_the_kept_pod(old, new, is_selected):
    before = replica("a", "w1")
    target = {"kind": "Pod", "name": "web-1-0000a", "uid": "shop/web-1-0000a"}
    endpoint = {"addresses": [old], "targetRef": target, "nodeName": "w1", "zone": "a", "hints": {"forZones": []}}
    metadata = {"labels": {"kubernetes.io/service-name": "web"}}
    restored = "EndpointSlice", "shop/web-x", {"metadata": metadata, "endpoints": [endpoint], "ports": [{"port": 80}]}
    service = stored("Service", "shop/web", {"selector": {} if is_selected else {"role": "primary"}})
    common = [node("w1"), node("w2"), *WEB, service]

    forecast, copy = restore([*common, before, restored], [*common, replica("c", "w2")], listed_nodes=[])

    target = {"kind": "Pod", "name": "web-1-0000c", "uid": "shop/web-1-0000c"}
    conditions = {"ready": is_selected, "serving": is_selected}
    moved = {"addresses": [new], "targetRef": target, "nodeName": "w2", "conditions": conditions}
    assert read(copy, "EndpointSlice", "shop/web-x") == restored[2] | {"endpoints": [moved]}
    assert forecast.applications.effects == ()


@pytest.mark.parametrize(
    ("fields", "reason"), [({"is_saved": True}, "saved"), ({"changed_resources": ["cilium"]}, "Cilium")]
)
@pytest.mark.parametrize("has_moved", [True, False])
def test_the_plan_says_why_moved_pods_do_not_stay(fields, reason, has_moved):
    common = [node("w1"), *WEB]

    forecast, _ = restore([*common, replica("a", "w1")], [*common, replica("c" if has_moved else "a", "w1")], **fields)

    assert not forecast.placement.kept_pods
    assert (reason in forecast.placement.why_no_pods) is has_moved


def test_only_pods_that_could_take_a_place_are_read_and_dns_first():
    long = "x" * 70
    owners = [stored("ReplicaSet", f"shop/{name}") for name in ("a-1", "b-1", "coredns-1", long)]
    deleted = ["shop/a-1-aaaaa", "shop/coredns-1-aaaaa", f"shop/{long[:58]}aaaaa", "shop/job-aaaaa"]
    wanted = ["shop/coredns-1-bbbbb", "shop/a-1-bbbbb", "shop/agent-bbbbb", f"shop/{long[:58]}bbbbb"]
    others = ["shop/a-2-bbbbb", "shop/b-1-bbbbb", "shop/job-bbbbb"]

    assert possible_successors(store([*owners, *AGENT]), sorted(wanted + others), deleted) == wanted


def test_a_changed_pod_beside_a_newer_one_is_read_because_it_may_have_been_evicted():
    owners = store([stored("ReplicaSet", f"shop/{name}") for name in ("a-1", "b-1")])

    read = possible_successors(owners, ["shop/a-1-bbbbb"], [], ["shop/a-1-aaaaa", "shop/b-1-aaaaa"])

    assert read == ["shop/a-1-aaaaa", "shop/a-1-bbbbb"]


def test_a_replica_makes_way_for_a_pod_that_has_finished_since():
    large = {"resources": {"requests": {"cpu": "800m"}}}
    before = [replica("a", "w1", container=large), replica("j", "w2", "Job once", large)]
    after = [replica("c", "w2", container=large), replica("j", "w2", "Job once", large, {"phase": "Succeeded"})]

    assert pods_after(WEB, before, after) == "aj"


def test_a_daemon_sets_service_keeps_an_endpoint_although_every_node_was_replaced():
    endpoint = {"addresses": ["10.0.0.97"], "targetRef": {"kind": "Pod", "name": "agent-0000a"}, "nodeName": "old"}
    before = [node("old"), agent("a", "old"), ("EndpointSlice", "shop/agent-x", {"endpoints": [endpoint]})]

    _, copy = restore([*AGENT, *before], [*AGENT, node("new"), agent("c", "new")], listed_nodes=[])

    (moved,) = read(copy, "EndpointSlice", "shop/agent-x")["endpoints"]
    assert (moved["addresses"], moved["conditions"]["ready"]) == (["10.0.0.99"], True)
