"""Real controllers start on the edited copy. The tests stand in for kubelet and for the storage's attacher."""

import json
import time
from dataclasses import dataclass
from hashlib import sha256

import pytest

from harness.real.build import Versions, build_kubernetes
from harness.real.loopback import ControlPlane
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.applications.forecast import ApplicationForecast
from orchestrator.core.applications.live_evidence import LiveEvidence
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.applications import EffectKind, WriteKind
from tests.e2e.loopback.batch import objects_of, restored_plane, wait

pytestmark = pytest.mark.full

DRIVER = "disks.example.com"
DISK = f"kubernetes.io/csi/{DRIVER}^disk-1"
FINALIZER = "external-attacher/disks-example-com"
CONTAINERS = [{"name": "app", "image": "app:1"}]
BATCH = {"spec": {"nodeName": "old", "restartPolicy": "OnFailure", "containers": CONTAINERS}}


class Cluster:
    def __init__(self, plane):
        self.plane = plane

    def create(self, api_version, kind, name, **fields):
        value = {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}
        self.plane.kubectl("create", "-f-", stdin=json.dumps(value))

    def get(self, *words):
        return json.loads(self.plane.kubectl("get", *words, "--output=json"))

    def patch(self, name, **fields):
        options = ["--subresource=status"] if "status" in fields else []
        self.plane.kubectl("patch", name, "--type=merge", "--patch", json.dumps(fields), *options)

    def names(self, *words):
        return sorted(item["metadata"]["name"] for item in self.get(*words)["items"])

    def pods_of(self, job):
        return self.names("pods", f"--selector=job-name={job}")

    def runs_of(self, cron_job):
        return [name for name in self.names("jobs") if name.startswith(f"{cron_job}-")]

    def attachments(self):
        return {item["spec"]["nodeName"]: item for item in self.get("volumeattachments")["items"]}

    def finish(self, pod):
        self.patch(f"pod/{pod}", status={"phase": "Succeeded"})

    def start_database(self, node):
        volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]
        self.create("v1", "Pod", "db", spec={"nodeName": node, "containers": CONTAINERS, "volumes": volumes})
        wait(lambda: node in self.attachments())
        self.patch(attachment_on(node), metadata={"finalizers": [FINALIZER]})
        self.patch(attachment_on(node), status={"attached": True})
        wait(lambda: self.get(f"node/{node}")["status"].get("volumesAttached"))
        self.patch(f"node/{node}", status={"volumesInUse": [DISK]})

    def unmount(self, node):
        self.patch(f"node/{node}", status={"volumesInUse": None})
        wait(lambda: "deletionTimestamp" in self.attachments()[node]["metadata"])
        self.patch(attachment_on(node), metadata={"finalizers": None})


def attachment_on(node):
    return "volumeattachment/csi-" + sha256(f"disk-1{DRIVER}{node}".encode()).hexdigest()


def deploy(cluster):
    managed = {"volumes.kubernetes.io/controller-managed-attach-detach": "true"}
    for node in ("old", "new"):
        cluster.create("v1", "Node", node, metadata={"name": node, "annotations": managed})
    for name in ("nightly", "pruned", "orphan"):
        schedule = {
            "schedule": "* * * * *",
            "concurrencyPolicy": "Forbid",
            "jobTemplate": {"spec": {"template": BATCH}},
        }
        cluster.create("batch/v1", "CronJob", name, spec=schedule)
    deploy_token_renewal(cluster)
    once = {"spec": BATCH["spec"] | {"restartPolicy": "Never"}}
    cluster.create("batch/v1", "Job", "victim", spec={"backoffLimit": 0, "template": once})
    shards = {"completionMode": "Indexed", "completions": 2, "parallelism": 2, "template": BATCH}
    cluster.create("batch/v1", "Job", "shards", spec=shards)
    size = {"storage": "1Gi"}
    modes = {"accessModes": ["ReadWriteOnce"]}
    source = {"driver": DRIVER, "volumeHandle": "disk-1"}
    cluster.create("v1", "PersistentVolume", "disk", spec={**modes, "capacity": size, "csi": source})
    cluster.create("v1", "PersistentVolumeClaim", "data", spec={**modes, "resources": {"requests": size}})
    cluster.start_database("old")
    wait(lambda: len(cluster.names("pods")) == 8)


def deploy_token_renewal(cluster):
    cluster.plane.kubectl("create", "serviceaccount", "renewer")
    cluster.plane.kubectl("create", "role", "renewer", "--resource=secrets", "--verb=patch")
    cluster.plane.kubectl("create", "rolebinding", "renewer", "--role=renewer", "--serviceaccount=default:renewer")
    template = {"spec": BATCH["spec"] | {"serviceAccountName": "renewer"}}
    schedule = {"schedule": "* * * * *", "concurrencyPolicy": "Forbid", "jobTemplate": {"spec": {"template": template}}}
    cluster.create("batch/v1", "CronJob", "token", spec=schedule)


def work(cluster):
    """Finish the runs and one shard, fail a Job, and move the database."""
    (victim,) = cluster.pods_of("victim")
    cluster.patch(f"pod/{victim}", status={"phase": "Failed"})
    cluster.plane.kubectl("wait", "--for=condition=Failed", "job/victim")
    cluster.plane.kubectl("create", "secret", "generic", "token", "--from-literal=token=new")
    for cron_job in ("token", "nightly", "pruned"):
        (run,) = cluster.runs_of(cron_job)
        cluster.finish(*cluster.pods_of(run))
        cluster.plane.kubectl("wait", "--for=condition=Complete", f"job/{run}")
    cluster.plane.kubectl("delete", f"job/{run}", "cronjob/orphan")
    cluster.finish(cluster.pods_of("shards")[0])
    wait(lambda: cluster.get("job/shards")["status"].get("completedIndexes") == "0")
    cluster.plane.kubectl("delete", "pod/db", "--force")
    cluster.unmount("old")
    cluster.start_database("new")


@dataclass
class Restored:
    cluster: Cluster
    forecast: ApplicationForecast
    runs: dict[str, str]
    final_status: dict
    healthy_shard: str


@pytest.fixture(scope="module")
def restored(tmp_path_factory):
    programs = build_kubernetes(Versions())
    folder = tmp_path_factory.mktemp("before")
    with ControlPlane(folder, programs) as plane:
        cluster = Cluster(plane)
        deploy(cluster)
        runs = {name: cluster.runs_of(name)[0] for name in ("nightly", "pruned", "orphan", "token")}
        backup = open_snapshot(plane.snapshot(folder / "backup.db"))
        work(cluster)
        final_status = cluster.get(f"job/{runs['nightly']}")["status"]
        shard = cluster.get(f"pod/{cluster.pods_of('shards')[1]}")["metadata"]
        current = open_snapshot(plane.snapshot(folder / "today.db"))
    evidence = LiveEvidence().current(objects_of(current))
    pods_by_node = {"old": [HostPod(shard["uid"], "default", shard["name"], ("container",))]}
    fields = {"pods_by_node": pods_by_node, "stopped_s": time.time()}
    with restored_plane(tmp_path_factory.mktemp("after"), programs, backup, evidence, **fields) as (plane, forecast):
        cluster = Cluster(plane)
        cluster.create("batch/v1", "Job", "sign-of-life", spec={"template": BATCH})
        wait(lambda: cluster.pods_of("sign-of-life"))
        yield Restored(cluster, forecast, runs, final_status, shard["name"])


def test_a_moved_disk_is_detached_only_after_its_unmount_and_then_comes_back(restored):
    cluster = restored.cluster
    wait(lambda: "Multi-Attach" in cluster.plane.kubectl("get", "events"))
    assert list(cluster.attachments()) == ["new"]
    assert "deletionTimestamp" not in cluster.attachments()["new"]["metadata"]

    cluster.unmount("new")

    wait(lambda: list(cluster.attachments()) == ["old"])
    assert EffectKind.DISK_MOVED not in [effect.kind for effect in restored.forecast.applications.effects]


def test_a_finished_shard_is_not_repeated_and_the_other_goes_on(restored):
    cluster = restored.cluster
    assert cluster.pods_of("shards") == [restored.healthy_shard]

    cluster.finish(restored.healthy_shard)

    cluster.plane.kubectl("wait", "--for=condition=Complete", "job/shards")
    assert cluster.pods_of("shards") == [restored.healthy_shard]
    assert cluster.get("job/shards")["status"]["succeeded"] == 2


def test_a_finished_run_has_its_real_status_and_can_still_be_written(restored):
    run = restored.runs["nightly"]
    restored.cluster.patch(f"job/{run}", metadata={"labels": {"seen": "yes"}})
    restored.cluster.patch(f"job/{run}", status={"ready": 0, "terminating": 0, "uncountedTerminatedPods": {}})

    assert restored.cluster.get(f"job/{run}")["status"] == restored.final_status
    assert restored.cluster.pods_of(run) == []


@pytest.mark.parametrize("cron_job", ["nightly", "pruned", "orphan"])
def test_a_cron_job_with_forbid_goes_on_without_repeating_its_run(restored, cron_job):
    run = restored.runs[cron_job]

    wait(lambda: [later for later in restored.cluster.runs_of(cron_job) if later > run])

    assert restored.cluster.pods_of(run) == []
    suspended = [write.name for write in restored.forecast.writes if write.kind is WriteKind.SUSPEND_JOB]
    assert (f"default/{run}" in suspended) == (cron_job == "orphan")


def test_a_job_that_has_failed_since_waits_and_can_run_again(restored):
    cluster = restored.cluster
    cluster.plane.kubectl("wait", "--for=condition=Suspended", "job/victim")
    assert cluster.pods_of("victim") == []

    cluster.patch("job/victim", spec={"suspend": False})

    cluster.finish(*wait(lambda: cluster.pods_of("victim")))
    cluster.plane.kubectl("wait", "--for=condition=Complete", "job/victim")


def test_a_run_that_may_have_written_a_secret_is_repeated(restored):
    run = restored.runs["token"]
    assert "conditions" not in restored.cluster.get(f"job/{run}")["status"]

    restored.cluster.finish(*restored.cluster.pods_of(run))

    restored.cluster.plane.kubectl("wait", "--for=condition=Complete", f"job/{run}")
