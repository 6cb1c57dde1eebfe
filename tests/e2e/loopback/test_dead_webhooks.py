"""The check after a restore finds a dead webhook on a real API server, however few writes it matches."""

import asyncio
import json
import shlex
import time
from dataclasses import dataclass

import pytest

from harness.ports import free_ports
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.app.runs.restored_api import RestoredApi
from orchestrator.app.runs.webhooks import check_webhooks
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.outcome import Output
from orchestrator.core.report.runs.health import health_lines
from tests.integration.templates.host import SHELLS, FakeHost
from tests.support import builders

pytestmark = pytest.mark.full

CHANGE_S = 10
STRICT = {"pod-security.kubernetes.io/enforce": "restricted"}
SELECTED = {"matchExpressions": [{"key": "inject", "operator": "Exists"}]}
NO_SERVICE = {"service": {"namespace": "shop", "name": "gone"}}


@dataclass
class LocalCluster:
    """Runs a master's scripts against the API server on loopback."""

    host: FakeHost
    plane: ControlPlane

    async def query(self, _, script):
        values = {**script.values, "port": self.plane.port, "kubeconfig": self.plane.kubeconfig}
        if script.file == "observe/list.sh":
            values |= {"addresses": ("127.0.0.1",), "private": self.host.folder}
        else:
            values |= {"addresses": "127.0.0.1", "memory": self.host.folder}
        return Output(0, self.host.look_bytes(script.file, **values))


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("plane"), build_kubernetes(Versions())) as plane:
        plane.create_shop()
        plane.kubectl("label", "namespace", "shop", *map("=".join, STRICT.items()))
        yield plane


@pytest.mark.parametrize(
    ("operation", "group", "resource", "settings", "reason"),
    [
        ("CREATE", "", "pods", {"namespaceSelector": {"matchLabels": STRICT}}, "connection refused"),
        ("CREATE", "", "secrets", {"objectSelector": SELECTED}, "connection refused"),
        ("CREATE", "", "namespaces", {}, "connection refused"),
        ("CREATE", "apps", "statefulsets", {}, "connection refused"),
        ("UPDATE", "apps", "*", {}, "connection refused"),
        ("*", "example.com", "widgets", {}, "connection refused"),
        ("*", "*", "*/*", {"clientConfig": NO_SERVICE}, 'service "gone" not found'),
        ("DELETE", "", "pods", {"clientConfig": NO_SERVICE}, "its Service shop/gone does not exist"),
    ],
)
def test_names_the_webhook_and_a_way_past_it(plane, tmp_path, operation, group, resource, settings, reason):
    webhook = {
        "name": "gone.example.com",
        "clientConfig": {"url": f"https://127.0.0.1:{free_ports(1)[0]}"},
        "rules": [{"apiGroups": [group], "apiVersions": ["*"], "operations": [operation], "resources": [resource]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "gone"},
        "webhooks": [webhook | settings],
    }
    plane.kubectl("delete", "validatingwebhookconfigurations", "--all")
    plane.kubectl("create", "-f-", stdin=json.dumps(configuration))
    cluster = LocalCluster(FakeHost(tmp_path / "host", SHELLS["dash"]).prepare(), plane)
    api = RestoredApi(cluster, builders.plan(), ["master-1"])

    failing = ()
    deadline = time.monotonic() + CHANGE_S
    while not failing and time.monotonic() < deadline:
        failing, _ = asyncio.run(check_webhooks(api))
    assert reason in failing[0].reason

    _, command = health_lines(ApplicationHealth(failing_webhooks=failing), IN_RUNBOOK)[-1]
    plane.kubectl(*shlex.split(command)[1:])
    assert asyncio.run(check_webhooks(api)) == ((), ())
    assert "orchestrator-check" not in plane.kubectl("get", "configmaps,pods,secrets", "--all-namespaces")
