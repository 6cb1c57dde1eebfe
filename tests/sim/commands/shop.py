"""A stand-in for the applications: their objects, and what the workers report about them."""

import json
from datetime import UTC, datetime
from hashlib import sha256

from harness.kubernetes_objects import lease_bytes
from orchestrator.core.text import format_utc
from orchestrator.kubernetes.outline_store import OutlineStore
from tests.sim.clock import VirtualClock
from tests.unit.core.applications.cloud import Cloud
from tests.unit.core.applications.databases import INSTANCES, cloudnative_pg
from tests.unit.core.applications.objects import DELETING, pvc, stored, volume, workload

HOME = "worker-1"
AWAY = "worker-2"
DISK = "plain"
CONTAINER = "a" * 64
key_of = OutlineStore(b"/registry/").etcd_key


def unix_time():
    return int(VirtualClock().time())


class Shop:
    """The StatefulSet `files` with an attachable disk, the CloudNativePG Cluster `db`, and any ``others``."""

    def __init__(self):
        self.cloud = Cloud([HOME, AWAY], clock=iter(unix_time, None))
        self.cloud.start(DISK, HOME)
        self.primary = "db-1"
        self.timeline = 1
        self.recreated = set()
        self.reports_servers = True
        self.others = []
        self.image = "app:1"
        self.annotations = {}

    def add(self, *objects):
        """Add objects, or newer versions of them."""
        self.others += objects

    def move_disk(self):
        self.cloud.start(DISK, AWAY)

    def switch_over(self):
        self.timeline += 1
        self.primary = f"db-{self.timeline}"

    def values(self):
        now = datetime.fromtimestamp(unix_time(), UTC)
        values = {key_of("Lease", f"kube-node-lease/{HOME}"): lease_bytes(HOME, HOME, now)}
        for kind, name, content in self._objects():
            namespace, _, short_name = name.rpartition("/")
            metadata = {**content["metadata"], "name": short_name, "namespace": namespace}
            values[key_of(kind, name)] = json.dumps({**content, "metadata": metadata}).encode()
        return values

    def _objects(self):
        yield stored("Namespace", "shop")
        yield from (each for each in self.cloud.objects() if each[0] != "Pod")
        yield from (each for each in cloudnative_pg(self.primary, self.timeline) if each[0] != "Pod")
        kind, name, content = workload("StatefulSet", "files")
        content["spec"]["selector"] = {}
        yield kind, name, content
        (use,) = self.cloud.uses
        kind, name, content = _ready_pod("files-0", "StatefulSet files", use.uid, use.node, DISK)
        content["spec"]["containers"][0]["image"] = self.image
        content["metadata"]["annotations"] = self.annotations
        yield kind, name, content
        for name in INSTANCES:
            yield pvc(name)
            yield _ready_pod(name, "Cluster.postgresql.cnpg.io db", self._uid(name), HOME, name)
        yield from self.others

    def _uid(self, instance):
        return sha256(f"{instance} {instance in self.recreated}".encode()).hexdigest()[:36]

    def host_facts(self, node):
        pods = [f"{use.uid} yes shop/files-0 30 {DISK}" for use in self.cloud.uses if use.node == node]
        if node == HOME:
            pods += [f"{self._uid(name)} no shop/{name} 30 pv-{name}" for name in INSTANCES]
        running = "".join(f"{pod} {CONTAINER} app=app:1\n" for pod in pods)
        return {"running": running, "ended": "", "containers": CONTAINER, **self.cloud.facts(node)}

    def servers(self):
        roles = dict.fromkeys(INSTANCES, "replica") | {self.primary: "primary"}
        rows = [f"{self._uid(name)} {role} {self.timeline:08X}\n" for name, role in roles.items()]
        return {"servers": "".join(rows)} if self.reports_servers else {}


def _ready_pod(name, owner, uid, node, claim):
    spec = {
        "nodeName": node,
        "restartPolicy": "Always",
        "containers": [{"name": "app", "image": "app:1"}],
        "volumes": [{"persistentVolumeClaim": {"claimName": claim}}],
    }
    return stored("Pod", f"shop/{name}", spec, ready_status(1000), owner=owner, uid=uid)


def ready_status(since_s):
    since = format_utc(since_s)
    container = {"name": "app", "containerID": CONTAINER, "restartCount": 0, "state": {"running": {"startedAt": since}}}
    ready = {"type": "Ready", "status": "True", "lastTransitionTime": since}
    return {"phase": "Running", "conditions": [ready], "containerStatuses": [container]}


def cron_job(last_run):
    return stored("CronJob", "shop/night", {"schedule": "0 2 * * *"}, {"lastScheduleTime": last_run})


def begin_work(shop):
    shop.add(volume("ledger", "ledger"), pvc("ledger", **DELETING))
    shop.add(
        stored("Job", "shop/pay", {"completions": 1, "ttlSecondsAfterFinished": 60}, {"active": 1}),
        cron_job("2026-11-21T02:00:00Z"),
    )


def finish_work(shop):
    complete = {"conditions": [{"type": "Complete", "status": "True"}]}
    shop.add(stored("Job", "shop/pay", {"completions": 1}, complete), cron_job("2026-11-22T02:00:00Z"))
    kind, name, content = volume("newer", "newer")
    content["metadata"]["creationTimestamp"] = format_utc(unix_time())
    shop.add((kind, name, content), pvc("newer"))


def hide_servers(shop):
    shop.reports_servers = False
