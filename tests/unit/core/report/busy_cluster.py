"""An ordinary restore of a cluster of any size, some hours after its backup. The product's forecast describes it."""

from functools import cache

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.health.result import ApplicationHealth
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.applications import Protection
from orchestrator.core.model.check_name import Check
from orchestrator.core.model.cost import Changes, Cost, ResourceCost
from orchestrator.core.model.finding import warn
from orchestrator.core.model.losses import LossReason, PlannedLoss
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.core.verification.api_queries import ApiServerResponses
from orchestrator.etcd.details import Bump
from orchestrator.kubernetes.volumes import Volume
from tests.support import builders
from tests.unit.core.applications.objects import forecast_input, pod, protected, pvc, running, stored, volume, workload

TEAM_WORKLOADS = 30
_DISK = {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}
_VOLUME = Volume(name="pv-1", driver="ebs.csi.aws.com", handle="vol-0a", storage_class="gp3", claim="shop/data")
_COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}]}
_FAILED = {"conditions": [{"type": "Failed", "status": "True"}]}
_LAST_RUN_MINUTE = 31559160
_LATER_WRITES = PlannedLoss(reason=LossReason.COUNTED_WRITES, what="2,809 revisions", after_revision=builders.REVISION)
_HINT = "`--at end` would save 2,809 revisions, until 2026-11-22T03:09:58Z"


class Teams:
    """The objects in the snapshot, the live objects, and the pods that run."""

    def __init__(self, workloads, has_failures):
        self.has_failures = has_failures
        self.snapshot, self.live, self.pods = [], [], []
        for team in range(workloads // TEAM_WORKLOADS):
            self._add_team(f"team{team}")

    def _add_team(self, team):
        for number in range(16):
            self._add_deployment(f"{team}-api{number}", "app:1")
        for number in range(3):
            self._add_deployment(f"{team}-web{number}", "app:2")
        # Many older images on current volumes are not ordinary: up to ten get a line each.
        self._add_deployment(f"{team}-wiki", "app:2" if team == "team0" else "app:1", **_DISK)
        for number in range(10):  # the same holds for failed runs
            self._add_cron_job(f"{team}-report{number}", _FAILED if self.has_failures and number == 0 else _COMPLETE)
        self.live += [workload("Deployment", f"{team}-preview"), volume(f"{team}-pv", team), pvc(team)]

    def _add_deployment(self, name, image, **spec):
        def objects(revision, image):
            replica_set = stored("ReplicaSet", f"shop/{name}-{revision}", owner=f"Deployment {name}")
            its_pod = pod(f"{name}-{revision}-bbbbb", f"ReplicaSet {name}-{revision}", image, **spec)
            return workload("Deployment", name, image=image), replica_set, its_pod

        revision = "5d8" if image == "app:1" else "7f9"
        self.snapshot += objects("5d8", "app:1")
        self.live += objects(revision, image)
        self.pods.append(running(f"{name}-{revision}-bbbbb", image=image))

    def _add_cron_job(self, name, status):
        spec = {"schedule": "0 2 * * *"}
        self.snapshot.append(stored("CronJob", f"shop/{name}", spec, {"lastScheduleTime": "2030-01-01T02:00:00Z"}))
        self.live.append(stored("CronJob", f"shop/{name}", spec, {"lastScheduleTime": "2030-01-02T02:00:00Z"}))
        self.live.append(stored("Job", f"shop/{name}-{_LAST_RUN_MINUTE}", {}, status, owner=f"CronJob {name}"))


def _cost(workloads):
    def changes(name):
        return Changes(total=workloads // 10, names=tuple(f"shop/{name}-{number}" for number in range(3)))

    rows = (
        ResourceCost(resource="secrets", created=changes("token")),
        ResourceCost(resource="configmaps", created=changes("order"), changed=changes("flags")),
    )
    return Cost(compared_with="master-1", resources=rows, snapshot_clock_utc="2026-11-22T01:08:01+00:00")


@cache
def ordinary_plan(workloads, *, has_quorum, has_failures=False):
    teams = Teams(workloads, has_failures)
    note = None if has_quorum else "master-1 has no quorum, and may lack them"
    given = forecast_input(teams.snapshot, teams.live, teams.pods, live_note=note)
    forecast = forecast_applications(protected(given))
    plan = builders.plan(
        builders.inventory(restart=Restart.SERVICES),
        builders.masters(quorum=has_quorum),
        overrides=frozenset(["quorum-healthy"] if has_quorum else []),
        bump=Bump(amount=10**9, revision=10**9 + builders.REVISION, hash_kv=1),
    )
    findings = [finding for finding in plan.findings if finding.name != Check.OTHER_CLUSTER]
    if not has_quorum:
        findings.append(warn(Check.DIAGNOSIS, "", "On master-2, etcd's data is damaged.", ""))
    changes = {
        "findings": tuple(findings),
        "losses": (_LATER_WRITES,),
        "cost": _cost(workloads),
        "wal_hint": _HINT,
        "applications": forecast.applications,
        "protection": Protection(base_sha256="0" * 64, writes=forecast.writes),
        "volumes": (_VOLUME,) * (workloads // 10),
    }
    return plan.model_copy(update=changes)


def ordinary_health(workloads):
    return ApplicationHealth(back=workloads, waited_s=12, later_writes=("CronJob shop/minute",) * (workloads // 10))


def ready_api():
    nodes = {"worker-1": "Ready", "worker-2": "Ready"}
    servers = [
        ApiServerResponses(host=f"master-{n}", readyz="ok", nodes=nodes, renewed=tuple(nodes)) for n in (1, 2, 3)
    ]
    return ApiCheckResult(answers=tuple(servers), ready_nodes=2)
