"""`init --from` runs ansible-inventory if it is installed."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from orchestrator.app.described import read_described
from orchestrator.core.inventory.described import Kind
from orchestrator.core.inventory.draft import DraftHost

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
    Kind.ANSIBLE: "[etcd]\nnode1\n",
    Kind.KUBECONFIG: "apiVersion: v1\nkind: Config\nclusters: []\n",
    Kind.TERRAFORM: json.dumps({"kubeone_hosts": {"type": "object", "value": {"control_plane": CONTROL_PLANE}}}),
    Kind.RKE: "nodes: [{address: 10.0.0.1, role: [etcd]}]\n",
    Kind.K0SCTL: "apiVersion: k0sctl.k0sproject.io/v1beta1\nkind: Cluster\n",
}


LISTED = {"_meta": {"hostvars": {"node1": {"ansible_host": "10.0.0.1"}}}, "etcd": {"hosts": ["node1"]}}
"""As ansible-inventory prints it, for an address in `host_vars`."""


@pytest.mark.parametrize(
    ("script", "address", "unread"), [(f"echo '{json.dumps(LISTED)}'", "10.0.0.1", 0), ("exit 1", "node1", 1)]
)
async def test_ansible_itself_is_asked_if_it_is_installed(
    script: str, address: str, unread: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "ansible-inventory").write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / "ansible-inventory").chmod(0o755)
    (tmp_path / "hosts.ini").write_text(FILES[Kind.ANSIBLE])
    monkeypatch.setenv("PATH", str(tmp_path))
    draft, unknown = await read_described(tmp_path / "hosts.ini", "prod")
    assert (draft.masters, len(unknown)) == ((DraftHost("node1", address),), unread)
