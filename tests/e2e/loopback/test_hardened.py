"""The barriers' probes against a real API server that rejects anonymous requests and encrypts everything."""

import json
from base64 import b64encode
from pathlib import Path

import pytest

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.core.model.fact_blocks import parse_facts
from orchestrator.core.verification.api_queries import read_api_responses, single_object
from tests.integration.templates.host import RUN, SHELLS, FakeHost, client_values

pytestmark = pytest.mark.full

ENCRYPTION = {
    "apiVersion": "apiserver.config.k8s.io/v1",
    "kind": "EncryptionConfiguration",
    "resources": [
        {
            "resources": ["*.*"],
            "providers": [{"aescbc": {"keys": [{"name": "a", "secret": b64encode(bytes(32)).decode()}]}}],
        }
    ],
}
NODE = """{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "w1"}}
{"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "w1", "namespace": "kube-node-lease"}}"""


def test_probes_read_readiness_and_nodes_from_hardened_api_server(tmp_path: Path) -> None:
    host, keys = FakeHost(tmp_path / "host", SHELLS["dash"]).prepare(), tmp_path / "encryption.json"
    keys.write_text(json.dumps(ENCRYPTION))
    options = ("--anonymous-auth=false", f"--encryption-provider-config={keys}")
    with ControlPlane(tmp_path, build_kubernetes(Versions()), *options) as plane:
        plane.kubectl("apply", "--filename=-", stdin=NODE)
        login = {"port": plane.port, "kubeconfig": plane.kubeconfig}
        api = {**login, "private": host.folder, "addresses": ("127.0.0.1",)}
        etcd = client_values(f"http://127.0.0.1:{plane.etcd_port}", (keys, keys, keys))  # without TLS, any file works
        assert host.look("api/is_ready.sh", starts="", **api).returncode == 0
        facts = parse_facts(host.look("workers/is_node_ready.sh", node="w1", prefix="/registry", **api, **etcd).stdout)
        # Simulate leases that are stored in a second etcd: this etcd responds, but does not have the key.
        elsewhere = host.facts("workers/is_node_ready.sh", node="w1", prefix="/other", **api, **etcd)
        served = host.look(
            "observe/api.sh", state=host.state, run=RUN, addresses="127.0.0.1", seconds=1, resources=(), **login
        )
    for answers in (facts, elsewhere):
        assert [single_object(answers[name])["metadata"]["name"] for name in ("served_node", "served_lease")] == [
            "w1"
        ] * 2
    assert list(read_api_responses("m1", served.stdout).nodes) == ["w1"]
    assert not list(host.folder.iterdir())
