"""What `check` finds out about a real API server that says that it is ready."""

import json
import subprocess
import time
from base64 import b64encode
from collections.abc import Iterator

import pytest

from harness.ports import free_ports
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from harness.snapshots import ETCDCTL
from orchestrator.core.diagnosis.api_work import evaluate_writes, find_unreadable
from orchestrator.core.diagnosis.observations.api_trial import ApiTrial, trial_values
from orchestrator.core.diagnosis.observations.host_health import read_host_health
from tests.integration.templates.host import SHELLS, FakeHost
from tests.support import builders

pytestmark = pytest.mark.full

CHANGE_S = 90
"""How long a change may take to show. A cache retries an unreadable object for 30 s before it gives up."""
ENCRYPTION = f"""
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: [secrets]
  providers: [aescbc: {{keys: [{{name: a, secret: {b64encode(bytes(32)).decode()}}}]}}]
"""
POLICY = """
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: owner}
spec:
  matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: ["*"]}]}
  validations: [expression: has(object.metadata.ownerReferences)]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: owner}
spec: {policyName: owner, validationActions: [Deny]}
"""
WEBHOOK = """
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata: {name: gone}
webhooks:
- name: gone.example.com
  clientConfig: {url: "https://127.0.0.1:PORT"}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}]
  sideEffects: None
  admissionReviewVersions: [v1]
"""


@pytest.fixture(scope="module")
def plane(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlPlane]:
    folder = tmp_path_factory.mktemp("plane")
    (folder / "keys.yml").write_text(ENCRYPTION)
    with ControlPlane(folder, build_kubernetes(Versions()), f"--encryption-provider-config={folder}/keys.yml") as plane:
        plane.create_shop()
        plane.kubectl("apply", "-f-", stdin=json.dumps({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "m"}}))
        yield plane


@pytest.fixture
def trials(plane, tmp_path, request) -> Iterator[ApiTrial]:
    """One trial after another, because a change takes a moment to reach the API server."""
    host = FakeHost(tmp_path / "host", SHELLS[getattr(request, "param", "dash")]).prepare()
    values = trial_values(builders.inventory().host("master-1"), builders.masters()["master-1"])
    values |= {"node": "m", "encrypts": "yes", "kubeconfig": plane.kubeconfig, "kubelet_kubeconfig": plane.kubeconfig}

    def repeat() -> Iterator[ApiTrial]:
        deadline = time.monotonic() + CHANGE_S
        while time.monotonic() < deadline:
            yield read_host_health(
                host.facts("observe/vitals.sh", port=plane.port, addresses=("127.0.0.1",), **values)
            ).api
            time.sleep(0.5)

    return repeat()


@pytest.mark.parametrize("trials", SHELLS, indirect=True)
def test_healthy_server_passes_and_stores_nothing(plane, trials):
    trial = next(trials)
    read = [reply.kind for reply in trial.reads if reply.is_success]
    assert {"events", "deployments.apps", "widgets.example.com"} <= set(read)
    assert {reply.kind for reply in trial.reads if reply.status != 404} == set(read)
    assert read.count("secrets") == 2
    assert [reply.status for reply in trial.writes] == [201, 201]
    assert abs(trial.cached.at_s - trial.stored.at_s) < 10
    assert trial.node in ("Unknown", "NotReady")
    assert "orchestrator" not in plane.kubectl("get", "configmaps,pods")


def test_policy_is_no_fault_but_a_dead_webhook_is(plane, trials):
    plane.kubectl("apply", "-f-", stdin=POLICY)
    denied = next(trial for trial in trials if not trial.writes[0].is_success)
    assert evaluate_writes("m", denied, True).works
    plane.kubectl("apply", "-f-", stdin=WEBHOOK.replace("PORT", str(free_ports(1)[0])))
    fault = next(filter(None, (evaluate_writes("m", trial, True).fault for trial in trials)))
    plane.kubectl("delete", "validatingadmissionpolicy/owner", "mutatingwebhookconfiguration/gone")
    assert "gone.example.com" in fault.summary


@pytest.mark.parametrize(
    ("directory", "kind"), [("secrets", "secrets"), ("example.com/widgets", "widgets.example.com")]
)
def test_one_unreadable_object_behind_readable_ones_is_found(plane, trials, directory, kind):
    etcdctl = [ETCDCTL, f"--endpoints=http://127.0.0.1:{plane.etcd_port}"]
    key = f"/registry/{directory}/zoo/last"
    subprocess.run([*etcdctl, "put", key, "k8s:enc:aescbc:v1:lost:x"], check=True)
    cause = next(filter(None, map(find_unreadable, trials)))
    subprocess.run([*etcdctl, "del", key], check=True)
    assert f"cannot read {kind}:" in cause.summary
    assert not all(map(find_unreadable, trials))
