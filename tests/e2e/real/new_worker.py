"""A worker that joins a kubeadm cluster after the backup, with settings that only its Node object has."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace

import yaml

from harness.lab.hosts import Host
from harness.real.cluster import RealCluster
from tests.e2e.real.reinstall import boot_empty, destroy, trust_host_key

HOST = Host("worker-2", 22)
_TAINT = {"key": "team", "value": "pay", "effect": "NoSchedule"}
_RANGE = "10.88.77.0/24"
"""Not the next free range, which a forgotten Node would get again by chance."""


@contextmanager
def new_worker(real: RealCluster) -> Iterator[RealCluster]:
    """Add the worker to the cluster and to its inventory during the block, and yield the larger cluster."""
    hosts = replace(real.hosts, workers=(*real.hosts.workers, HOST))
    grown = replace(real, machines=replace(real.machines, hosts=hosts))
    inventory = real.inventory.read_text()
    document = yaml.safe_load(inventory)
    document["workers"]["hosts"][HOST.name] = {"address": grown.machines.addresses[HOST.name]}
    boot_empty(grown, HOST)
    try:
        real.inventory.write_text(yaml.safe_dump(document))
        trust_host_key(grown, HOST.name)
        _join(grown)
        yield grown
    finally:
        real.inventory.write_text(inventory)
        destroy(grown, HOST)
        real.kubectl("delete", "node", HOST.name, "--ignore-not-found")


def _join(real: RealCluster) -> None:
    node = {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": HOST.name, "labels": {"team": "pay"}},
        "spec": {"podCIDR": _RANGE, "taints": [_TAINT]},
    }
    real.kubectl("create", "--filename=-", stdin=json.dumps(node).encode())
    join = real.machines.shell(real.hosts.masters[0].name, "kubeadm token create --print-join-command")
    real.machines.exec(HOST.name, [*join.split(), "--ignore-preflight-errors=all"])
    real.wait_healthy()


def assert_node_is_kept(real: RealCluster) -> None:
    node = real.objects("nodes")[f"/{HOST.name}"]
    assert node["metadata"]["labels"].get("team") == "pay"
    assert _TAINT in node["spec"]["taints"]
    assert node["spec"]["podCIDR"] == _RANGE
