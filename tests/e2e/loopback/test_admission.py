"""kubeadm's real manifests and certificates, against what a real API server admits and stores."""

import json
import subprocess

import pytest
import yaml

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.snapshot_settings import SettingsReader
from orchestrator.core.checks.bindings import check_bindings, issued_subjects
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.hosts.start_requirements import read_start_requirements
from orchestrator.core.inventory.inventory import Role
from orchestrator.distros.join.kubeadm_facts import read_cluster
from orchestrator.distros.old_manifests import choose_manifests
from orchestrator.distros.static_pods import read_static_pod
from tests.integration.templates.host import SHELLS, FakeHost
from tests.support import builders

pytestmark = pytest.mark.full

OPTIONS = (
    "--enable-admission-plugins=AlwaysPullImages",
    "--feature-gates=MutatingAdmissionPolicy=true",
    "--runtime-config=admissionregistration.k8s.io/v1beta1=true",
)
KUBEADM = f"""
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: 192.0.2.1}}
nodeRegistration: {{name: a, criSocket: "unix:///unused"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v{Versions().kubernetes}
"""
OBJECTS = """
apiVersion: v1
kind: Node
metadata: {name: a}
---
apiVersion: v1
kind: LimitRange
metadata: {name: small, namespace: kube-system}
spec: {limits: [{type: Container, default: {memory: 128Mi}}]}
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: inject}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]}
  reinvocationPolicy: Never
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        [JSONPatch{op: "add", path: "/spec/containers/0/env", value: [{"name": "A", "value": "injected"}]},
         JSONPatch{op: "add", path: "/spec/containers/0/args", value: ["--injected"]},
         JSONPatch{op: "add", path: "/spec/containers/-", value: {"name": "injected", "image": "mesh"}}]
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: inject}
spec: {policyName: inject}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: kubeadm-config, namespace: kube-system}
data: {ClusterConfiguration: "kubernetesVersion: v1.34.3"}
---
apiVersion: storage.k8s.io/v1
kind: CSINode
metadata: {name: a}
spec: {drivers: [{name: disk, nodeID: a, topologyKeys: [example.com/pool, example.com/shelf]}]}
"""


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("plane"), build_kubernetes(Versions()), *OPTIONS) as plane:
        plane.kubectl("apply", "--filename=-", stdin=OBJECTS)
        plane.kubectl("create", "clusterrolebinding", "nobody", "--clusterrole=view")
        plane.kubectl("create", "clusterrolebinding", "readers", "--clusterrole=view", "--user=a", "--group=b")
        (plane.folder / "kubeadm.yaml").write_text(KUBEADM)
        kubeadm = [plane.programs["kubeadm"], f"--rootfs={plane.folder}", "init", "phase"]
        for phase in (
            "certs ca",
            "certs apiserver-kubelet-client",
            "kubeconfig admin",
            "control-plane all",
            "etcd local",
        ):
            subprocess.run([*kubeadm, *phase.split(), "--config=/kubeadm.yaml"], check=True, env={})
        yield plane


def stored_settings(plane):
    reader = SettingsReader()
    open_snapshot(plane.snapshot(plane.folder / "snapshot.db"), reader)
    return reader.result()


def test_only_the_edited_flag_goes_back(plane):
    trial = ("run", "trial", "--image=a", "--dry-run=server", "--output=json")
    assert any("injected" in plane.kubectl(*trial) for _ in range(100)), "the policy is not in force"
    edited = []
    for path in plane.folder.glob("etc/kubernetes/manifests/*"):
        pod = yaml.safe_load(path.read_text())
        pod["spec"]["containers"][0]["command"].append("--later=1")
        edited.append(read_static_pod(str(path), json.dumps(pod)))
        pod = yaml.safe_load(path.read_text())
        pod["metadata"].setdefault("annotations", {})["kubernetes.io/config.mirror"] = "1"
        pod["spec"]["nodeName"] = "a"
        admitted = plane.kubectl("create", "--filename=-", "--output=json", stdin=json.dumps(pod))
        assert all(word in admitted for word in ("128Mi", "injected", '"imagePullPolicy": "Always"'))
    mirrors = stored_settings(plane).pods["a"]
    changes = choose_manifests(Role.MASTER, HostFacts("a", pods=tuple(edited)), mirrors, [])
    assert {change.edits for change, _ in changes} == {(f"remove {pod.name}.command --later: 1",) for pod in edited}
    for _, text in choose_manifests(Role.MASTER, HostFacts("a"), mirrors, []):
        assert not any(word in text for word in ("128Mi", "injected", "Always"))
        plane.kubectl("create", "--dry-run=server", "--filename=-", stdin=text.replace("kube-system", "default"))


def test_suggested_commands_create_the_missing_bindings(plane, tmp_path):
    host = FakeHost(tmp_path, SHELLS["dash"]).prepare()
    files = plane.folder / "etc/kubernetes"
    needs = f"login {files}/admin.conf\nsubject {files}/pki/apiserver-kubelet-client.crt"
    subjects = read_start_requirements(host.facts("observe/needs.sh", needs=needs)).subjects
    assert subjects == issued_subjects(Versions().kubernetes)
    newest = issued_subjects("1.37.0")
    findings = list(
        check_bindings(builders.inventory(), "master-1", newest, stored_settings(plane).grants, is_live=True)
    )
    assert len(findings) == 2
    for finding in findings:
        command = finding.remedy.split("`")[1].replace("CONTEXT", "admin")
        plane.kubectl(*command.split()[1:])
    grants = stored_settings(plane).grants
    assert not list(check_bindings(builders.inventory(), "master-1", newest, grants))

    host.program("kubectl", f'exec {plane.programs["kubectl"]} "$@"')
    host.program("kubeadm", "exit 1")
    values = dict.fromkeys(("peer_ca", "peer_cert", "peer_key", "node", "api_address", "api_port"), "unused")
    values |= {"kubeconfig": plane.kubeconfig, "server": f"https://127.0.0.1:{plane.port}"}
    cluster = read_cluster(host.facts("observe/kubeadm_cluster.sh", **values), plane.port)
    assert cluster.grants == grants
    assert cluster.topology_keys == {"example.com/pool", "example.com/shelf"}
