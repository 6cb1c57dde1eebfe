"""The applications of `make bench-wide`, and their gaps.

`web` is stateless and has as many pods as there are workers. `db` is a StatefulSet with a volume. No rollout touches
`cache`, so its gap shows what the machine's load alone causes.
"""

from dataclasses import dataclass
from itertools import pairwise

from harness.commands import each
from harness.real.applications import WORKER, Applications, manifests
from harness.real.applications.logs import now_s
from harness.real.applications.manifests import FOLDER, NAMESPACE, Manifest, pod
from harness.real.cluster import RealCluster

NAMES = ("web", "db", "cache")
_FLUSH_S = 5
_RECENT_S = 3
"""A running pod logs its work every second."""


@dataclass(frozen=True, slots=True)
class Work:
    """One line in which a pod has logged that it works."""

    app: str
    version: int
    pod_uid: str
    at_s: float


def longest_gap_s(work: list[Work], app: str, since_s: float, until_s: float) -> float:
    """Return the longest part of that period in which no pod of the application has logged work."""
    logged_s = [line.at_s for line in work if line.app == app]
    times_s = sorted(at_s for at_s in logged_s if since_s < at_s < until_s)
    return max(later - earlier for earlier, later in pairwise([since_s, *times_s, until_s]))


class WideApplications:
    def __init__(self, real: RealCluster) -> None:
        self._real = real
        self._apps = Applications(real)
        self._workers = [host.name for host in real.hosts.workers]

    def deploy(self) -> None:
        apps = self._apps
        apps.remove()
        each(self._workers, apps.install)
        apps.apply(manifests.namespace(NAMESPACE))
        self._real.wait(lambda: "default" in apps.kubectl("get", "serviceaccounts"), "service account")
        apps.apply(
            manifests.volume("db-disk"),
            manifests.pvc("db", "db-disk"),
            manifests.workload("StatefulSet", pod("db", WORKER, has_pvc=True, FLUSH_S=_FLUSH_S)),
            manifests.workload("Deployment", pod("cache", WORKER)),
            self._web(version=1),
        )
        apps.wait_rolled_out("deployments,statefulsets")

    def roll_out(self) -> float:
        """Replace the pods of `db` and `web`. Return the database's own gap: that of a stop and start by kubelet."""
        since_s = now_s()
        # A restore would keep a pod that has only restarted.
        self._apps.kubectl("set", "env", "statefulset/db", f"TUNED_AT={since_s}")
        self._apps.wait_rolled_out("statefulset/db")
        self._apps.apply(self._web(version=2))
        self._apps.wait_rolled_out("deployment/web")
        self._real.wait(lambda: self._working_versions("web") == {2}, "end of web's older pods")
        until_s = now_s()
        return longest_gap_s(self._read_work(), "db", since_s, until_s)

    def database_uid(self) -> str:
        return str(self._apps.get("pod/db-0")["metadata"]["uid"])

    def gaps_until_restored(self, since_s: float, database_uid: str) -> dict[str, float]:
        """Wait until only the backup's pods work, and return each application's longest gap since that time."""

        def is_restored() -> bool:
            recent = self._recent_work()
            databases = {line.pod_uid for line in recent if line.app == "db"}
            web_versions = {line.version for line in recent if line.app == "web"}
            return databases == {database_uid} and web_versions == {1}

        self._real.wait(is_restored, "work of the backup's pods alone")
        until_s = now_s()
        work = self._read_work()
        return {app: longest_gap_s(work, app, since_s, until_s) for app in NAMES}

    def _web(self, version: int) -> Manifest:
        template = pod("web", WORKER, version)
        del template["spec"]["nodeSelector"]
        del template["spec"]["tolerations"]
        spread = {
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "DoNotSchedule",
            "nodeTaintsPolicy": "Honor",
            "labelSelector": {"matchLabels": template["metadata"]["labels"]},
            "matchLabelKeys": ["pod-template-hash"],
        }
        template["spec"]["topologySpreadConstraints"] = [spread]
        strategy = {"rollingUpdate": {"maxSurge": "100%", "maxUnavailable": 0}}
        return manifests.workload("Deployment", template, replicas=len(self._workers), strategy=strategy)

    def _working_versions(self, app: str) -> set[int]:
        return {line.version for line in self._recent_work() if line.app == app}

    def _recent_work(self) -> list[Work]:
        since_s = now_s() - _RECENT_S
        return [line for line in self._read_work() if line.at_s > since_s]

    def _read_work(self) -> list[Work]:
        work = []

        def read(host: str) -> None:
            for line in self._real.machines.read(host, f"{FOLDER}/log").decode().splitlines():
                app, version, pod_uid, _, at_s, event = line.split()
                if event == "working":
                    work.append(Work(app, int(version), pod_uid, float(at_s)))

        each(self._workers, read)
        return work
