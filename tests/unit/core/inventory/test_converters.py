"""Host files of other tools: detecting their kind and reading their hosts."""

import json
from pathlib import Path
from typing import Any

import pytest

from orchestrator.adapters.config.drafts import load_draft
from orchestrator.adapters.config.inventory_file import load_inventory
from orchestrator.adapters.config.yaml import read_yaml
from orchestrator.app.init.command import draft_from_file
from orchestrator.core.inventory.converters import draft_from_nodes
from orchestrator.core.inventory.draft import DraftHost
from orchestrator.core.inventory.file_kinds import HostFileKind, detect_file_kind
from orchestrator.core.inventory.values import Login
from orchestrator.errors import UsageError

CONTROL_PLANE = {
    "cluster_name": "prod",
    "hostnames": ["cp-0", "cp-1"],
    "private_address": ["10.0.0.1", "10.0.0.2"],
    "public_address": [],
    "ssh_port": 2222,
    "ssh_private_key_file": "",
    "ssh_user": "ubuntu",
}
FILES = {
    HostFileKind.ANSIBLE: "[etcd]\nnode1\n",
    HostFileKind.KUBECONFIG: "apiVersion: v1\nkind: Config\nclusters: []\n",
    HostFileKind.TERRAFORM: json.dumps(
        {"kubeone_hosts": {"type": "object", "value": {"control_plane": CONTROL_PLANE}}}
    ),
    HostFileKind.KUBLR: "kind: Cluster\nspec: {master: {minNodes: 1}}\n",
    HostFileKind.RKE: "nodes: [{address: 10.0.0.1, role: [etcd]}]\n",
    HostFileKind.K0SCTL: "apiVersion: k0sctl.k0sproject.io/v1beta1\nkind: Cluster\n",
}


@pytest.mark.parametrize("kind", HostFileKind)
def test_file_kind_is_detected(kind: HostFileKind, tmp_path: Path) -> None:
    assert detect_file_kind(FILES[kind], read_yaml(FILES[kind]).data) is kind
    file = tmp_path / "file"
    file.write_text(FILES[kind])
    if kind is HostFileKind.ANSIBLE:
        inventory = load_inventory(file)
        assert ([host.name for host in inventory.masters], inventory.policies.volumes) == (["node1"], "none")
    else:
        with pytest.raises(UsageError, match=f"file is {kind}"):
            load_inventory(file)


def test_ansible_inventory_is_used_directly_only_if_every_address_is_known(tmp_path: Path) -> None:
    file, notes = tmp_path / "hosts.ini", list[str]()
    file.write_text("[etcd]\nmaster1\n[bastion]\njump\n[web]\nshop\n")
    inventory = load_inventory(file, notes.append)
    # The cluster's name is part of its backups' names, so `-i` keeps the one that `init` would replace.
    assert (inventory.cluster, inventory.masters[0].jump) == ("master", inventory.bastions[0].name)
    assert len(notes) == 1 and "shop (in the group web)" in notes[0]
    file.write_text("[etcd]\nm1 ansible_host={{ip}}\n")
    with pytest.raises(UsageError, match="does not give the address of m1"):
        load_inventory(file)


async def test_kubeone_bastion_and_static_workers_are_converted(tmp_path: Path) -> None:
    key = "ssh-ed25519 AAAA"
    bastion = {"bastion": "192.0.2.9", "bastion_port": 2200, "bastion_host_key": key, "ssh_private_key_file": "id"}
    outputs = {
        "kubeone_hosts": {"control_plane": {**CONTROL_PLANE, **bastion, "hostnames": ["cp-0"]}},
        "kubeone_static_workers": {"a": {"private_address": ["10.0.0.9"], "hostnames": ["w"], "ssh_user": "core"}},
        "kubeone_workers": {"pool": {}},
    }
    file = tmp_path / "tf.json"
    file.write_text(json.dumps({name: {"type": "object", "value": value} for name, value in outputs.items()}), "utf-16")
    draft, _ = await draft_from_file(file, "")
    assert [
        (host.name, host.user, host.port, host.jump, host.key, host.host_key) for host in load_draft(draft, "").hosts
    ] == [
        ("cp-0", "ubuntu", 2222, "bastion", str(tmp_path / "id"), ()),
        ("10.0.0.2", "ubuntu", 2222, "bastion", str(tmp_path / "id"), ()),
        ("w", "core", None, None, None, ()),
        ("bastion", "ubuntu", 2200, None, str(tmp_path / "id"), (key,)),
    ]
    assert draft.left_out[0].startswith("the workers pool:")


async def test_kubeone_terraform_output_is_converted(tmp_path: Path) -> None:
    file = tmp_path / "tf.json"
    file.write_text(FILES[HostFileKind.TERRAFORM])
    draft, _ = await draft_from_file(file, "")
    assert (draft.cluster, draft.login) == ("prod", Login("ubuntu", "", 2222))
    assert draft.masters == (DraftHost("cp-0", "10.0.0.1"), DraftHost("cp-1", "10.0.0.2"))


def node(name: str, address: str, **labels: str) -> dict[str, Any]:
    addresses = [{"type": "Hostname", "address": name}, {"type": "InternalIP", "address": address}]
    return {"metadata": {"name": name, "labels": labels}, "status": {"addresses": addresses}}


def test_nodes_are_grouped_by_role() -> None:
    master = node("m-1", "10.0.0.1", **{"node-role.kubernetes.io/control-plane": ""})
    draft = draft_from_nodes([node("w-1", "10.0.0.9"), master], "", "kubeadm")
    assert (draft.masters, draft.workers) == ((DraftHost("m-1", "10.0.0.1"),), (DraftHost("w-1", "10.0.0.9"),))


@pytest.mark.parametrize("kind", [HostFileKind.RKE, HostFileKind.K0SCTL])
async def test_unsupported_cluster_kinds_are_refused(kind: HostFileKind, tmp_path: Path) -> None:
    file = tmp_path / "cluster.yml"
    file.write_text(FILES[kind])
    with pytest.raises(UsageError, match="this program cannot restore that yet"):
        await draft_from_file(file, "")
