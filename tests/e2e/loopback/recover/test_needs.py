"""A recovered workload gets what it needs in order to run as it did, or the command fails and says what is missing."""

import shlex

import pytest
import yaml

from harness.real.loopback import NAME
from tests.e2e.loopback.recover.cluster import create, get, orchestrator
from tests.e2e.loopback.recover.steps import recover
from tests.support.watching import wait_until

pytestmark = pytest.mark.full

REFUSED = 3
DISK = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
SIZE = {"storage": "1Gi"}


def workload(pod, **spec):
    labels = {"app": "web"}
    template = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "a", "image": "a"}], **pod}}
    return {"selector": {"matchLabels": labels}, "template": template, **spec}


def follow(plane, ended):
    followed = orchestrator(plane, *shlex.split(ended.next_step)[1:], "--confirm", NAME)
    assert followed.code == 0, followed


def test_stateful_set_does_not_start_beside_its_retained_volume(plane, namespace):
    volume = DISK | {"capacity": SIZE, "hostPath": {"path": "/none"}, "persistentVolumeReclaimPolicy": "Retain"}
    volume["claimRef"] = {"namespace": namespace, "name": "data-web-0"}
    create(plane, "PersistentVolume", namespace, spec=volume)
    claims = [{"metadata": {"name": "data"}, "spec": DISK | {"resources": {"requests": SIZE}}}]
    create(plane, "apps/v1/StatefulSet", "web", namespace=namespace, spec=workload({}, volumeClaimTemplates=claims))
    wait_until(lambda: get(plane, f"pv/{namespace}")["status"]["phase"] == "Bound")
    snapshot = plane.snapshot(plane.folder / f"{namespace}.db")
    plane.kubectl("delete", "namespace", namespace)

    assert (
        "empty volume" not in recover(plane, snapshot, "sts/web", "-n", namespace, "--empty-volumes", "--dry-run").out
    )
    exported = recover(plane, snapshot, "sts/web", "-n", namespace, "-o", "yaml")
    assert exported.code == REFUSED, exported
    assert [value["kind"] for value in yaml.safe_load_all(exported.out)] == ["Namespace"]
    fuller = orchestrator(plane, *shlex.split(exported.next_step)[1:])
    assert fuller.code == 0, fuller
    assert [value["kind"] for value in yaml.safe_load_all(fuller.out)][1:] == ["PersistentVolumeClaim", "StatefulSet"]
    held = recover(plane, snapshot, "sts/web", "-n", namespace)
    assert held.code != 0
    assert not get(plane, "sts/web", namespace)
    follow(plane, held)
    assert get(plane, "sts/web", namespace)
    assert get(plane, "pvc/data-web-0", namespace)["spec"]["volumeName"] == namespace


def test_deployment_lacks_only_what_nothing_else_will_provide(plane, namespace):
    create(plane, "ServiceAccount", "web", namespace=namespace)
    for name in ("login", "optional"):
        create(plane, "Secret", name, namespace=namespace)
    status = create(plane, "ConfigMap", "status", namespace=namespace)
    owner = {"apiVersion": "v1", "kind": "ConfigMap", "name": "status", "uid": status["metadata"]["uid"]}
    synced = {"name": "synced", "namespace": namespace, "ownerReferences": [owner]}
    create(plane, "Secret", "synced", metadata=synced)
    volumes = [
        {"name": "e", "secret": {"secretName": "synced"}},
        {"name": "a", "secret": {"secretName": "login"}},
        {"name": "b", "secret": {"secretName": "optional", "optional": True}},
        {"name": "c", "secret": {"secretName": "never-existed"}},
        {"name": "d", "configMap": {"name": "kube-root-ca.crt"}},
    ]
    spec = workload({"serviceAccountName": "web", "volumes": volumes})
    create(plane, "apps/v1/Deployment", "web", namespace=namespace, spec=spec)
    snapshot = plane.snapshot(plane.folder / f"{namespace}.db")
    plane.kubectl("delete", "namespace", namespace)

    ended = recover(plane, snapshot, "deployment/web", "-n", namespace)
    assert ended.code != 0
    assert "its owner may recreate it" in " ".join(ended.err.split())
    assert {word for word in ended.next_step.split() if word[0] != "/" and word.count("/") == 1} == {
        "serviceaccounts/web",
        "secrets/login",
    }
    follow(plane, ended)
    wait_until(lambda: get(plane, "pods", namespace), 60)


def test_plan_remarks_on_old_tokens_and_on_a_stuck_rollout(plane, namespace):
    create(plane, "ServiceAccount", "web", namespace=namespace)
    create(plane, "apps/v1/Deployment", "web", namespace=namespace, spec=workload({"serviceAccountName": "web"}))
    wait_until(lambda: get(plane, "pods", namespace))
    (first,) = get(plane, "replicasets", namespace)["items"]
    plane.kubectl("set", "image", "-n", namespace, "deploy/web", "a=bad")
    wait_until(lambda: len(get(plane, "pods", namespace)["items"]) == 2)
    snapshot = plane.snapshot(plane.folder / f"{namespace}.db")

    plane.kubectl("delete", "-n", namespace, "sa/web")
    assert "until these pods restart" in recover(plane, snapshot, "sa/web", "-n", namespace).err
    plane.kubectl("delete", "-n", namespace, "deploy/web")
    plan = recover(plane, snapshot, "deploy/web", "-n", namespace, "--dry-run").out
    assert f"{first['metadata']['name']} still had pods" in " ".join(plan.split())
