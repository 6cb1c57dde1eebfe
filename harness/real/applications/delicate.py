"""More applications, each of which is harmed if a restore stops or starts its pods in the wrong order.

They run beside `Applications`, whose namespace and logs they share.
"""

from dataclasses import dataclass

from harness.real.applications import MASTER, WORKER, Applications, manifests
from harness.real.applications.manifests import DISKS, FOLDER, LABEL, Manifest, pod

DRAIN_S = 30
"""How long `ingress` needs to stop."""
MOVED_DISK = "store-disk"
MEMBERS = ("raft-0", "raft-1", "raft-2")


@dataclass(frozen=True, slots=True)
class DelicateApplications:
    apps: Applications

    # -- before the backup

    def deploy(self) -> None:
        """Start the applications. `Applications.deploy` must have run."""
        apps = self.apps
        for host in (WORKER, MASTER):
            apps.real.machines.exec(host, ["mkdir", "-p", f"{DISKS}/{MOVED_DISK}"])
        self._touch("founding")
        apps.apply(
            _sync(),
            manifests.local_volume(MOVED_DISK, (WORKER, MASTER)),
            manifests.pvc("store", MOVED_DISK),
            _store(MASTER),
            _ingress(version=1),
            _mailer(MASTER),
            manifests.workload("StatefulSet", manifests.with_sidecar(pod("ledger", WORKER, FLUSH_S=8))),
            _shards(),
            manifests.job(pod("migration", WORKER, DONE_WHEN="/lab")),
            _raft(),
        )
        apps.wait_rolled_out("deployments,statefulsets")
        apps.kubectl("wait", "job/migration", "--for=condition=Complete", "--timeout=5m")
        for app in ("shards-0", "shards-1", "sync"):
            apps.wait_working(app)
        apps.kubectl("wait", "pods", f"--selector={LABEL} in (shards,sync)", "--for=condition=Ready", "--timeout=5m")

    # -- the working day

    def move_store(self) -> None:
        self.apps.apply(_store(WORKER))
        self.apps.wait_rolled_out("statefulset/store")

    def roll_out_ingress(self) -> None:
        (old,) = self.apps.kubectl("get", "pods", f"--selector={LABEL}=ingress", "--output=name").split()
        self.apps.apply(_ingress(version=2))
        self.apps.real.wait(lambda: old not in self.apps.kubectl("get", "pods", "--output=name"), "drained ingress")

    def move_mailer(self) -> None:
        self.apps.apply(_mailer(WORKER))
        self.apps.wait_rolled_out("deployment/mailer")

    def replace_ledger(self) -> None:
        self.apps.kubectl("delete", "pod/ledger-0")
        self.apps.wait_working("ledger")

    def finish_one_shard(self) -> None:
        self._touch("shard-0-done")
        self.apps.kubectl("wait", "job/shards", "--for=jsonpath={.status.completedIndexes}=0", "--timeout=5m")

    def finish_sync(self) -> None:
        """Let the run finish that the backup has. Every later run finishes at once."""
        self._touch("synced")
        self.apps.kubectl("wait", "cronjob/sync", "--for=jsonpath={.status.lastSuccessfulTime}", "--timeout=5m")

    def begin_next_migration(self) -> None:
        self.apps.kubectl("delete", "job/migration", "--cascade=foreground")
        self.apps.apply(manifests.job(pod("migration", WORKER, version=2, DONE_WHEN="/lab/never")))
        self.apps.wait_working("migration", version=2)

    def replace_all_members(self) -> None:
        """Replace every pod of `raft`. From then on, a member is ready only while a majority runs."""
        self.apps.kubectl("delete", "pods", *MEMBERS)
        for member in MEMBERS:
            self.apps.wait_working(member)
        self.apps.real.machines.exec(WORKER, ["rm", f"{FOLDER}/founding"])
        self.apps.wait_rolled_out("statefulset/raft")

    def _touch(self, name: str) -> None:
        self.apps.real.machines.write(WORKER, f"{FOLDER}/{name}", "")


def _store(host: str) -> Manifest:
    return manifests.workload("StatefulSet", pod("store", host, has_pvc=True, FLUSH_S=3))


def _ingress(version: int) -> Manifest:
    return manifests.workload("Deployment", pod("ingress", WORKER, version, FLUSH_S=DRAIN_S))


def _mailer(host: str) -> Manifest:
    return manifests.workload("Deployment", pod("mailer", host, FLUSH_S=3), strategy={"type": "Recreate"})


def _shards() -> Manifest:
    shard = pod("shards", WORKER, DONE_WHEN="/lab/shard-$(INDEX)-done")
    indexed = manifests.with_index(shard, "batch.kubernetes.io/job-completion-index")
    return manifests.job(indexed, completionMode="Indexed", completions=2, parallelism=2)


def _sync() -> Manifest:
    """Return a CronJob whose history keeps the backup's run for as long as the tests take."""
    run = pod("sync", WORKER, DONE_WHEN="/lab/synced")
    return manifests.cron_job(run, "* * * * *", concurrencyPolicy="Forbid", successfulJobsHistoryLimit=60)


def _raft() -> Manifest:
    member = manifests.with_index(pod("raft", WORKER, FLUSH_S=1), "apps.kubernetes.io/pod-index")
    member = manifests.with_readiness(member, "majority.sh")
    return manifests.workload("StatefulSet", member, replicas=len(MEMBERS), podManagementPolicy="OrderedReady")
