"""A kubeconfig that does not work is reported with kubectl's reason."""

import json
from pathlib import Path

import pytest

from harness.ports import free_ports
from harness.real.loopback import ControlPlane
from tests.e2e.loopback.recover.cluster import orchestrator

PLUGIN = {"apiVersion": "client.authentication.k8s.io/v1", "interactiveMode": "Never"}
USERS = {
    "session expired": {"exec": PLUGIN | {"command": "sh", "args": ["-c", "echo session expired >&2; exit 1"]}},
    "absent-plugin not found": {"exec": PLUGIN | {"command": "absent-plugin"}},
}


@pytest.mark.parametrize("reason", ["connection refused", "unknown authority", *USERS])
def test_reason_is_shown(plane: ControlPlane, tmp_path: Path, reason: str) -> None:
    server = f"https://127.0.0.1:{free_ports(1)[0] if reason == 'connection refused' else plane.port}"
    config = {
        "current-context": "c",
        "clusters": [{"name": "c", "cluster": {"server": server}}],
        "users": [{"name": "u", "user": USERS.get(reason, {"token": "dummy"})}],
        "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
    }
    path = tmp_path / "kubeconfig"
    path.write_text(json.dumps({"apiVersion": "v1", "kind": "Config", **config}))
    words: tuple[str | Path, ...] = ("init", "--from", path)
    if reason in USERS:
        words = ("recover", "--kubeconfig", path, "--snapshot", plane.folder / "snapshot.db", "-n", "shop")
        words += (f"--encryption-config={plane.folder}/encryption.yml",)
    ended = orchestrator(plane, *words)
    assert (ended.code, reason in ended.error, server in ended.error) == (4, True, True), ended
