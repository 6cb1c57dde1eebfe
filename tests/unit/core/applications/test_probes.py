import pytest

from orchestrator.core.applications.probes import nodes_without_probes
from tests.unit.core.applications.objects import pod, store, stored

NODES = [stored("Node", "w1"), stored("Node", "w2")]


@pytest.mark.parametrize("place", ["containers", "initContainers"])
@pytest.mark.parametrize(("probe", "nodes"), [("readiness", {"w2"}), ("startup", {"w2"}), ("liveness", {"w1", "w2"})])
def test_only_a_probe_that_decides_readiness_counts(place, probe, nodes):
    containers = [{"name": "plain"}, {"name": "app", f"{probe}Probe": {"periodSeconds": 10}}]
    assert nodes_without_probes(store([*NODES, pod("plain"), pod("web", **{place: containers})])) == nodes


def test_unreadable_pod_could_be_anywhere():
    assert nodes_without_probes(store([*NODES, ("Pod", "shop/web", b"k8s:enc:kms:v2:key:")])) == set()
