"""A real API server releases a parked pod, for the run's script and for the command that the result prints."""

import json
import os
import socket
import subprocess
import time
from contextlib import contextmanager
from functools import partial

import pytest

from harness.ports import free_ports
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.parking import ParkedPod
from orchestrator.core.report.plan.parking import release_command
from orchestrator.core.runs.parked_pods import PARKED_SCRIPT, refusals, release_item
from orchestrator.kubernetes.parked_pods import SCHEDULER
from tests.integration.templates.host import SHELLS, FakeHost

pytestmark = pytest.mark.full

CHANGE_S = 10


@pytest.fixture(scope="module")
def programs():
    return build_kubernetes(Versions())


@pytest.fixture(scope="module")
def plane(tmp_path_factory, programs):
    with ControlPlane(tmp_path_factory.mktemp("plane"), programs) as plane:
        plane.create_shop()
        yield plane


@pytest.fixture
def host(tmp_path):
    return FakeHost(tmp_path / "host", SHELLS["dash"]).prepare()


@pytest.fixture
def ask(host, plane):
    return partial(run_script, host, plane)


def run_script(host, plane, *pods, **values):
    access = {"port": plane.port, "addresses": "127.0.0.1", "private": host.folder, "kubeconfig": plane.kubeconfig}
    items = tuple(map(release_item, pods))
    output = host.look_bytes(PARKED_SCRIPT, **access | values, scheduler=SCHEDULER, pods=items)
    *lines, last = output.decode().splitlines()
    assert last == "end"
    return lines


def park(plane, name, node):
    spec = {"schedulerName": SCHEDULER, "containers": [{"name": "app", "image": "app"}]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "shop"}, "spec": spec}
    uid = plane.kubectl("create", "-f-", "-o", "jsonpath={.metadata.uid}", stdin=json.dumps(pod))
    return ParkedPod(name=f"shop/{name}", uid=uid, node=node)


def node_of(plane, name):
    return plane.kubectl("get", "pod", name, "-n", "shop", "--ignore-not-found", "-o", "jsonpath=on {.spec.nodeName}")


def eventually(is_true):
    deadline = time.monotonic() + CHANGE_S
    while not is_true():
        assert time.monotonic() < deadline


def test_the_script_binds_or_deletes_only_the_pod_with_that_uid(plane, ask):
    bound = park(plane, "bound", "worker-1")
    deleted = park(plane, "deleted", "")
    other = park(plane, "other", "worker-1")
    namesakes = [other.model_copy(update={"uid": bound.uid, "node": node}) for node in ("worker-1", "")]
    eventually(lambda: {bound.uid, deleted.uid, other.uid} <= set(ask()))

    assert [line.split()[1] for line in ask(*namesakes)] == ["409", "409"]
    lines = ask(bound, deleted, kubeconfig="/missing", scheduler_kubeconfig=plane.kubeconfig)

    assert refusals([bound, deleted], lines) == {}
    assert [node_of(plane, name) for name in ("bound", "deleted", "other")] == ["on worker-1", "", "on "]
    eventually(lambda: set(ask()) & {bound.uid, deleted.uid, other.uid} == {other.uid})


@pytest.mark.parametrize(("name", "node", "expected"), [("moves", "worker-1", "on worker-1"), ("goes", "", "")])
def test_the_printed_command_releases_the_pod(plane, programs, name, node, expected):
    path = f"{programs['kubectl'].parent}:{os.environ['PATH']}"
    environment = {"PATH": path, "KUBECONFIG": str(plane.kubeconfig)}

    subprocess.run(
        ["sh", "-c", release_command(park(plane, name, node), IN_RUNBOOK)], env=environment, check=True, timeout=30
    )

    assert node_of(plane, name) == expected


def webhook(name, port, **fields):
    return {
        "name": f"{name}.example.com",
        "clientConfig": {"url": f"https://127.0.0.1:{port}"},
        "rules": [{"apiGroups": [""], "apiVersions": ["*"], "operations": ["CREATE"], "resources": ["pods/binding"]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
        **fields,
    }


@contextmanager
def registered(plane, *webhooks):
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration"}
    plane.kubectl("create", "-f-", stdin=json.dumps({**kind, "metadata": {"name": "gone"}, "webhooks": webhooks}))
    try:
        yield
    finally:
        plane.kubectl("delete", "mutatingwebhookconfiguration", "gone")


def test_a_webhook_that_refuses_the_binding_is_named(plane, ask):
    missing = ParkedPod(name="shop/missing", uid="none", node="worker-1")
    with registered(plane, webhook("gone", free_ports(1)[0])):
        eventually(lambda: "gone.example.com" in refusals([missing], ask(missing))["none"])


@pytest.mark.parametrize(("count", "refusal"), [(3, None), (4, "check the admission webhooks")])
def test_the_script_outwaits_hanging_webhooks(plane, ask, count, refusal):
    """Mutating webhooks run in turn, for 10 s each. The API server allows the whole request 34 s."""
    pod = park(plane, f"slow-{count}", "worker-1")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        port = listener.getsockname()[1]
        webhooks = [webhook(f"hangs-{number}", port, failurePolicy="Ignore") for number in range(count)]
        with registered(plane, *webhooks):
            time.sleep(2)  # the API server does not report when it has loaded them
            began_s = time.monotonic()
            reasons = refusals([pod], ask(pod))

    assert time.monotonic() - began_s >= 30
    if refusal:
        assert refusal in reasons[pod.uid]
    else:
        assert reasons == {}


def test_a_server_that_refuses_anonymous_requests_is_not_taken_for_ready(host, programs, tmp_path):
    with ControlPlane(tmp_path, programs, "--anonymous-auth=false", "--shutdown-delay-duration=5m") as plane:
        assert run_script(host, plane) == []

        plane.begin_api_shutdown()

        eventually(lambda: run_script(host, plane) == ["unready"])
