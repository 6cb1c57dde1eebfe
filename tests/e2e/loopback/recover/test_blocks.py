"""A recovery that is blocked prints steps. They run as printed, and keep the data."""

import json
import shlex

import pytest

from tests.e2e.loopback.recover.cluster import create, get, orchestrator
from tests.e2e.loopback.recover.steps import FINALIZER, access, assert_bound, create_pvc, follow_steps, hold, recover
from tests.support.watching import wait_until

pytestmark = pytest.mark.full

REFUSED = 3
BOTH = "pv/{} pvc/data"


def undo_deletion(plane, *selection):
    source = ("--wal", plane.folder / "etcd", f"--encryption-config={plane.folder}/encryption.yml")
    listed = json.loads(orchestrator(plane, "changes", *source, *selection, "--deleted", "--json").out)
    return orchestrator(plane, *shlex.split(listed["actions"][-1]["undo"])[1:], *access(plane))


@pytest.mark.parametrize(
    ("deleted", "undone"), [("pv/{}", "pv"), ("pvc/data", "pvc"), (BOTH, "pv"), (BOTH, "pvc"), (BOTH, "pv,pvc")]
)
def test_volume_in_use_keeps_its_data(plane, namespace, deleted, undone):
    data = create_pvc(plane, namespace)
    # Only a pod on a node holds a claim. Without a grace period, it can end without a kubelet.
    create(plane, "Node", namespace)
    pod = {
        "nodeName": namespace,
        "terminationGracePeriodSeconds": 0,
        "containers": [{"name": "db", "image": "db"}],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
    }
    labels = {"app": "db"}
    spec = {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}}
    create(plane, "apps/v1/Deployment", "db", namespace=namespace, spec=spec)
    wait_until(lambda: get(plane, "pods", namespace))
    finalizers = {"metadata": {"finalizers": ["external-provisioner.volume.kubernetes.io/finalizer"]}}
    plane.kubectl("patch", f"pv/{namespace}", "-p", json.dumps(finalizers))
    names = deleted.format(namespace).split()
    plane.kubectl("delete", "-n", namespace, *names, "--wait=false")

    ended = undo_deletion(plane, undone)
    assert ended.code == REFUSED, ended
    assert "-protection" in ended.out
    assert f"the deletion will destroy the data on PV {namespace}" in ended.out
    follow_steps(plane, ended)
    assert_bound(plane, namespace)
    assert data.exists()
    assert get(plane, "deploy/db", namespace)["spec"]["replicas"] == 1
    plane.kubectl("delete", "-n", namespace, "deploy/db", f"node/{namespace}")


def create_operator(plane, namespace, group):
    crd = f"databases.{group}"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    versions = [{"name": "v1", "served": True, "storage": True, "schema": schema}]
    names = {"kind": "Database", "plural": "databases"}
    spec = {"group": group, "scope": "Namespaced", "names": names, "versions": versions}
    create(plane, "apiextensions.k8s.io/v1/CustomResourceDefinition", crd, spec=spec)
    plane.kubectl("wait", "--for=condition=Established", f"crd/{crd}")
    plane.kubectl("create", "deployment", "operator", "--image=none", "-n", namespace)
    return crd


@pytest.mark.parametrize("way", ["snapshot", "undo", "override"])
def test_operator_does_not_finish_a_deletion_that_is_not_selected(plane, namespace, way):
    crd = create_operator(plane, namespace, f"{way}.example.org")
    plane.kubectl("create", "clusterrole", crd, "--verb=patch", f"--resource={crd}")
    plane.kubectl("create", "clusterrolebinding", crd, f"--clusterrole={crd}", f"--serviceaccount={namespace}:default")
    create(plane, f"{way}.example.org/v1/Database", "main", namespace="default")
    hold(plane, "default", f"{crd}/main")
    snapshot = plane.snapshot(plane.folder / f"{namespace}.db")
    plane.kubectl("delete", "-n", namespace, "deploy/operator")
    plane.kubectl("delete", "-n", "default", f"{crd}/main", "--wait=false")

    def recover_operator(*options):
        if way == "undo":
            return undo_deletion(plane, "-n", namespace)
        return recover(plane, snapshot, "-n", namespace, *options)

    ended = recover_operator()
    assert ended.code == REFUSED, ended
    assert not get(plane, "deploy/operator", namespace)
    if way == "override":
        exported = recover_operator("-o", "yaml")
        assert (exported.code, exported.out) == (REFUSED, "")
        assert orchestrator(plane, *shlex.split(exported.next_step)[1:]).code == 0
        assert "kind: Deployment" in recover_operator("-o", "yaml", "--override=finish-deletion").out
        recover_operator("--override=finish-deletion")
    else:
        if way == "undo":  # it has only a copy of the WAL
            assert "next:" not in ended.err
            assert "--snapshot" in ended.err
            advised = recover(plane, snapshot, f"{crd}/main", "-n", "default")
        else:
            advised = orchestrator(plane, *shlex.split(ended.err.split("next: orchestrator")[1]))
        follow_steps(plane, advised)
        assert "deletionTimestamp" not in get(plane, f"{crd}/main", "default")["metadata"]
        recover_operator()
    assert get(plane, "deploy/operator", namespace)


def test_operator_comes_back_while_its_crd_is_held(plane, namespace):
    crd = create_operator(plane, namespace, "held.example.org")
    create(plane, "held.example.org/v1/Database", "spare", namespace=namespace)
    database = create(plane, "held.example.org/v1/Database", "main", namespace=namespace)
    hold(plane, namespace, f"{crd}/main")
    data = create_pvc(plane, namespace, database)
    plane.kubectl("delete", "-n", namespace, "deploy/operator", f"crd/{crd}", "--wait=false")
    wait_until(lambda: not get(plane, f"{crd}/spare", namespace))

    ended = undo_deletion(plane)
    assert ended.code == REFUSED, ended
    assert not get(plane, "deploy/operator", namespace)
    assert f"{FINALIZER}; the deletion will destroy the data on PV" in ended.out
    follow_steps(plane, ended)
    assert get(plane, "deploy/operator", namespace)
    assert len(get(plane, crd, namespace)["items"]) == 2
    assert_bound(plane, namespace)
    assert data.exists()


def test_service_gets_its_address_back(plane, namespace):
    old = create(plane, "Service", "dns", namespace=namespace, spec={"ports": [{"port": 53}]})
    spare = create(plane, "Service", "spare", namespace=namespace, spec={"ports": [{"port": 53}]})
    plane.kubectl("delete", "-n", namespace, "service/spare", "service/dns")
    create(plane, "Service", "dns", namespace=namespace, spec=spare["spec"])

    ended = undo_deletion(plane, "service/dns")
    assert ended.code == REFUSED, ended
    follow_steps(plane, ended)
    assert get(plane, "service/dns", namespace)["spec"] == old["spec"]


def test_forced_replacement_gets_its_selector_and_its_address_back(plane, namespace):
    plane.kubectl("create", "deployment", "web", "--image=none", "-n", namespace)
    service = create(plane, "Service", "web", namespace=namespace, spec={"ports": [{"port": 80}]})
    workload = get(plane, "deploy/web", namespace)
    workload["spec"]["selector"]["matchLabels"] = {"app": "other"}
    workload["spec"]["template"]["metadata"]["labels"] = {"app": "other"}
    manifests = json.dumps(workload) + json.dumps(service | {"spec": {"ports": [{"port": 80}]}})
    plane.kubectl("replace", "--force", "--filename=-", stdin=manifests)

    ended = undo_deletion(plane, "-n", namespace)
    assert ended.code == REFUSED, ended
    follow_steps(plane, ended)
    assert get(plane, "deploy/web", namespace)["spec"]["selector"] == {"matchLabels": {"app": "web"}}
    assert get(plane, "service/web", namespace)["spec"] == service["spec"]


def test_webhook_that_blocks_its_own_service(plane, namespace):
    # The API server cannot route to a headless Service, so it opens no connection.
    plane.kubectl("create", "service", "clusterip", "hook", "--clusterip=None", "-n", namespace)
    plane.kubectl("create", "deployment", "hook", "--image=none", "-n", namespace)
    webhook = {
        "clientConfig": {"service": {"namespace": namespace, "name": "hook"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["services"]}],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
    }
    before = {}
    for verb in ("Mutating", "Validating"):
        kind = f"{verb}WebhookConfiguration"
        webhooks = [webhook | {"name": f"{verb.lower()}.example.org"}]
        before[f"{kind}/own"] = create(plane, f"admissionregistration.k8s.io/v1/{kind}", "own", webhooks=webhooks)
    plane.kubectl("delete", "-n", namespace, "service/hook", "deploy/hook")

    ended = undo_deletion(plane, "-n", namespace)
    assert "waiting for a webhook" not in ended.err
    follow_steps(plane, ended)
    assert get(plane, "service/hook", namespace)
    for name, value in before.items():
        assert get(plane, name)["webhooks"] == value["webhooks"]
    plane.kubectl("delete", *before)
