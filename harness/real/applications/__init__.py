"""Small applications that log their own starts, stops and work, and the changes of a working day.

A test calls `deploy`, takes a backup, calls `work` with some of the changes, restores, and judges `logs`.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import yaml

from harness.commands import each
from harness.real.applications import manifests
from harness.real.applications.logs import Logs, now_s
from harness.real.applications.manifests import DISKS, FOLDER, GUARDED, LABEL, NAMESPACE, WEBHOOK, Manifest, pod
from harness.real.cluster import RealCluster
from harness.real.images import SANDBOX

WORKER = "worker-1"
MASTER = "master-1"
_BACKUP_TAKES = timedelta(seconds=30)


@dataclass(frozen=True, slots=True)
class Applications:
    """The applications on one cluster. No change touches `cache`.

    ``flush_s`` is how long `db` needs to stop. A restarted kubelet would allow it two seconds.
    """

    real: RealCluster
    flush_s: int = 5
    web_replicas: int = 2

    # -- before the backup

    def deploy(self) -> None:
        """Start all applications anew, with empty logs."""
        self.remove()
        each((WORKER, MASTER), self.install)
        self.apply(manifests.namespace(NAMESPACE))
        self.real.wait(lambda: "default" in self.kubectl("get", "serviceaccounts"), "service account")
        self.apply(
            manifests.volume("db-disk"),
            manifests.volume("wiki-disk"),
            manifests.volume("archive-disk", "Delete"),
            manifests.volume("spare-disk"),
            *(manifests.pvc(app, f"{app}-disk") for app in ("db", "wiki", "archive")),
            manifests.workload("StatefulSet", pod("db", WORKER, has_pvc=True, FLUSH_S=self.flush_s)),
            manifests.workload("Deployment", pod("cache", WORKER)),
            manifests.job(pod("invoice", WORKER, DONE_WHEN="/lab/invoiced")),
            pod("archive", WORKER, has_pvc=True),
            _queue(MASTER),
            _web(self.web_replicas, version=1),
            _wiki(version=1),
        )
        self.wait_rolled_out("deployments,statefulsets")
        self.kubectl("wait", "pods", "--all", "--for=condition=Ready", "--timeout=5m")
        # A mistake, which takes effect only when the claim's pod ends.
        self.kubectl("delete", "pvc/archive", "--wait=false")

    def install(self, host: str) -> None:
        machines = self.real.machines
        machines.shell(host, f"rm -rf {FOLDER} {DISKS}")
        for script in Path(__file__).parent.glob("*.sh"):
            machines.write(host, f"{FOLDER}/{script.name}", script.read_bytes())
        tags = (manifests.image(1), manifests.image(2))
        machines.exec(host, ["ctr", "-n", "k8s.io", "images", "tag", "--force", SANDBOX, *tags])

    def install_webhook(self) -> None:
        self.apply(manifests.namespace(GUARDED), manifests.webhook())

    def schedule_report(self) -> None:
        """Add a daily CronJob that falls due soon after a backup which starts now."""
        due = datetime.now(UTC) + _BACKUP_TAKES + timedelta(minutes=1)
        self.apply(manifests.cron_job(pod("report", WORKER, DONE_WHEN="/lab"), f"{due.minute} {due.hour} * * *"))

    def remove(self) -> None:
        self.real.kubectl("delete", "validatingwebhookconfigurations,namespaces,pv", f"--selector={LABEL}")

    # -- the working day

    def work(self, *changes: Callable[[], None]) -> None:
        """Make the changes at the same time."""
        each(changes, lambda change: change())

    def replace_database(self) -> None:
        """Change the template, because a restore keeps a pod that has only restarted."""
        self.kubectl("set", "env", "statefulset/db", "TUNED=yes")
        self.wait_rolled_out("statefulset/db")
        self.wait_working("db")

    def move_queue(self) -> None:
        self.apply(_queue(WORKER))
        self.wait_rolled_out("statefulset/queue")

    def finish_invoice(self) -> None:
        """Let the Job finish, and remove its pod. From a container that is left, kubelet would know of the end."""
        self.real.machines.write(WORKER, f"{FOLDER}/invoiced", "")
        self.kubectl("wait", "job/invoice", "--for=condition=Complete", "--timeout=5m")
        self.kubectl("delete", "pods", f"--selector={LABEL}=invoice")

    def wait_for_report(self) -> None:
        self.kubectl("wait", "cronjob/report", "--for=jsonpath={.status.lastSuccessfulTime}", "--timeout=5m")

    def rescue_and_bind_volumes(self) -> None:
        self.apply(manifests.volume("archive-disk", "Retain"), manifests.pvc("photos", "spare-disk"))
        self.kubectl("wait", "pvc/photos", "--for=jsonpath={.status.phase}=Bound", "--timeout=5m")

    def roll_out_web(self) -> None:
        self.apply(_web(self.web_replicas, version=2))
        self.wait_rolled_out("deployment/web")

    def upgrade_wiki(self) -> None:
        self.apply(_wiki(version=2))
        self.wait_rolled_out("deployment/wiki")

    def uninstall_webhook(self) -> None:
        self.real.kubectl("delete", "validatingwebhookconfiguration", WEBHOOK)

    # -- after the restore

    def logs(self) -> Logs:
        return Logs.parse({host: self.real.machines.read(host, f"{FOLDER}/log").decode() for host in (WORKER, MASTER)})

    def wait_working(self, app: str, version: int = 1, host: str = WORKER) -> None:
        """Wait until that version logs new work on that host."""
        since_s = now_s()

        def works() -> bool:
            working = self.logs().logged(app, "working", since_s)
            return (version, host) in {(container.version, container.host) for container in working}

        self.real.wait(works, f"work of {app} {version} on {host}")

    def wait_as_in_backup(self) -> None:
        self.wait_working("db")
        self.wait_working("queue", host=MASTER)
        self.wait_working("web", version=1)

    def wait_as_after_work(self) -> None:
        self.wait_working("db")
        self.wait_working("queue", host=WORKER)
        self.wait_working("web", version=2)

    def assert_stopped_properly(self) -> None:
        """Assert that no StatefulSet's pod was killed, or ran twice at the same time."""
        logs = self.logs()
        for app in ("db", "queue"):
            assert not logs.killed(app), f"killed before it had flushed: {logs.killed(app)}"
            assert not logs.overlaps(app), f"ran twice: {logs.overlaps(app)}"

    def assert_no_job_ran(self, since_s: float) -> None:
        logs = self.logs()
        repeated = logs.logged("invoice", "started", since_s) + logs.logged("report", "started", since_s)
        assert not repeated, f"ran again: {repeated}"

    def assert_volumes_are_kept(self) -> None:
        """End the rescued volume's pod, and let a stranger ask for the other volume before its owner does."""
        self.apply(manifests.pvc("stranger", "spare-disk"))
        self.kubectl("delete", "pod/archive")
        self.apply(manifests.pvc("photos", "spare-disk"))
        self.kubectl("wait", "pv/spare-disk", "--for=jsonpath={.status.phase}=Bound", "--timeout=5m")
        assert self.get("pv/spare-disk")["spec"]["claimRef"]["name"] == "photos"
        self.kubectl("wait", "pv/archive-disk", "--for=jsonpath={.status.phase}=Released", "--timeout=5m")
        assert self.get("pv/archive-disk")["spec"]["persistentVolumeReclaimPolicy"] == "Retain"

    # -- kubectl

    def kubectl(self, *arguments: str, stdin: bytes = b"") -> str:
        return self.real.kubectl("--namespace", NAMESPACE, *arguments, stdin=stdin)

    def get(self, name: str) -> Any:
        return json.loads(self.kubectl("get", name, "--output=json"))

    def apply(self, *documents: Manifest) -> None:
        self.kubectl("apply", "--filename=-", stdin=yaml.safe_dump_all(documents).encode())

    def wait_rolled_out(self, workloads: str) -> None:
        self.kubectl("rollout", "status", workloads, "--timeout=5m")


def _queue(host: str) -> Manifest:
    return manifests.workload("StatefulSet", pod("queue", host, FLUSH_S=3))


def _web(replicas: int, version: int) -> Manifest:
    return manifests.workload("Deployment", pod("web", WORKER, version), replicas=replicas)


def _wiki(version: int) -> Manifest:
    return manifests.workload("Deployment", pod("wiki", WORKER, version, has_pvc=True), strategy={"type": "Recreate"})
