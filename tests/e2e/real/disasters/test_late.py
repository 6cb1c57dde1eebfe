"""A master that cannot be stopped: its old etcd, API server and controllers live on while the others are restored."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.e2e.lab.commands import LabError
from tests.e2e.lab.laptop import Ended, Laptop
from tests.e2e.real.scene import NAMESPACE, Scene

MANIFESTS = "/etc/kubernetes/manifests"


def test_late_master_is_restored_afterwards(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    """One master cannot be stopped: `restore` with `late_master: quorum`, then `resume`."""
    _restore_without_the_last(scene, laptop)
    resumed = _elsewhere(scene, tmp_path, "resume")
    assert resumed.code == 0, resumed
    scene.ends_restored()


def test_late_master_is_taken_back(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    """One master cannot be stopped: `restore` with `late_master: quorum`, then `rollback` or `abort`."""
    has_gone_on = _restore_without_the_last(scene, laptop)
    undone = _elsewhere(scene, tmp_path, "rollback" if has_gone_on else "abort")
    assert undone.code == 0, undone
    scene.ends_as_before()


def _restore_without_the_last(scene: Scene, laptop: Laptop) -> bool:
    """Returns whether the others serve. Only kubeadm's API servers use no member but their own."""
    real, late = scene.real, scene.real.hosts.masters[-1].name
    real.machines.shell(late, f"mount --bind -o ro {MANIFESTS} {MANIFESTS}")
    ended = laptop.run(*scene.restore_by(scene.with_policies("late", {"late_master": "quorum"})))
    real.machines.shell(late, f"umount {MANIFESTS}")
    goes_on = real.layout.name == "kubeadm"
    assert (ended.code, f"{late} is not started yet" in ended.error) == (10, goes_on), ended
    if goes_on:
        assert "may still show the old data" in ended.err
        assert f"on every master but {late}" in laptop.run("status", "-i", real.inventory).out
        assert [scene.texts(host.name) for host in real.hosts.masters[:-1]] == [scene.known] * 2
        _shows_old_data_at_most(scene, late)
    return goes_on


def _shows_old_data_at_most(scene: Scene, late: str) -> None:
    real = scene.real
    assert not real.ready(late)
    try:
        cached = real.kubectl("get", f"--raw=/api/v1/namespaces/{NAMESPACE}/configmaps?resourceVersion=0", host=late)
    except LabError as error:  # Kubernetes 1.34 refuses once its cache has lost the watch
        assert "storage is (re)initializing" in str(error)
    else:
        assert {it["metadata"]["name"] for it in json.loads(cached)["items"]} == scene.later.keys()
    with pytest.raises(LabError):
        real.kubectl("delete", f"--raw=/api/v1/namespaces/{NAMESPACE}/configmaps/known-20", host=late)


def _elsewhere(scene: Scene, homes: Path, command: str) -> Ended:
    scene.fall_silent()
    return Laptop(homes / "other", None).run(command, "-i", scene.real.inventory, "--confirm", scene.real.machines.name)
