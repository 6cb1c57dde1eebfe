"""What `recover` writes goes on working."""

from __future__ import annotations

import pytest

from tests.e2e.loopback.recover.cluster import WORKFLOW, create, get, orchestrator
from tests.e2e.real.loopback import NAME, ControlPlane
from tests.support.watching import wait_until


@pytest.mark.full
def test_replaced_and_recreated_objects_work(plane: ControlPlane) -> None:
    spec = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    size, where = {"storage": "1Gi"}, "--namespace=disks"
    plane.kubectl("create", "namespace", "disks")
    create(plane, "PersistentVolume", "disk", spec=spec | {"capacity": size, "hostPath": {"path": "/disk"}})
    claim = spec | {"resources": {"requests": size}, "volumeName": "disk"}
    create(plane, "PersistentVolumeClaim", "data", namespace="disks", spec=claim)
    create(plane, WORKFLOW, "flow", namespace="disks", spec={"text": "a"}, status={"phase": "Running"})
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}
    create(plane, "batch/v1/Job", "job", namespace="disks", spec={"suspend": True, "template": {"spec": pod}})
    applied = "{apiVersion: v1, kind: ConfigMap, metadata: {name: conf}, data: {a: b}}"
    plane.kubectl("apply", "--server-side", where, "--filename=-", stdin=applied)
    wait_until(lambda: get(plane, "pvc/data", "disks")["status"]["phase"] == "Bound")
    options = ("--kubeconfig", plane.kubeconfig, "--snapshot", plane.snapshot(plane.folder / "disks.db"))
    recover = ("recover", *options, f"--encryption-config={plane.folder}/encryption.yml", "--confirm", NAME)

    plane.kubectl("label", where, "pv/disk", "workflow/flow", "new=label")
    plane.kubectl("patch", where, "cm/conf", '--patch={"data":{"a":"c"}}')
    ended = orchestrator(plane, *recover, "pv/disk", "workflow/flow", "cm/conf", "job/job", "-n", "disks", "--replace")
    assert (ended.code, "3 of 3" in ended.out) == (0, True), ended
    assert get(plane, "pv/disk")["spec"]["claimRef"]["uid"] == get(plane, "pvc/data", "disks")["metadata"]["uid"]
    assert get(plane, "workflow/flow", "disks")["status"] == {"phase": "Running"}
    plane.kubectl("apply", "--server-side", where, "--filename=-", stdin=applied.replace("a: b", "a: d"))

    plane.kubectl("delete", "pv/disk", "--wait=false")
    plane.kubectl("patch", "pv/disk", "--type=merge", '--patch={"metadata":{"finalizers":null}}')
    wait_until(lambda: get(plane, "pvc/data", "disks")["status"]["phase"] == "Lost")
    ended = orchestrator(plane, *recover, "pv/disk")
    assert (ended.code, get(plane, "pvc/data", "disks")["status"]["phase"]) == (0, "Bound"), ended

    plane.kubectl("delete", where, "pvc/data")
    create(plane, "PersistentVolume", "empty", spec=spec | {"capacity": size, "hostPath": {"path": "/empty"}})
    create(plane, "PersistentVolumeClaim", "data", namespace="disks", spec=claim | {"volumeName": "empty"})
    ended = orchestrator(plane, *recover, "pvc/data", "-n", "disks")
    assert (ended.code, "its data was on disk" in ended.err) == (3, True), ended
    for lost in (["pvc/data"], ["pvc/data", "pv/disk"]):
        plane.kubectl("delete", where, *lost)
        ended = orchestrator(plane, *recover, "pvc/data", "-n", "disks")
        assert (ended.code, get(plane, "pvc/data", "disks")["status"]["phase"]) == (0, "Bound"), ended
    plane.kubectl("delete", "namespace/disks", "pv/disk", "pv/empty")
