"""`init --from` a kubeconfig: the API server of a real cluster names its hosts."""

from __future__ import annotations

import os
from pathlib import Path

from orchestrator.adapters.inventory_file import load_inventory
from tests.e2e.lab.laptop import Laptop
from tests.e2e.real.cluster import Real


def test_a_kubeconfig_names_the_hosts(real: Real, tmp_path: Path) -> None:
    with_kubectl = {"PATH": f"{real.folder}/bin:{os.environ['PATH']}"}
    laptop, file = Laptop(tmp_path, None, with_kubectl), tmp_path / "cluster.yml"
    ended = laptop.run("init", "--from", real.folder / "admin.conf", "-o", file)
    nodes = {it["metadata"]["name"]: it["metadata"]["labels"] for it in real.objects("nodes").values()}
    masters = {name for name, labels in nodes.items() if "node-role.kubernetes.io/control-plane" in labels}
    if not masters:  # only kubeadm gives that label
        assert (ended.code, "no Node has the label of a control plane" in ended.err) == (64, True), ended
        return
    found = load_inventory(file)
    assert {host.name for host in found.masters} == masters
    assert {host.name: host.address for host in found.hosts} == {name: real.machines.addresses[name] for name in nodes}
