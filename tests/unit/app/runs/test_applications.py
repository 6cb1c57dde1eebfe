"""The wait for the applications, against a scripted API server and in virtual time."""

import asyncio
import json
import signal
from dataclasses import replace
from datetime import UTC, datetime
from urllib.parse import parse_qsl

import pytest

from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.templates import read_templates
from orchestrator.app.runs.applications import GRACE_PERIOD_S, LIMIT_S, check_applications
from orchestrator.app.runs.disks import RunDisks
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import (
    Applications,
    Effect,
    EffectKind,
    MovedDisk,
    Protection,
    ProtectiveWrite,
    ReadyWorkload,
    WriteKind,
)
from orchestrator.core.model.leaders import Leader
from orchestrator.core.model.outcome import Failure, Output
from orchestrator.core.model.placement import Placement
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.report.runs.health import unhealthy_error
from orchestrator.core.report.runs.pages import HTML_TEMPLATE, render_report
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.stored_report import make_report
from orchestrator.core.report.runs.waiting import waiting_error
from orchestrator.core.runs.result import RunResult
from orchestrator.core.verification.api_check import ApiCheckResult
from orchestrator.core.verification.api_queries import ApiServerResponses
from orchestrator.distros import KUBLR
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.logins import connections

RESTORED_S = 1_800_000_000
REAL = "a" * 64
NODES = {"master-1": "Ready", "foreign": "Ready", "dead": "Ready"}
SERVER = ApiServerResponses(host="master-1", readyz="ok", nodes=NODES, renewed=("master-1", "foreign"))
PLAN = builders.plan()


def at(seconds):
    return datetime.fromtimestamp(RESTORED_S + seconds, UTC).isoformat()


def pod(*, app="web", node="master-1", started_s=-900, is_ready=True, **container):
    running = {"running": {"startedAt": at(started_s)}}
    status = {"name": "app", "containerID": f"containerd://{REAL}", "restartCount": 0, "state": running, **container}
    ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": at(started_s)}
    return {
        "metadata": {
            "namespace": "shop",
            "name": f"{app}-5d-x",
            "labels": {"app": app, "pod-template-hash": "5d"},
            "ownerReferences": [{"kind": "ReplicaSet", "name": f"{app}-5d"}],
        },
        "spec": {"nodeName": node},
        "status": {"conditions": [ready], "containerStatuses": [status]},
    }


def crashing(now_s, lasts_s=4, exit_code=1):
    """A pod without a readiness probe, which starts every 20 s."""
    restarts, age_s = divmod(int(now_s), 20)
    started_s = now_s - age_s

    def crash(began_s):
        return {"terminated": {"exitCode": exit_code, "startedAt": at(began_s), "finishedAt": at(began_s + lasts_s)}}

    if age_s < lasts_s:
        return pod(started_s=started_s, restartCount=restarts, lastState=crash(started_s - 20) if restarts else {})
    waiting = {"waiting": {"reason": "CrashLoopBackOff"}}
    return pod(is_ready=False, restartCount=restarts, state=waiting, lastState=crash(started_s))


class World:
    """The clock, and a master whose API server lists ``pods_at(now_s)``."""

    def __init__(self):
        self.now_s = 0
        self.desired = {"web": 1}
        self.paths = []
        self.others_at = lambda now_s: {}
        self.containers = [REAL]
        self.sent = []
        self.container_queries = 0
        self.largest_page = 1000
        self.cluster = Cluster(
            PLAN.inventory, KUBLR, builders.scripts(), connections({"master-1": self}), self, QuietReporter()
        )

    def steady_time(self):
        return self.monotonic()

    def monotonic(self):
        return self.now_s

    async def sleep(self, seconds):
        self.now_s += seconds
        await asyncio.sleep(0)

    async def query(self, command):
        if command.argv[0] == "observe/containers.sh":
            self.container_queries += 1
            return Output(0, facts_text({"containers": "\n".join(self.containers)}).encode())
        if command.argv[0] == "observe/disks.sh":
            return Output(0, facts_text(self.disks_at(self.now_s)).encode())
        if command.argv[0] == "recover/ask.sh":
            requests = dict(command.values)["requests"].splitlines()[::2]
            self.sent += [(self.now_s, request.split()[0]) for request in requests]
            return Output(0, facts_text({"readyz": "ok", "answers": "{}200\n" * len(requests)}).encode())
        path, _, text = dict(command.values)["page"].partition("?")
        query = dict(parse_qsl(text))
        self.paths.append(path)
        if int(query["limit"]) > self.largest_page:
            return Output(None, failure=Failure.TOO_LONG)
        items = self.items(path)
        if "labelSelector" in query:
            items = [item for item in items if f"app={item['metadata']['labels']['app']}" == query["labelSelector"]]
        start = int(query.get("continue", 0))
        end = start + int(query["limit"])
        page = {"items": items[start:end], "metadata": {"continue": str(end)} if items[end:] else {}}
        return Output(0, f"{RESTORED_S + int(self.now_s)}\n{json.dumps(page)}".encode())

    def items(self, path):
        if path.endswith("/pods"):
            return self.pods_at(self.now_s)
        if not path.endswith("/deployments"):
            return self.others_at(self.now_s).get(path.rpartition("/")[2], [])
        return [
            {
                "metadata": {"namespace": "shop", "name": name},
                "spec": {"replicas": count, "selector": {"matchLabels": {"app": name}}},
                "status": {},
            }
            for name, count in self.desired.items()
        ]

    def wait(self, pods_at, plan=PLAN, server=SERVER, blind_nodes=()):
        self.pods_at = pods_at
        served = ApiCheckResult(answers=(server,), ready_nodes=2, blind_nodes=blind_nodes)
        run = CompletedRun(plan, RunResult(), 0, served=served)
        return asyncio.run(check_applications(self.cluster, run, RunDisks(self.cluster, plan, "1-a")))


@pytest.fixture
def world():
    return World()


def ready(name, replicas=1):
    return (ReadyWorkload(kind="Deployment", namespace="shop", name=name, replicas=replicas),)


def plan_with(**fields):
    return PLAN.model_copy(update={"applications": Applications(**fields)})


@pytest.mark.parametrize(("app", "queries"), [("web", 1), ("unexpected", 0)])
def test_host_is_queried_only_while_it_can_change_the_verdict(world, app, queries):
    health = world.wait(lambda _: [pod(app=app, is_ready=False)])
    assert health.waited_s >= GRACE_PERIOD_S
    assert world.container_queries == queries


def test_host_is_queried_again_for_a_new_container(world):
    def pods_at(now_s):
        if now_s < 10:
            return [pod(is_ready=False)]
        world.containers = ["b" * 64]
        return [pod(started_s=10, containerID=f"containerd://{'b' * 64}")]

    assert world.wait(pods_at).back == 1
    assert world.container_queries == 2


def test_pod_that_has_not_started_gives_its_latest_warning(world):
    def event(seconds, reason):
        return {"lastTimestamp": at(seconds), "reason": reason, "message": "no", "involvedObject": {"name": "web-5d-x"}}

    world.others_at = lambda _: {"events": [event(9, "FailedMount"), event(5, "FailedAttachVolume")]}
    health = world.wait(lambda _: [pod(is_ready=False, state={})])
    assert health.not_back[0].reason.endswith("has not started on master-1: FailedMount: no")


def moved_disk(**fields):
    return plan_with(moved_disks=(MovedDisk(driver="ebs", handle="a", volume="pv", claim="shop/data", **fields),))


def test_ready_pod_with_a_stale_attachment_is_unconfirmed(world):
    web = pod()
    web["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": "data"}}]
    health = world.wait(lambda _: [web], moved_disk(stale=("master-1",)))
    assert health.back == 0
    assert "another disk" in health.unconfirmed[0].reason
    assert health.disks[0].pods == ("web-5d-x",)


def test_unrecorded_disk_is_detached_only_after_its_host_has_unmounted_it(world):
    staged = "/plugins/kubernetes.io/csi/ebs/0a"
    mounted = {"disks": f'1 {staged} {{"driverName":"ebs","volumeHandle":"a"}}', "disk_mounts": f"{staged}/globalmount"}
    answers = [{}, mounted, {"disks": ""}]
    world.disks_at = lambda _: answers.pop(0)
    health = world.wait(lambda _: [pod(is_ready=bool(world.sent))], moved_disk(unrecorded={"master-1": ""}))
    assert world.sent == [(6, "POST"), (6, "DELETE")]
    assert health.disks == ()


def test_disk_that_a_silent_host_may_mount_is_left_to_the_operator(world):
    world.disks_at = lambda _: {"disks": ""}
    health = world.wait(lambda _: [pod()], moved_disk(unrecorded={"master-1": "", "lost": ""}))
    assert world.sent == []
    assert list(health.disks[0].unrecorded) == ["master-1", "lost"]


def test_untouched_pod_needs_no_wait(world):
    health = world.wait(lambda _: [pod()])
    assert health.back == 1
    assert health.waited_s == 0
    assert unhealthy_error(health, IN_RUNBOOK) is None


@pytest.mark.parametrize(
    ("pods", "reason", "waited_s"),
    [
        ([pod(containerID="containerd://old")], "has a stale status", LIMIT_S),
        ([pod(is_ready=False)], "is running, but not ready", LIMIT_S),
        ([pod(node="dead")], "kubelet does not renew", 0),
        ([pod(node="")], "is Pending", GRACE_PERIOD_S),
        ([pod() | {"spec": {"schedulerName": "orchestrator-parked"}}], "is parked", 0),
        ([pod(state={"waiting": {"reason": "ErrImagePull", "message": "gone"}})], "ErrImagePull: gone", GRACE_PERIOD_S),
        ([], "has not created 1 pod", GRACE_PERIOD_S),
    ],
)
def test_waits_only_as_long_as_it_can_help(world, pods, reason, waited_s):
    health = world.wait(lambda _: pods)
    assert reason in health.not_back[0].reason
    assert health.waited_s == waited_s
    assert unhealthy_error(health, IN_RUNBOOK).exit_code == 20


@pytest.mark.parametrize(("lasts_s", "exit_code"), [(1, 1), (14, 2), (4, 0)])
def test_crash_loop_never_counts_and_ends_the_wait(world, lasts_s, exit_code):
    health = world.wait(lambda now_s: [crashing(now_s, lasts_s, exit_code)])
    assert f"exit code {exit_code}, 2 restarts" in health.not_back[0].reason
    assert health.waited_s < 60


NO_IMAGE = pod(is_ready=False, state={"waiting": {"reason": "ImagePullBackOff", "message": "gone"}})
UNSCHEDULABLE = {"conditions": [{"type": "PodScheduled", "status": "False", "message": "no room"}]}


@pytest.mark.parametrize(
    ("pods_at", "is_waiting"),
    [
        (lambda _: [NO_IMAGE], True),
        (lambda now_s: [crashing(now_s)], True),
        (lambda _: [pod(node="") | {"status": UNSCHEDULABLE}], True),
        (lambda _: [pod()], False),
        (lambda _: [pod(is_ready=False)], False),
        (lambda _: [pod(node="dead")], False),
        (lambda _: [pod(node="foreign")], False),
        (lambda now_s: [NO_IMAGE if now_s < 20 else pod()], False),
    ],
)
def test_only_a_workload_that_is_known_to_fail_waits_for_the_operator(world, pods_at, is_waiting):
    plan = plan_with(ready=ready("web"))

    error = waiting_error(plan, world.wait(pods_at, plan), IN_RUNBOOK)

    assert (error is not None) is is_waiting
    if error:
        assert error.exit_code == 21
        assert "do not repeat the restore" in error.message
        assert error.tasks[0].step.command == "kubectl describe -n shop pod/web-5d-x"


@pytest.mark.parametrize("relisted_s", [45, 100, 145])
def test_a_controller_that_crashes_until_kube_proxy_has_relisted_waits_for_nobody(world, relisted_s):
    def pods_at(now_s):
        return [crashing(now_s) if now_s < relisted_s else pod(started_s=relisted_s)]

    plan = plan_with(ready=ready("web"))

    health = world.wait(pods_at, plan)

    assert not health.not_back
    assert waiting_error(plan, health, IN_RUNBOOK) is None


def test_a_workload_that_was_not_known_to_be_ready_waits_for_nobody(world):
    assert waiting_error(PLAN, world.wait(lambda _: [NO_IMAGE]), IN_RUNBOOK) is None


@pytest.mark.parametrize(("started_s", "is_waiting"), [(-900, True), (5, False)])
def test_a_blind_node_waits_until_it_was_rebooted(world, started_s, is_waiting):
    health = world.wait(lambda _: [pod(node="foreign", started_s=started_s)], blind_nodes=("foreign",))

    assert (waiting_error(PLAN, health, IN_RUNBOOK) is not None) is is_waiting


def test_application_may_crash_until_its_database_is_ready(world):
    def pods_at(now_s):
        database = pod(app="db", started_s=70, is_ready=now_s >= 70)
        return [database, crashing(min(now_s, 69)) if now_s < 140 else pod(started_s=140)]

    world.desired["db"] = 1
    assert world.wait(pods_at).is_healthy


def test_pod_on_an_unknown_host_counts_only_with_a_new_status(world):
    health = world.wait(lambda _: [pod(node="foreign")])
    assert "foreign could not be queried" in health.unconfirmed[0].reason
    assert health.waited_s == 0
    assert unhealthy_error(health, IN_RUNBOOK)
    assert world.wait(lambda _: [pod(node="foreign", started_s=1)]).is_healthy


def test_kept_pod_on_an_unknown_host_counts_with_its_live_status(world):
    kept = ProtectiveWrite(kind=WriteKind.CARRY_POD, name="shop/web-5d-x", is_from_live=True)
    plan = PLAN.model_copy(update={"placement": Placement(writes=(kept,))})
    assert world.wait(lambda _: [pod(node="foreign")], plan).is_healthy


@pytest.mark.parametrize(("was_ready", "desired"), [(1, 2), (2, 1)])
def test_expects_no_more_than_was_ready_and_is_wanted(world, was_ready, desired):
    world.desired = {"web": desired, "broken": 1}
    assert world.wait(lambda _: [pod(is_ready=False), pod()], plan_with(ready=ready("web", was_ready))).is_healthy


def test_ready_pods_do_not_confirm_a_workload_whose_secret_is_reverted(world):
    doubted = ready("web")[0].model_copy(update={"doubt": "gets older data from Secret shop/login"})
    health = world.wait(lambda _: [pod()], plan_with(ready=(doubted,)))
    assert health.back == 0
    assert "Secret shop/login" in health.unconfirmed[0].reason
    assert health.waited_s == 0


def test_rollback_expects_what_ran_before_the_restore(world):
    plan = plan_with(ready=ready("web"), ready_before=ready("newer"))
    health = world.wait(lambda _: [pod()], plan.model_copy(update={"kind": PlanKind.ROLLBACK, "undoes": "a"}))
    assert [workload.name for workload in health.not_back] == ["newer"]


def test_large_cluster_is_listed_once_in_pages_that_fit(world):
    world.desired["many"] = 600
    world.largest_page = 200
    assert world.wait(lambda _: [pod(app="many")] * 600 + [pod(started_s=0)]).back == 2
    assert world.paths.count("/api/v1/pods") == 6


@pytest.mark.parametrize("item", [None, {}, pod(state=3), pod(restartCount=float("inf"))])
def test_malformed_list_is_not_healthy(world, item):
    assert world.wait(lambda _: [item]).unchecked == ("the workloads cannot be listed: its response is malformed",)


def test_without_credentials_nothing_is_queried_or_confirmed(world):
    server = SERVER.model_copy(update={"unasked": "no kubeconfig"})
    assert unhealthy_error(world.wait(None, server=server), IN_RUNBOOK)
    assert world.wait(None, plan_with(ready=ready("web")), server).unchecked
    assert not world.paths


def test_interruption_keeps_the_findings(world):
    def pods_at(now_s):
        if now_s > 10:
            asyncio.current_task().cancel()
            asyncio.get_running_loop().call_soon(setattr, world.cluster.stop, "signal_number", signal.SIGINT)
        return [NO_IMAGE]

    health = world.wait(pods_at, plan_with(ready=ready("web")))
    assert health.not_back
    assert waiting_error(PLAN, health, IN_RUNBOOK) is None
    assert "interrupted" in health.unchecked[0]


def test_result_and_report_name_what_needs_attention(world):
    effect = Effect(kind=EffectKind.RUNS_AGAIN, subject="Job shop/<mail>", what="runs again")
    protection = Protection(
        base_sha256="0" * 64, writes=(ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name="shop/pay"),)
    )
    plan = plan_with(effects=(effect,)).model_copy(update={"protection": protection})
    run = CompletedRun(plan, RunResult(), 0, health=world.wait(lambda _: [pod(node="dead")]))
    lines = dict(replace(run, render=lambda step: step.command, kubectl=IN_RUNBOOK).lines())
    assert lines["result"].endswith("; but 1 workload is not ready")
    assert lines["not ready"].startswith("Deployment shop/web, 0 of 1 ready")
    assert lines["next"] == "kubectl describe -n shop pod/web-5d-x"
    assert "shop/pay" in lines["held back"]
    assert run.document().healthy is False
    assert "pay" in run.document().held_back[0].command
    page = render_report(read_templates(), HTML_TEMPLATE, make_report(plan, (), at(0), 0, end=run))
    assert 'class="verdict open"' in page
    assert "Job shop/&lt;mail&gt;: runs again" in page


def database_health(world, others_at, system="CloudNativePG", kind="PostgresCluster", state="unchanged"):
    world.others_at = others_at
    leader = Leader(system=system, kind=kind, name="shop/web", state=state, workloads=("Deployment/web",))
    return world.wait(lambda _: [pod()], plan_with(ready=ready("web"), leaders=(leader,)))


def postgres_cluster(is_ready, since_s, annotations=()):
    condition = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": at(since_s)}
    return {"metadata": {"annotations": dict(annotations)}, "status": {"conditions": [condition]}}


def test_a_databases_restored_condition_confirms_nothing(world):
    lease = {"spec": {"acquireTime": at(-900), "renewTime": at(-300)}}

    health = database_health(world, lambda _: {"clusters": [postgres_cluster(True, -900)], "leases": [lease]})

    assert len(health.unconfirmed) == health.total == 1


def test_a_databases_condition_counts_once_its_operator_has_worked(world):
    def others_at(now_s):
        lease = {"spec": {"acquireTime": at(0), "renewTime": at(now_s)}}
        return {"clusters": [postgres_cluster(True, -900)], "leases": [lease]}

    health = database_health(world, others_at)

    assert health.is_healthy
    assert health.waited_s >= 15


def test_the_wait_outlasts_a_failover_with_ready_pods(world):
    health = database_health(world, lambda now_s: {"clusters": [postgres_cluster(now_s >= 90, 0)]})

    assert health.is_healthy
    assert health.waited_s >= 90


def test_a_database_whose_primary_was_unknown_stays_unconfirmed(world):
    health = database_health(world, lambda _: {"clusters": [postgres_cluster(True, 0)]}, state="unknown")

    assert len(health.unconfirmed) == 1


def test_a_fenced_database_is_not_waited_for(world):
    fenced = postgres_cluster(True, -900, {"cnpg.io/fencedInstances": '["*"]'})

    health = database_health(world, lambda _: {"clusters": [fenced]})

    assert len(health.not_back) == 1
    assert health.waited_s == 0


@pytest.mark.parametrize(("renewed_s", "is_healthy"), [(-300, False), (0, True)])
def test_patroni_is_ready_once_its_leader_renews_the_lock(world, renewed_s, is_healthy):
    lock = {"metadata": {"annotations": {"leader": "web-0", "renewTime": at(renewed_s)}}}

    health = database_health(world, lambda _: {"endpoints": [lock]}, "Patroni", "Endpoints")

    assert health.is_healthy is is_healthy
