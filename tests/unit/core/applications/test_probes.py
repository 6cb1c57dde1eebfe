import pytest

from orchestrator.core.applications.probes import restartable_nodes
from tests.unit.core.applications.objects import pod, store, stored

NODES = [stored("Node", "w1"), stored("Node", "w2")]


@pytest.mark.parametrize("place", ["containers", "initContainers"])
@pytest.mark.parametrize(("probe", "nodes"), [("readiness", {"w2"}), ("startup", {"w2"}), ("liveness", {"w1", "w2"})])
def test_only_a_probe_that_decides_readiness_counts(place, probe, nodes):
    containers = [{"name": "plain"}, {"name": "app", f"{probe}Probe": {"periodSeconds": 10}}]
    assert restartable_nodes(store([*NODES, pod("plain"), pod("web", **{place: containers})])) == nodes


def test_unreadable_pod_could_be_anywhere():
    assert restartable_nodes(store([*NODES, ("Pod", "shop/web", b"k8s:enc:kms:v2:key:")])) == set()


def requiring(*terms):
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": list(terms)}}
    return {"affinity": {"nodeAffinity": required}}


def term(key, operator, *values, field="matchExpressions"):
    return {field: [{"key": key, "operator": operator, "values": list(values)}]}


@pytest.mark.parametrize(
    ("spec", "is_admitted"),
    [
        ({"nodeSelector": {"pool": "web"}}, True),
        ({"nodeSelector": {"pool": "batch"}}, False),
        (requiring(term("pool", "In", "batch")), False),
        (requiring(term("pool", "In", "batch"), term("pool", "Exists")), True),
        (requiring(term("cores", "Gt", "4")), False),
        (requiring(term("metadata.name", "In", "w1", field="matchFields")), True),
    ],
)
def test_a_new_kubelet_would_kill_a_pod_whose_node_has_been_relabelled(spec, is_admitted):
    objects = [stored("Node", "w1", labels={"pool": "web"}), pod("web", **spec)]
    assert restartable_nodes(store(objects)) == ({"w1"} if is_admitted else set())
