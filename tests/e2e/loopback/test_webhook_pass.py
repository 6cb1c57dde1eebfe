"""A new master's steps get past webhooks that a real API server cannot call, and leave them as they were.

There is no kubelet: the test sends its writes under its name. The controllers' writes are sent under theirs.
"""

import asyncio
import json
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from types import SimpleNamespace

import pytest

from harness.ports import free_ports
from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.rebuild.snapshot_objects import decode_objects
from orchestrator.app.rebuild.webhooks import pass_webhooks
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.step_name import StepName
from orchestrator.core.plans.join.webhook_pass import WebhookPass, find_obstacles, read_live_pass, read_node_network
from orchestrator.core.plans.master import Machine, RunHost
from orchestrator.core.plans.rebuild.move import MovePlanner
from orchestrator.core.plans.rebuild.planner import ControlPlaneFiles
from orchestrator.core.plans.rebuild.successors import choose_successors
from orchestrator.core.plans.steps import script_step
from orchestrator.kubernetes.store import ObjectQuery, ObjectStore
from tests.integration.templates.host import SHELLS, FakeHost
from tests.support.builders import RUN, inventory
from tests.support.lost_masters import archive, empty_machines, lost_cluster, node

pytestmark = pytest.mark.full

CHANGE_S = 20
CONFIGURATION = "mutatingwebhookconfigurations/policy"
DAEMON_SETS = "system:serviceaccount:kube-system:daemon-set-controller"
(MACHINE,) = empty_machines({"new-1": "10.1.0.1"})
MASTER = RunHost(MACHINE.host, RUN)
PLUGIN = """
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: plugin, namespace: kube-public}
spec:
  selector: {matchLabels: {app: plugin}}
  template:
    metadata: {labels: {app: plugin}}
    spec: {hostNetwork: true, tolerations: [{operator: Exists}], containers: [{name: plugin, image: plugin}]}
"""


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    with ControlPlane(tmp_path_factory.mktemp("plane"), build_kubernetes(Versions.from_environment())) as plane:
        plane.kubectl("create", "--filename=-", stdin=PLUGIN)
        plane.kubectl("create", "service", "externalname", "policy", "--external-name=localhost")
        yield plane


@pytest.fixture
def host(plane, tmp_path):
    host = FakeHost(tmp_path, SHELLS["dash"]).prepare()
    (host.programs / "kubectl").symlink_to(plane.programs["kubectl"])
    return host


@pytest.fixture
def passing(plane, tmp_path):
    """Install three dead webhooks, and plan from a snapshot. The second matches nothing that a master needs."""
    common = {
        "clientConfig": {"url": f"https://127.0.0.1:{free_ports(1)[0]}/secret"},
        "rules": [{"apiGroups": ["*"], "apiVersions": ["*"], "operations": ["*"], "resources": ["*/*"]}],
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    pods = [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]
    own_condition = [{"name": "own", "expression": "request.operation != 'CONNECT'"}]
    webhooks = [
        common | {"name": "z.example.com", "timeoutSeconds": 7, "matchConditions": own_condition},
        common | {"name": "mesh.example.com", "rules": pods, "namespaceSelector": {"matchLabels": {"mesh": "on"}}},
        common | {"name": "a.example.com"},
    ]
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration"}
    plane.kubectl("create", "-f-", stdin=json.dumps(kind | {"metadata": {"name": "policy"}, "webhooks": webhooks}))
    wait_until(lambda: not may_create(plane, "admin", "configmap"))
    store = ObjectStore(open_snapshot(plane.snapshot(tmp_path / "snapshot.db")).keys)
    objects = list(decode_objects(store.find(*map(ObjectQuery, ("mutatingwebhookconfigurations", "daemonsets")))))
    network = read_node_network(objects)
    yield WebhookPass(tuple(find_obstacles(objects, network)), network, has_conditions=True)
    plane.kubectl("delete", CONFIGURATION, "--ignore-not-found")


def wait_until(is_true):
    deadline = time.monotonic() + CHANGE_S
    while not is_true():
        assert time.monotonic() < deadline
        time.sleep(0.1)


def may_create(plane, user, kind, namespace="kube-public", **spec):
    words = ["create", "configmap", "trial"]
    if kind == "pod":
        words = ["run", "trial", "--image=none", f"--overrides={json.dumps({'spec': spec})}"]
    try:
        plane.kubectl(*words, f"--as={user}", f"--namespace={namespace}", "--dry-run=server")
    except subprocess.CalledProcessError as error:
        assert "failed calling webhook" in error.stderr
        return False
    return True


def webhooks(plane):
    return json.loads(plane.kubectl("get", CONFIGURATION, "--output=json"))["webhooks"]


def login(plane):
    return {"kubeconfig": str(plane.kubeconfig), "server": f"https://127.0.0.1:{plane.port}"}


def act(host, step, **values):
    return host.act(step.act.file, **(step.act.values | values))


def move_step(passing, name):
    lost = lost_cluster(archive())
    steps = MovePlanner(lost, choose_successors(lost, [MACHINE], inventory())).steps([MASTER])
    return passing.around(next(step for step in steps if step.name == name))


def test_only_the_new_masters_writes_pass_and_only_while_its_step_runs(plane, host, passing):
    before = webhooks(plane)
    assert passing.names == "z.example.com, a.example.com"
    step = move_step(passing, "api.register")
    assert "secret" not in step.model_dump_json()
    with ThreadPoolExecutor() as pool:
        running = pool.submit(act, host, step, **login(plane), seconds=CHANGE_S)
        wait_until(lambda: may_create(plane, DAEMON_SETS, "pod", hostNetwork=True))
        assert not may_create(plane, DAEMON_SETS, "pod")
        assert not may_create(plane, DAEMON_SETS, "pod", namespace="default", hostNetwork=True)
        assert not may_create(plane, "kubernetes-admin", "configmap")
        assert may_create(plane, "system:serviceaccount:kube-public:default", "configmap")

        plane.kubectl("patch", CONFIGURATION, "--type=merge", "--patch", json.dumps({"webhooks": before}))
        wait_until(lambda: may_create(plane, "system:node:new-1", "pod"))  # a controller has reverted it in vain
        registration = node(1) | {"metadata": {"name": "new-1"}}
        plane.kubectl("create", "--as=system:node:new-1", "-f-", stdin=json.dumps(registration))
        assert running.result().returncode == 0, running.result()
    assert webhooks(plane) == before

    with ThreadPoolExecutor() as pool:
        step = passing.wait_step(MASTER, login(plane), "new-1")
        running = pool.submit(act, host, step, settle_s=2, seconds=3 * CHANGE_S)
        wait_until(lambda: may_create(plane, DAEMON_SETS, "pod", hostNetwork=True))
        owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "plugin", "uid": "0"}
        pod = {"metadata": {"ownerReferences": [owner]}, "spec": {"hostNetwork": True, "nodeName": "new-1"}}
        creator = (f"--as={DAEMON_SETS}", "--namespace=kube-public")
        plane.kubectl("run", "plugin", "--image=none", *creator, f"--overrides={json.dumps(pod)}")
        kubelet = ("--as=system:node:new-1", "--namespace=kube-public")
        time.sleep(4)  # longer than the step would wait for pods that are ready
        assert not running.done()
        ready = json.dumps({"status": {"conditions": [{"type": "Ready", "status": "True"}]}})
        for name in ("node/new-1", "pod/plugin"):
            plane.kubectl("patch", name, *kubelet, "--subresource=status", "--patch", ready)
        assert "cannot reach every webhook" in running.result(CHANGE_S).stdout
    assert webhooks(plane) == before


@pytest.mark.parametrize("has_conditions", [True, False])
def test_a_step_that_fails_leaves_the_webhooks_as_they_were(plane, host, passing, has_conditions):
    before = webhooks(plane)
    passing = WebhookPass(passing.obstacles, passing.network, has_conditions)
    result = act(host, move_step(passing, "api.register"), **login(plane), seconds=0, node="absent")
    assert result.returncode == 1
    assert "not found" in result.stdout
    assert webhooks(plane) == before
    result = act(host, move_step(passing, "api.forget"), **login(plane), seconds=CHANGE_S)
    assert result.returncode == 0, result
    assert webhooks(plane) == before


def test_the_wait_ends_when_the_webhook_answers(plane, host, passing):
    step = passing.wait_step(MASTER, login(plane), "absent")
    result = act(host, step, urls=(login(plane)["server"],))
    assert (result.returncode, result.stdout.strip()) == (0, "")
    urls = (login(plane)["server"], passing.obstacles[0].url)
    assert host.facts("observe/webhooks.sh", urls=urls)["answering"].split() == [urls[0]]


def test_another_master_tidies_up_after_one_that_has_died(plane, host, passing):
    before = webhooks(plane)
    opening = json.loads(f"{{{move_step(passing, 'api.register').act.values['opening']}}}")
    plane.kubectl("patch", CONFIGURATION, "--patch", json.dumps({"webhooks": [{"name": "a.example.com", **opening}]}))
    sweep = passing.sweep_step(MASTER, login(plane), ["other", "new-1"])
    assert act(host, sweep).returncode == 0
    assert webhooks(plane) == before
    plane.kubectl("delete", CONFIGURATION)
    assert act(host, sweep).returncode == 0


def test_a_join_exempts_only_the_new_kubelet(plane, host, passing):
    (port,) = free_ports(1)
    service = {
        "name": "a.example.com",
        "clientConfig": {"url": None, "service": {"namespace": "default", "name": "policy", "port": port}},
    }
    plane.kubectl("patch", CONFIGURATION, "--patch", json.dumps({"webhooks": [service]}))
    before = webhooks(plane)
    live = read_live_pass(host.facts("observe/live_webhooks.sh", **login(plane)), "new-2")
    assert live.network == passing.network
    assert [obstacle.url for obstacle in live.obstacles] == [passing.obstacles[0].url, f"https://localhost:{port}"]

    host.program("systemctl", "true")
    host.program("kubeadm", f"until [ -e {host.root}/joined ]; do sleep 0.1; done")  # a stand-in
    join = script_step(StepName.COMMIT_KUBEADM, MASTER, "join", {"kubelet": "kubelet"})
    with ThreadPoolExecutor() as pool:
        running = pool.submit(act, host, live.around(join, **login(plane)))
        try:
            wait_until(lambda: len(webhooks(plane)[2].get("matchConditions", ())) == 1)
            wait_until(lambda: may_create(plane, "system:node:new-2", "configmap"))
            assert not may_create(plane, "system:node:worker", "configmap")
        finally:
            (host.root / "joined").touch()
        assert running.result().returncode == 0, running.result()
    assert webhooks(plane) == before


@dataclass
class LocalCluster:
    host: FakeHost

    async def query(self, _, script):
        return Output(0, self.host.look_bytes(script.file, **script.values))


def test_the_plan_names_them_and_has_the_steps(plane, host, passing, tmp_path):
    answering = {"name": "a.example.com", "clientConfig": {"url": login(plane)["server"]}}
    plane.kubectl("patch", CONFIGURATION, "--patch", json.dumps({"webhooks": [answering]}))
    parsed = open_snapshot(plane.snapshot(tmp_path / "later.db"))
    scan = SimpleNamespace(parsed=parsed)
    outfit = ControlPlaneFiles({"master-1": archive()["old-1"]})
    outfit = asyncio.run(pass_webhooks(LocalCluster(host), scan, outfit, ["master-1"]))
    (finding,) = outfit.findings
    assert finding.what.endswith(": z.example.com")
    facts = replace(MACHINE.facts, api=replace(MACHINE.facts.api, port=6443, is_installed=True))
    steps = outfit.steps([Machine(inventory().masters[0], RUN, facts)])
    assert [step.name for step in steps] == ["api.webhooks", "release.webhooks"]
