"""Block a recovery, and follow the steps that it prints."""

import json
import os
import re
import shlex
import subprocess

from harness.real.loopback import NAME
from tests.e2e.loopback.recover.cluster import create, get, orchestrator
from tests.support.watching import wait_until

FINALIZER = "example.org/drop-database"


def access(plane):
    return "--kubeconfig", plane.kubeconfig, "--confirm", NAME


def recover(plane, snapshot, *selection):
    keys = f"--encryption-config={plane.folder}/encryption.yml"
    return orchestrator(plane, "recover", "--snapshot", snapshot, keys, *selection, *access(plane))


def follow_steps(plane, ended, state=None):
    for line in re.findall(r"^ +((?:kubectl|orchestrator) .*)", ended.out.split("manual steps")[1], re.MULTILINE):
        program, *words = shlex.split(line)
        if program == "kubectl":
            path = {"PATH": f"{plane.programs['kubectl'].parent}:{os.defpath}"}
            subprocess.run(["/bin/sh", "-c", line], check=True, cwd=plane.folder, env=path, timeout=120)
        else:
            repeated = orchestrator(plane, *words, state=state)
            assert repeated.code == 0, repeated


def create_pvc(plane, namespace, owner=None):
    """Bind a claim to a volume whose directory the controller manager really deletes, as it does below /tmp."""
    data = plane.folder / namespace / "data"
    data.parent.mkdir()
    data.touch()
    disk = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    size = {"storage": "1Gi"}
    spec = {"capacity": size, "hostPath": {"path": str(data.parent)}, "persistentVolumeReclaimPolicy": "Delete"}
    create(plane, "PersistentVolume", namespace, spec=disk | spec)
    spec = {"resources": {"requests": size}, "volumeName": namespace}
    create(plane, "PersistentVolumeClaim", "data", owner, namespace, spec=disk | spec)
    wait_until(lambda: get(plane, "pvc/data", namespace)["status"]["phase"] == "Bound")
    return data


def assert_bound(plane, namespace):
    for name in ("pvc/data", f"pv/{namespace}"):
        value = get(plane, name, namespace)
        assert value["status"]["phase"] == "Bound"
        assert "deletionTimestamp" not in value["metadata"]


def hold(plane, namespace, name):
    plane.kubectl(
        "patch", "-n", namespace, name, "--type=merge", "-p", json.dumps({"metadata": {"finalizers": [FINALIZER]}})
    )
