"""The machines are replaced by others, and a new cluster is there: docs/new-machines.md, step by step."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

from tests.e2e.lab.hosts import Host
from tests.e2e.lab.laptop import Laptop
from tests.e2e.real.hosts import Hosts
from tests.e2e.real.scene import Scene

MASTERS = tuple(Host(f"new-{number}", 30 + number) for number in range(1, 6))
HOSTS = Hosts(masters=MASTERS, servers=MASTERS, workers=(Host("new-worker", 41),))
SUBNET = "172.30.89"
EXPECTED = ("--override", "other-cluster")
"""Beside `quorum-healthy`: the new cluster is another one."""


def test_five_masters_with_other_names_take_a_snapshot_of_three(scene: Scene, laptop: Laptop, tmp_path: Path) -> None:
    """All machines are replaced, by more and with other names: `restore` onto a new cluster."""
    machines = replace(scene.real.machines, name=f"{scene.real.machines.name}-new", subnet=SUBNET, hosts=HOSTS)
    old_nodes = [host.name for host in scene.real.hosts.nodes]
    scene.real.down()
    new = replace(scene, real=replace(scene.real, machines=machines))
    try:
        new.real.up()
        new.dies_at("commit", Laptop(tmp_path / "dies", None), *new.restore, *EXPECTED)
        ended = laptop.run("resume", "-i", new.real.inventory, "--confirm", machines.name)
        # The Nodes of the old machines are in the snapshot, and silent.
        assert (ended.code, "etcd is proven, the API is not" in ended.error) == (20, True), ended
        new.real.kubectl("delete", "node", *old_nodes)
        new.ends_restored("kube-root-ca.crt")  # the new machines have a new authority
        assert len(new.real.etcdctl("member", "list")["members"]) == len(MASTERS)
    finally:
        new.real.down()
