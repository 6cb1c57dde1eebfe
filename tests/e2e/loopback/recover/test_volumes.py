"""What `recover` writes goes on working."""

import json
import re
import shlex
from pathlib import Path

import pytest

from harness.real.loopback import NAME, ControlPlane
from tests.e2e.loopback.recover.cluster import WORKFLOW, create, get, orchestrator
from tests.support.watching import wait_until

CONTAINERS = [{"name": "a", "image": "a"}]
DISK, SIZE = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}, {"storage": "1Gi"}


def recover_from_now(plane: ControlPlane, namespace: str) -> tuple[str | Path, ...]:
    """Take a snapshot, and return the command that recovers from it."""
    options = ("--kubeconfig", plane.kubeconfig, "--snapshot", plane.snapshot(plane.folder / f"{namespace}.db"))
    return "recover", *options, f"--encryption-config={plane.folder}/encryption.yml", "--confirm", NAME, "-n", namespace


def create_stateful_set(plane: ControlPlane, namespace: str, **spec: object) -> None:
    labels = {"app": "db"}
    spec |= {
        "selector": {"matchLabels": labels},
        "template": {"metadata": {"labels": labels}, "spec": {"containers": CONTAINERS}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": DISK | {"resources": {"requests": SIZE}}}],
    }
    create(plane, "apps/v1/StatefulSet", "db", namespace=namespace, spec=spec)


def test_only_what_differs_and_can_change_is_replaced(plane: ControlPlane) -> None:
    where = "--namespace=fixed"
    plane.kubectl("create", "namespace", "fixed")
    create_stateful_set(plane, "fixed", replicas=0, serviceName="old")
    job = {"suspend": True, "template": {"spec": {"restartPolicy": "Never", "containers": CONTAINERS}}}
    create(plane, "batch/v1/Job", "job", namespace="fixed", spec=job)
    wait_until(lambda: get(plane, "sa/default", "fixed"))
    create(plane, "Pod", "pod", namespace="fixed", spec={"containers": CONTAINERS})
    recover = (*recover_from_now(plane, "fixed"), "sts/db", "job/job", "pod/pod", "--replace")
    untouched = json.loads(orchestrator(plane, *recover, "--json").out)
    assert ([entry["fate"] for entry in untouched["objects"]], untouched["written"]) == (["same"] * 3, None)

    plane.kubectl("label", where, "pod/pod", "new=label")
    plane.kubectl("delete", where, "sts/db")
    create_stateful_set(plane, "fixed", replicas=0, serviceName="new", minReadySeconds=5)
    ended = orchestrator(plane, *recover)
    assert (ended.code, "fixed/db: immutable: spec.serviceName;" in ended.err) == (10, True), ended
    assert "labels" not in get(plane, "pod/pod", "fixed")["metadata"]
    ended = orchestrator(plane, *shlex.split(re.findall(r"^next: orchestrator (.*)", ended.err, re.MULTILINE)[0]))
    spec = get(plane, "sts/db", "fixed")["spec"]
    assert (ended.code, spec["serviceName"], spec.get("minReadySeconds")) == (0, "new", None), ended
    plane.kubectl("delete", where, "sts/db", "job/job", "pod/pod")


@pytest.mark.full
def test_printed_steps_give_a_stateful_set_its_old_volume(plane: ControlPlane) -> None:
    def provide(name: str, pvc: str, policy: str) -> None:
        spec = DISK | {"capacity": SIZE, "hostPath": {"path": f"/{name}"}, "persistentVolumeReclaimPolicy": policy}
        create(plane, "PersistentVolume", name, spec=spec | {"claimRef": {"namespace": "sets", "name": pvc}})
        wait_until(lambda: get(plane, f"pv/{name}")["status"]["phase"] == "Bound")

    where, retention = "--namespace=sets", {"whenDeleted": "Retain", "whenScaled": "Delete"}
    plane.kubectl("create", "namespace", "sets")
    spec = {"replicas": 2, "podManagementPolicy": "Parallel", "persistentVolumeClaimRetentionPolicy": retention}
    create_stateful_set(plane, "sets", **spec)
    provide("old", "data-db-0", "Retain")
    provide("other", "data-db-1", "Retain")
    wait_until(lambda: get(plane, "pvc/data-db-1", "sets")["status"]["phase"] == "Bound")
    recover, other = recover_from_now(plane, "sets"), get(plane, "pvc/data-db-1", "sets")["metadata"]
    plane.kubectl("delete", where, "pvc/data-db-0")
    plane.kubectl("delete", where, "pod/db-0")
    provide("new", "data-db-0", "Delete")
    wait_until(lambda: get(plane, "pvc/data-db-0", "sets")["status"]["phase"] == "Bound")

    ended = orchestrator(plane, *recover)
    assert (ended.code, "it uses PV new, but its data was on old" in ended.out) == (3, True), ended
    for program, *words in map(shlex.split, re.findall(r"^ +((?:kubectl|orchestrator) .*)", ended.out, re.MULTILINE)):
        if program == "kubectl":
            plane.kubectl(*words)
        else:
            assert orchestrator(plane, *words).code == 0
    wait_until(lambda: get(plane, "pod/db-0", "sets"))
    pvc, new = get(plane, "pvc/data-db-0", "sets"), get(plane, "pv/new")
    assert (pvc["spec"]["volumeName"], pvc["status"]["phase"]) == ("old", "Bound")
    assert (new["spec"]["persistentVolumeReclaimPolicy"], new["status"]["phase"]) == ("Retain", "Released")
    assert get(plane, "pvc/data-db-1", "sets")["metadata"]["uid"] == other["uid"]
    assert spec.items() <= get(plane, "sts/db", "sets")["spec"].items()
    assert orchestrator(plane, *recover).code == 0
    plane.kubectl("delete", "namespace/sets", "pv/old", "pv/new", "pv/other")


@pytest.mark.full
def test_replaced_and_recreated_objects_work(plane: ControlPlane) -> None:
    where = "--namespace=disks"
    plane.kubectl("create", "namespace", "disks")
    create(plane, "PersistentVolume", "disk", spec=DISK | {"capacity": SIZE, "hostPath": {"path": "/disk"}})
    pvc = DISK | {"resources": {"requests": SIZE}, "volumeName": "disk"}
    create(plane, "PersistentVolumeClaim", "data", namespace="disks", spec=pvc)
    create(plane, WORKFLOW, "flow", namespace="disks", spec={"text": "a"}, status={"phase": "Running"})
    applied = "{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}, data: {a: b}}"
    plane.kubectl("apply", "--server-side", where, "--filename=-", stdin=applied)
    wait_until(lambda: get(plane, "pvc/data", "disks")["status"]["phase"] == "Bound")
    recover = recover_from_now(plane, "disks")

    plane.kubectl("label", where, "pv/disk", "workflow/flow", "new=label")
    plane.kubectl("patch", where, "cm/conf", '--patch={"data":{"a":"c"}}')
    ended = orchestrator(plane, *recover, "pv/disk", "workflow/flow", "cm/conf", "--replace")
    assert (ended.code, "3 of 3" in ended.out) == (0, True), ended
    assert get(plane, "pv/disk")["spec"]["claimRef"]["uid"] == get(plane, "pvc/data", "disks")["metadata"]["uid"]
    assert get(plane, "workflow/flow", "disks")["status"] == {"phase": "Running"}
    plane.kubectl("apply", "--server-side", where, "--filename=-", stdin=applied.replace("a: b", "a: d"))

    plane.kubectl("delete", "pv/disk", "--wait=false")
    plane.kubectl("patch", "pv/disk", "--type=merge", '--patch={"metadata":{"finalizers":null}}')
    wait_until(lambda: get(plane, "pvc/data", "disks")["status"]["phase"] == "Lost")
    ended = orchestrator(plane, *recover, "pv/disk")
    assert (ended.code, get(plane, "pvc/data", "disks")["status"]["phase"]) == (0, "Bound"), ended

    for named in ("pv/disk", "pvc/data"):
        plane.kubectl("patch", "pv/disk", "--type=merge", '--patch={"spec":{"claimRef":{"uid":null}}}')
        wait_until(lambda: get(plane, "pvc/data", "disks")["status"]["phase"] == "Lost")
        ended = orchestrator(plane, *recover, named, "--json")
        assert (ended.code, json.loads(ended.out)["bound_claims"]) == (0, ["disks/data"]), ended

    for lost in (["pvc/data"], ["pvc/data", "pv/disk"]):
        plane.kubectl("delete", where, *lost)
        ended = orchestrator(plane, *recover, "pvc/data")
        assert (ended.code, get(plane, "pvc/data", "disks")["status"]["phase"]) == (0, "Bound"), ended
    plane.kubectl("delete", "namespace/disks", "pv/disk")
