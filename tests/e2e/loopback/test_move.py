"""The steps that move masters, with a real kubeadm and API server. The cluster's endpoint was a master's address."""

import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.core.plans.master import RunHost
from orchestrator.core.plans.rebuild.move import MovePlanner
from orchestrator.core.plans.rebuild.successors import choose_successors
from orchestrator.distros.rebuild.lost_cluster import read_endpoint
from tests.integration.templates.host import SHELLS, FakeHost
from tests.support.builders import RUN, inventory
from tests.support.lost_masters import PKI, archive, empty_machines, lost_cluster, node

pytestmark = pytest.mark.full

LOST = lost_cluster(archive(endpoint="10.0.0.1"))
CONFIGURATION = """controlPlaneEndpoint: {0}:6443
certSANs:
- {0}
- 10.0.0.10
issuer: https://10.0.0.1:6443
"""
SERVER = "server: https://{0}:6443\n"
PROXY = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: kube-proxy, namespace: kube-system}
spec:
  selector: {matchLabels: {app: proxy}}
  template: {metadata: {labels: {app: proxy}}, spec: {containers: [{name: proxy, image: proxy}]}}
"""


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("plane"), build_kubernetes(Versions.from_environment())) as plane:
        yield plane


@pytest.fixture
def host(plane, tmp_path):
    host = FakeHost(tmp_path, SHELLS["dash"]).prepare()
    for name in ("kubectl", "kubeadm"):
        (host.programs / name).symlink_to(plane.programs[name])
    return host


def run_twice(host, name, lost=LOST, **values):
    """Run a step of the only new master, which has an old name and another address."""
    machines = empty_machines({"old-1": "10.1.0.1"})
    planner = MovePlanner(lost, choose_successors(lost, machines, inventory()))
    (script,) = (step.act for step in planner.steps([RunHost(machines[0].host, RUN)]) if step.name == name)
    for _ in range(2):
        result = host.act(script.file, **(script.values | values))
        assert result.returncode == 0, result


def login(plane):
    return {"kubeconfig": plane.kubeconfig, "server": f"https://127.0.0.1:{plane.port}", "seconds": 0}


def test_a_new_certificate_keeps_the_names_that_the_operator_added(host, tmp_path):
    names = {f"{PKI}/apiserver.crt": ("api.example", "10.0.0.2")}
    lost = replace(LOST, masters={"old-1": replace(LOST.masters["old-1"], alt_names=names)})
    root = tmp_path / "files"
    (root / "var/lib/kubelet/pki").mkdir(parents=True)
    run_twice(host, "stage.certificates", lost, root=root)
    text = subprocess.check_output(["openssl", "x509", "-text", "-in", f"{root}{PKI}/apiserver.crt"], text=True)
    assert "DNS:api.example" in text
    assert "IP Address:10.1.0.1" in text
    assert "10.0.0.2" not in text
    assert Path(root, "etc/kubernetes/kubelet.conf").read_text().count("kubelet-client-current.pem") == 2


def test_subnets_that_need_flags_do_not_reach_kubeadm(host, tmp_path):
    networking = {"podSubnet": "10.233.64.0/18,fd85:ee78:d8a6:8607::1:0000/112", "dnsDomain": "shop.internal"}
    root = tmp_path / "files"
    (root / "var/lib/kubelet/pki").mkdir(parents=True)
    run_twice(host, "stage.certificates", replace(LOST, configuration={"networking": networking}), root=root)
    text = subprocess.check_output(["openssl", "x509", "-text", "-in", f"{root}{PKI}/apiserver.crt"], text=True)
    assert "DNS:kubernetes.default.svc.shop.internal" in text


@pytest.mark.parametrize(("configuration", "objection"), [({}, ""), ({"encryptionAlgorithm": "ROT13"}, "ROT13")])
def test_kubeadm_judges_the_configuration_before_the_run(host, configuration, objection):
    lost = replace(LOST, configuration=configuration)
    move = choose_successors(lost, empty_machines({"a": "10.1.0.1"}), inventory())
    text = MovePlanner(lost, move).configuration(move.successors[0])
    said = host.facts("observe/kubeadm_accepts.sh", configuration=text).get("objection", "")
    assert objection in said
    assert bool(said) == bool(objection)


def test_only_the_snapshots_nodes_are_deleted(plane, host):
    plane.kubectl("create", "--filename=-", stdin=json.dumps(node(1)))
    uid = plane.kubectl("create", "--filename=-", "--output=jsonpath={.metadata.uid}", stdin=json.dumps(node(2)))
    plane.kubectl("run", "dead", "--image=none", '--overrides={"spec": {"nodeName": "old-2"}}')
    lost = replace(LOST, nodes={**LOST.nodes, "old-2": replace(LOST.nodes["old-2"], uid=uid)})
    run_twice(host, "api.forget", lost, **login(plane))
    assert plane.kubectl("get", "nodes,pods", "--output=name").split() == ["node/old-1"]


def test_the_endpoint_changes_but_not_the_issuer(plane, host):
    texts = {
        ("kubeadm-config", "--namespace=kube-system"): CONFIGURATION,
        ("kube-proxy", "--namespace=kube-system"): SERVER,
        ("cluster-info", "--namespace=kube-public"): SERVER,
    }
    for name, text in texts.items():
        plane.kubectl("create", "configmap", *name, f"--from-literal=text={text.format('10.0.0.1')}")
    plane.kubectl("create", "--filename=-", stdin=PROXY)
    run_twice(host, "api.addresses", **login(plane))
    for name, text in texts.items():
        assert plane.kubectl("get", "configmap", *name, "--output=jsonpath={.data.text}") == text.format("10.1.0.1")
    proxy = json.loads(plane.kubectl("get", "daemonset/kube-proxy", "--namespace=kube-system", "--output=json"))
    assert proxy["metadata"]["generation"] == 2


def test_only_an_api_server_counts_as_an_answer(plane, host):
    etcd = f"https://127.0.0.1:{plane.etcd_port}"
    view = read_endpoint(host.facts("observe/endpoint.sh", endpoint=etcd, kubeconfig=plane.kubeconfig, urls=(etcd,)))
    assert view.answering == {view.url} == {login(plane)["server"]}
