"""A restore and its rollback interrupt only what they revert."""

import json

import yaml

from harness.commands import each
from harness.real.addons.clients import Clients
from harness.real.addons.images import ADDONS_IMAGE
from harness.real.addons.install import WORKERS
from harness.real.addons.objects import get, kubectl
from harness.real.addons.web import Web
from harness.real.applications.logs import now_s
from tests.e2e.real.addons.user import User

LIMITS = {"limits": [{"type": "Container", "default": {"memory": "200Mi"}}]}
"""A LimitRange changes new pods on admission. It is a stand-in for a bad webhook."""


def test_moved_pods_stay_and_bad_changes_are_undone(real, laptop):
    def uids(web):
        return {pod["metadata"]["uid"] for pod in get(real, "pods", f"--selector=app={web.name}")["items"]}

    def reschedule(web):
        kubectl(real, "delete", "pods", f"--selector=app={web.name}")
        web.wait_healthy()

    user, clients = User(real, laptop), Clients(real)
    moved, *bad = (Web(real, name, 2, 1) for name in ("moved", "rolled-out", "configured", "admitted"))
    rolled_out, configured, admitted = bad
    each((moved, *bad), Web.create)
    kubectl(real, "create", "configmap", "settings", "--from-literal=MODE=good")
    kubectl(real, "set", "env", "deployment/configured", "--from=configmap/settings")
    configured.wait_healthy()
    options = user.back_up()
    in_backup = list(map(uids, bad))
    kubectl(real, "patch", "configmap/settings", '--patch={"data": {"MODE": "bad"}}')
    rolled_out.roll_out(2)
    real.kubectl("delete", "pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns")
    each((moved, configured), reschedule)
    limit_range = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "bad"}, "spec": LIMITS}
    kubectl(real, "create", "--filename=-", stdin=json.dumps(limit_range).encode())
    reschedule(admitted)
    real.kubectl("wait", "pods", "--namespace=kube-system", "--selector=k8s-app=kube-dns", "--for=condition=Ready")
    staying = uids(moved)
    clients.start(moved)
    since_s = now_s()

    laptop.json("restore", *options, "--override", "quorum-healthy", *user.confirmation)
    assert list(map(uids, bad)) == in_backup
    inventory = yaml.safe_load(real.inventory.read_text())
    del inventory["workers"]["hosts"][WORKERS[-1]]
    smaller = real.inventory.with_name("unlisted.yml")
    smaller.write_text(yaml.safe_dump(inventory))
    rolled_back = laptop.json("rollback", "-i", smaller, *user.confirmation)
    assert configured.name in [workload["name"] for workload in rolled_back["applications"]["unconfirmed"]]

    kubectl(real, "delete", "limitrange/bad")
    on_unlisted = json.dumps({"spec": {"nodeName": WORKERS[-1], "terminationGracePeriodSeconds": 1}})
    kubectl(
        real,
        "run",
        "new",
        f"--image={ADDONS_IMAGE}",
        "--image-pull-policy=Never",
        f"--overrides={on_unlisted}",
        "--command",
        "sleep",
        "600",
    )
    kubectl(real, "wait", "pod/new", "--for=condition=Ready", "--timeout=180s")
    clients.stop()
    assert uids(moved) == staying
    assert clients.failed_seconds(since_s) == {moved.name: 0}
    kubectl(real, "delete", "pod/new", "configmap/settings")
    each((moved, *bad), Web.delete)
