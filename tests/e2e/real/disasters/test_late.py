"""A master cannot be stopped, so its old etcd, API server and controllers run while the others are restored."""

import json
from pathlib import Path

import pytest

from harness.commands import LabError
from harness.laptop import FinishedCommand, Laptop
from harness.real.scene import NAMESPACE, Scene

MANIFESTS = "/etc/kubernetes/manifests"


def test_late_master_is_restored_afterwards(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    """One master cannot be stopped: `restore` with `late_master: quorum`, then `resume`."""
    _restore_with_late_master(scene, laptop)
    resumed = _run_on_other_laptop(scene, tmp_path, "resume")
    assert resumed.code == 0, resumed
    scene.assert_restored()


def _restore_with_late_master(scene: Scene, laptop: Laptop) -> bool:
    """Restore, and return whether the other masters serve. Only kubeadm's API servers use just their local member."""
    real, late = scene.real, scene.real.hosts.masters[-1].name
    api_pid = _api_server_pid(scene, late)
    real.machines.shell(late, f"mount --bind -o ro {MANIFESTS} {MANIFESTS}")
    ended = laptop.run(*scene.restore_by(scene.with_policies("late", {"late_master": "quorum"})))
    real.machines.shell(late, f"umount {MANIFESTS}")
    others_start = real.layout.name == "kubeadm"
    assert (ended.code, f"{late} is not started yet" in ended.error) == (10, others_start), ended
    if others_start:
        assert "may still serve stale data" in ended.err
        assert f"on every master except {late}" in laptop.run("status", "-i", real.inventory).out
        assert [scene.texts(host.name) for host in real.hosts.masters[:-1]] == [scene.known] * 2
        _assert_only_stale_reads(scene, late, api_pid)
    return others_start


def _api_server_pid(scene: Scene, host: str) -> str:
    return scene.real.machines.shell(host, "pgrep -x kube-apiserver || true")


def _assert_only_stale_reads(scene: Scene, late: str, api_pid: str) -> None:
    real = scene.real
    assert not real.ready(late)
    try:
        cached = real.kubectl("get", f"--raw=/api/v1/namespaces/{NAMESPACE}/configmaps?resourceVersion=0", host=late)
    except LabError as error:
        # Kubernetes 1.34 refuses once its cache has lost the watch. After 80 seconds of failed liveness probes, the
        # kubelet replaces the API server. The old one closes its port well before it exits. The new one cannot read the
        # roles, so it forbids everything.
        is_refused = "storage is (re)initializing" in str(error) or "was refused" in str(error)
        assert is_refused or _api_server_pid(scene, late) != api_pid
    else:
        assert {item["metadata"]["name"] for item in json.loads(cached)["items"]} == scene.later.keys()
    with pytest.raises(LabError):
        real.kubectl("delete", f"--raw=/api/v1/namespaces/{NAMESPACE}/configmaps/known-20", host=late)


def _run_on_other_laptop(scene: Scene, homes: Path, command: str) -> FinishedCommand:
    scene.expire_heartbeat()
    return Laptop(homes / "other", None).run(command, "-i", scene.real.inventory, "--confirm", scene.real.machines.name)
