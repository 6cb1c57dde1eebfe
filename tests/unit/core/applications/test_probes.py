from copy import replace

import pytest

from orchestrator.core.applications.probes import check_sidecars, restartable_nodes
from orchestrator.core.hosts.kubelet import Kubelet, parse_kubelet
from orchestrator.core.inventory.declared import Restart
from tests.support import builders
from tests.unit.core.applications.objects import pod, store, stored

NODES = [stored("Node", "w1"), stored("Node", "w2")]
UNKNOWN = dict.fromkeys(("w1", "w2"), Kubelet())
GATE = "ChangeContainerStatusOnKubeletRestart"
PROBE = {"periodSeconds": 10}
SIDECAR = {"initContainers": [{"name": "proxy", "restartPolicy": "Always", "startupProbe": PROBE}]}


def kubelet(version, **facts):
    usual = {"kubelet_version": f"Kubernetes v{version}", "kubelet_is_current": "yes", "kubelet_status_gate": ""}
    return parse_kubelet({name: value for name, value in (usual | facts).items() if value is not None})


def is_restartable(kubelet, endpoint, **spec):
    target = {"targetRef": {"kind": "Pod", "name": endpoint}, "conditions": {"ready": False}}
    kind, name, content = stored("EndpointSlice", "shop/web-x")
    endpoint_slice = (kind, name, content | {"endpoints": [target]})
    return restartable_nodes(store([*NODES, pod("web", **spec), endpoint_slice]), {"w1": kubelet}) == {"w1"}


@pytest.mark.parametrize("place", ["containers", "initContainers"])
@pytest.mark.parametrize(("probe", "nodes"), [("readiness", {"w2"}), ("startup", {"w2"}), ("liveness", {"w1", "w2"})])
def test_without_endpoint_slices_every_probe_that_decides_readiness_counts(place, probe, nodes):
    containers = [{"name": "plain"}, {"name": "app", f"{probe}Probe": PROBE}]
    assert restartable_nodes(store([*NODES, pod("plain"), pod("web", **{place: containers})]), UNKNOWN) == nodes


@pytest.mark.parametrize(
    ("running", "keeps_readiness"),
    [
        (kubelet("1.34.9"), False),
        (kubelet("1.35.3"), False),
        (kubelet("1.35.4"), True),
        (kubelet("1.36.0", kubelet_status_gate="false", kubelet_arguments=f"--feature-gates={GATE}=false"), True),
        (kubelet("1.36.0", kubelet_status_gate="true"), False),
        (kubelet("1.36.0", kubelet_arguments=f"--feature-gates=Other=false,{GATE}=true"), False),
        (kubelet("1.36.0", kubelet_status_gate=None), False),
        (kubelet("1.36.0", kubelet_is_current=None), False),
        (Kubelet(), False),
    ],
)
def test_a_probe_counts_only_on_an_endpoint_that_would_become_unready(running, keeps_readiness):
    containers = [{"name": "app", "readinessProbe": PROBE}]
    assert is_restartable(running, "another", containers=containers)
    assert is_restartable(running, "web", containers=containers) == keeps_readiness


@pytest.mark.parametrize(
    ("version", "has_bug"), [("1.34.9", False), ("1.35.0", True), ("1.35.3", True), ("1.35.4", False), ("", None)]
)
def test_a_probed_sidecar_counts_where_kubelet_may_have_the_bug(version, has_bug):
    assert is_restartable(kubelet(version), "another", **SIDECAR) == (has_bug is False)
    facts = {"worker-1": replace(builders.masters()["master-1"], kubelet=kubelet(version))}
    snapshot = store([pod("web", node="worker-1", **SIDECAR)])
    for restart in Restart:
        findings = list(check_sidecars(snapshot, builders.inventory(restart=restart), facts))
        assert bool(findings) == (bool(has_bug) and restart is Restart.SERVICES)


def test_unreadable_pod_could_be_anywhere():
    assert restartable_nodes(store([*NODES, ("Pod", "shop/web", b"k8s:enc:kms:v2:key:")]), UNKNOWN) == set()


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
    assert restartable_nodes(store(objects), UNKNOWN) == ({"w1"} if is_admitted else set())
