"""`init --from KUBECONFIG` gets the hosts from a real cluster's API server."""

import os
from pathlib import Path

from harness.laptop import Laptop
from harness.real.cluster import RealCluster
from orchestrator.adapters.config.inventory_file import load_inventory


def test_init_discovers_hosts_from_kubeconfig(real: RealCluster, tmp_path: Path) -> None:
    with_kubectl = {"PATH": f"{real.folder}/bin:{os.environ['PATH']}"}
    laptop, file = Laptop(tmp_path, None, with_kubectl), tmp_path / "cluster.yml"
    ended = laptop.run("init", "--from", real.folder / "admin.conf", "-o", file)
    nodes = {node["metadata"]["name"]: node["metadata"]["labels"] for node in real.objects("nodes").values()}
    masters = {name for name, labels in nodes.items() if "node-role.kubernetes.io/control-plane" in labels}
    if not masters:  # only kubeadm sets that label
        assert (ended.code, "no Node has a control plane label" in ended.err) == (64, True), ended
        return
    generated = load_inventory(file)
    assert {host.name for host in generated.masters} == masters
    assert {host.name: host.address for host in generated.hosts} == {
        name: real.machines.addresses[name] for name in nodes
    }
