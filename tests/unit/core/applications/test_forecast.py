import pytest

from orchestrator.core.applications.cron import latest_slot
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.pod_groups import PodGroups
from orchestrator.core.health.statuses import read_pod
from orchestrator.core.health.workloads import expected_pods, unlisted_workloads
from orchestrator.core.hosts.pods import HostPod
from orchestrator.core.model.applications import EffectKind
from orchestrator.core.report.plan.effects import application_lines
from orchestrator.core.times import to_unix_time
from tests.support import builders
from tests.unit.core.applications.objects import (
    DELETING,
    NOW_S,
    effects,
    forecast_effects,
    forecast_input,
    kinds_and_subjects,
    pod,
    protected,
    pvc,
    running,
    stored,
    volume,
    workload,
)

WEB = [
    workload("Deployment", "web", 2),
    stored("ReplicaSet", "shop/web-5d8", owner="Deployment web"),
    pod("web-5d8-bbbbb", "ReplicaSet web-5d8"),
    pod("web-5d8-ccccc", "ReplicaSet web-5d8"),
]
OLD_WEB = [running("web-5d8-bbbbb"), running("web-5d8-ccccc")]
NEW_WEB = [running("web-7f9-xxxxx", image="app:2"), running("web-7f9-zzzzz", image="app:2")]
JOB = [stored("Job", "shop/pay"), pod("pay-bbbbb", "Job pay", restartPolicy="Never")]
CUT_OFF = "will be interrupted, because the snapshot lacks 1 running pod"
FINISHED_JOB = stored("Job", "shop/pay", status={"conditions": [{"type": "Complete", "status": "True"}]})


def screen(*arguments, shows_all=False, **fields):
    applications = forecast_applications(forecast_input(*arguments, **fields)).applications
    plan = builders.plan().model_copy(update={"applications": applications})
    return [text for _, text in application_lines(plan, shows_all=shows_all)]


def test_an_unchanged_cluster_takes_one_line():
    assert screen(WEB, WEB, OLD_WEB) == ["0 affected, 1 unaffected"]


def test_many_effects_of_one_kind_do_not_hide_another_kind():
    snapshot = [*WEB, *(stored("Job", f"shop/job-{number}") for number in range(50))]

    lines = screen(snapshot, WEB[:2], NEW_WEB)

    assert lines[11] == "and 40 more that may run again; -v lists them"
    assert lines[12] == "Deployment shop/web: down until a pod is ready"
    assert len(screen(snapshot, WEB[:2], NEW_WEB, shows_all=True)) == 52


@pytest.mark.parametrize(("live", "pods"), [(None, NEW_WEB), ([workload("Deployment", "web", 2, "app:2")], None)])
def test_either_the_hosts_or_the_live_data_show_a_rollout(live, pods):
    (effect,) = forecast_effects(WEB, live, pods)

    assert (effect.kind, effect.subject) == (EffectKind.ALL_REPLICAS_STOP, "Deployment shop/web")
    assert "both pods" in effect.what
    assert "app:2 to app:1" in effect.what


def test_a_workload_that_was_scaled_up_keeps_serving():
    (effect,) = forecast_effects(WEB, None, [*OLD_WEB, running("web-5d8-ddddd")])

    assert (effect.kind, effect.subject) == (EffectKind.SOME_REPLICAS_STOP, "Deployment shop/web")
    assert "1 newer" in effect.what
    assert "keep 2" in effect.what


@pytest.mark.parametrize("owner", ["StatefulSet db", "Cluster db"])
@pytest.mark.parametrize(
    ("image", "is_newer"),
    [("library/pg:17", True), ("library/pg:16", False), ("sha256:ab", False), ("pg@sha256:ab", False)],
)
def test_an_image_is_reverted_but_its_volume_is_not(owner, image, is_newer):
    snapshot = [pod("db-0", owner, "pg:16", volumes=[{"persistentVolumeClaim": {"claimName": "data"}}])]

    worst = forecast_effects(snapshot, None, [running("db-0", "another", image)])[0]

    assert worst.subject.endswith(" shop/db")
    assert (worst.kind is EffectKind.OLDER_IMAGE) == is_newer
    assert ("pg:17 to pg:16" in worst.what) == is_newer


@pytest.mark.parametrize(
    ("live", "pods", "expected"),
    [
        ([FINISHED_JOB], None, ["will run again, although it has finished"]),
        ([], [], ["will run again, although it has finished or was deleted"]),
        (None, [], ["may run again, because it had not finished in the snapshot"]),
        (None, None, ["may run again, because it had not finished in the snapshot"]),
        (None, [running("pay-3-ccccc")], ["may run again, because it had not finished in the snapshot", CUT_OFF]),
        (JOB, [running("pay-3-ccccc")], [CUT_OFF]),
        ([stored("Job", "shop/pay", {"suspend": True})], [], ["will run again, although it is currently suspended"]),
        (None, [running("pay-bbbbb")], []),
        (JOB, None, []),
    ],
)
def test_a_job_is_safe_only_if_it_is_seen_to_go_on(live, pods, expected):
    assert effects(JOB, live, pods) == [f"Job shop/pay {what}" for what in expected]


def test_a_directory_of_the_host_does_not_rank_with_a_database():
    snapshot = [pod("agent", volumes=[{"hostPath": {"path": "/var/log"}}])]

    (effect,) = forecast_effects(snapshot, None, [running("agent", "another", "app:2")])

    assert (effect.kind, effect.subject) == (EffectKind.ALL_REPLICAS_STOP, "Pod shop/agent")
    assert "app:2 to app:1" in effect.what
    assert "volumes" in effect.what


def cron_job(day, schedule="0 2 * * *", **spec):
    status = {"lastScheduleTime": f"2030-01-0{day}T02:00:00Z"}
    return [stored("CronJob", "shop/night", {"schedule": schedule, **spec}, status)]


@pytest.mark.parametrize(
    ("snapshot", "live", "stopped_s", "expected"),
    [
        (cron_job(1), cron_job(2), None, ["will repeat its run of 2030-01-02T02:00:00Z"]),
        (cron_job(1), None, NOW_S, ["may repeat the run that was due at 2030-01-02T02:00:00Z"]),
        (cron_job(2, "1 3 * * *"), cron_job(2, "1 3 * * *"), None, []),  # the run sees whether it is still to come
        (cron_job(1), None, NOW_S - 7200, []),  # it fell due during the outage
        (cron_job(1), cron_job(1), NOW_S, []),
        (cron_job(1, "@hourly"), cron_job(2, "@hourly"), NOW_S, []),  # only the run of 03:00 is made up for
        (cron_job(1, startingDeadlineSeconds=60), cron_job(2), NOW_S, []),
        (cron_job(1, suspend=True), None, NOW_S, []),
    ],
)
def test_a_cron_job_repeats_only_a_run_that_has_happened(snapshot, live, stopped_s, expected):
    assert effects(snapshot, live, stopped_s=stopped_s) == [f"CronJob shop/night {what}" for what in expected]


@pytest.mark.parametrize(
    ("schedule", "zone", "expected"),
    [
        ("0 2 * * ?", "Asia/Tokyo", "2030-01-01T17:00:00Z"),
        ("CRON_TZ=Asia/Tokyo @daily", "", "2030-01-01T15:00:00Z"),
        ("@every 10h30m", "", "2030-01-01T21:00:00Z"),
        ("0 1 */2 * wed", "", "2030-01-02T01:00:00Z"),
        ("0 1 * * 1/2", "", "2030-01-02T01:00:00Z"),
        ("0 0 31 2 *", "", None),
        ("unreadable", "", "2030-01-02T03:00:30Z"),
    ],
)
def test_schedules_are_read_as_kubernetes_reads_them(schedule, zone, expected):
    slot_s = latest_slot(schedule, zone, int(to_unix_time("2030-01-01T00:00:00Z")), NOW_S)

    assert slot_s == (expected and to_unix_time(expected))


@pytest.mark.parametrize(
    ("objects", "reason"),
    [
        ([], "the PVC is gone"),
        ([pvc("data", uid="another")], "the PVC is gone"),
        ([pvc("data", **DELETING)], "the PVC is being deleted"),
        ([pvc("data"), stored("Namespace", "shop", **DELETING)], "the namespace is being deleted"),
        ([pvc("data", owner="StatefulSet db")], "the PVC will be garbage-collected with StatefulSet db"),
        (
            [pvc("data", owner="Cluster db"), stored("Custom", "shop/db", **DELETING)],
            "the PVC will be garbage-collected with Cluster db",
        ),
    ],
)
def test_the_snapshot_alone_shows_which_disks_are_deleted(objects, reason):
    effect = forecast_effects([volume("pv", "data"), *objects])[0]
    assert (effect.kind, effect.subject) == (EffectKind.DISK_DELETED, "volume pv")
    assert "shop/data" in effect.what
    assert effect.what.endswith(reason)


def test_the_hosts_alone_show_newer_volumes_and_nodes():
    pods = [running("new-0", volumes=("spare", "made"))]

    found = forecast_effects([volume("spare")], None, pods, workers=["w1"], changed_resources=["/calico"])

    assert kinds_and_subjects(found) == [
        (EffectKind.DISK_UNRESERVED, "volume spare"),
        (EffectKind.EMPTY_DISK, "volume made"),
        (EffectKind.NODE_FORGOTTEN, "Node w1"),
        (EffectKind.REMOVED, "Pod shop/new-0"),
        (EffectKind.NETWORK_RECORDS, "network plugin Calico"),
    ]
    assert all("shop/new-0" in effect.what for effect in found[:2])


@pytest.mark.parametrize(
    ("policy", "pods", "refuses"), [("Fail", [], True), ("Ignore", [], False), ("Fail", OLD_WEB, False)]
)
def test_a_webhook_whose_pods_are_gone_refuses_writes(policy, pods, refuses):
    hook = {"name": "h", "failurePolicy": policy, "clientConfig": {"service": {"namespace": "shop", "name": "web"}}}
    address = {"targetRef": {"namespace": "shop", "name": "web-5d8-bbbbb"}}
    snapshot = [
        *WEB,
        ("MutatingWebhookConfiguration", "guard", {"webhooks": [hook]}),
        ("Endpoints", "shop/web", {"subsets": [{"addresses": [address]}]}),
    ]

    found = kinds_and_subjects(forecast_effects(snapshot, None, pods))

    assert ((EffectKind.WEBHOOK_RETURNS, "webhook guard") in found) == refuses


def test_what_cannot_be_read_is_unknown_and_not_missing():
    sealed = b"k8s:enc:kms:v2:vault:..."
    snapshot = [
        stored("Node", "w1"),
        volume("pv", "data"),
        ("PersistentVolumeClaim", "shop/data", sealed),
        ("Pod", "shop/p", sealed),
    ]

    forecast = forecast_applications(protected(forecast_input(snapshot, live_note="etcd is gone")))

    assert forecast.known_by_node is None
    assert forecast.applications.effects == ()
    no_live_data, silent, unreadable = forecast.applications.unknown
    assert "what runs on w1" in silent
    assert "etcd is gone" in no_live_data
    assert "1 PersistentVolumeClaim object, 1 Pod object" in unreadable


def test_a_rebuild_says_once_what_the_lost_masters_leave_unknown():
    nodes = [stored("Node", name) for name in ("m1", "m2", "w1")]
    given = forecast_input(nodes, None, [], masters=["m1"], lost_nodes=["m2"], live_note="no master has data")

    (unknown,) = forecast_applications(given).applications.unknown

    assert unknown.startswith("unknown: what runs on m1, m2, and changes that are not visible")
    assert "no master has data" in unknown


def test_a_node_whose_pods_are_unknown_is_listed_with_its_own_reason():
    nodes = [stored("Node", name) for name in ("w1", "w2", "w3", "w4")]

    lines = screen(nodes, nodes, [], listed_nodes=["w1", "w2"], lost_nodes=["w3"])

    assert lines[1:] == [
        "unknown: what runs on w2 (the pods could not be listed)",
        "unknown: what runs on w3 (lost, or not part of this run)",
        "unknown: what runs on w4 (not in the inventory)",
    ]


def test_the_hosts_overrule_a_member_that_has_fallen_behind():
    snapshot = [*WEB, *JOB, *cron_job(1)]
    ended = HostPod("uid", "shop", f"night-{int(to_unix_time('2030-01-02T02:00:00Z')) // 60}-bbbbb")
    pods = [*NEW_WEB, ended, running("new-0", volumes=("made",))]

    found = effects(snapshot, snapshot, pods, live_note="it has no quorum", workers=["w1"])

    assert found == effects(snapshot, None, pods, workers=["w1"])
    assert "CronJob shop/night will repeat its run of 2030-01-02T02:00:00Z" in found


def test_a_share_that_a_pod_mounts_directly_is_no_newer_volume():
    snapshot = [pod("app", volumes=[{"name": "share", "nfs": {"server": "filer"}}])]

    assert effects(snapshot, None, [running("app", volumes=("share",))]) == []


def test_work_that_is_interrupted_or_suspended_again_is_reported():
    snapshot = [*JOB, *cron_job(1, suspend=True)]

    found = forecast_effects(snapshot, [*JOB, *cron_job(1)], [running("pay-bbbbb")], restarted_nodes=["w1"])

    assert kinds_and_subjects(found) == [
        (EffectKind.FALSE_SUCCESS, "Job shop/pay"),
        (EffectKind.REMOVED, "CronJob shop/night"),
    ]
    assert "suspended" in found[1].what


def test_the_result_can_wait_for_the_pods_of_any_controller():
    kind, name, content = pod("db-1", "Cluster db", restartPolicy="Always")
    content["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    content["metadata"] |= {"namespace": "shop", "name": "db-1"}

    ready = forecast_applications(forecast_input([(kind, name, content), *JOB])).applications.ready

    assert expected_pods(ready, unlisted_workloads(ready)) == {read_pod(content).workload: 1}


def test_one_unreadable_pod_leaves_only_its_namesake_in_doubt():
    snapshot = [*WEB, workload("StatefulSet", "db"), ("Pod", "shop/db-0", b"damaged")]
    given = forecast_input(snapshot, None, [*OLD_WEB, running("db-0")])

    forecast = forecast_applications(given)

    assert forecast.known_by_node == {"w1": [one.uid for one in OLD_WEB]}
    assert forecast.applications.effects == ()
    assert PodGroups(given).doubtful_by_node == {"w1": [running("db-0")]}


def test_a_stateful_set_of_another_api_group_is_not_the_built_in_one():
    kind, name, content = pod("db-0", "StatefulSet.apps.kruise.io db", restartPolicy="Always")
    content["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    content["metadata"] |= {"namespace": "shop", "name": "db-0"}
    snapshot = [(kind, name, content), volume("pv", "data"), pvc("data", owner="StatefulSet.apps.kruise.io db")]

    applications = forecast_applications(forecast_input(snapshot, snapshot)).applications

    assert applications.effects == ()
    expected = expected_pods(applications.ready, unlisted_workloads(applications.ready))
    assert expected == {("StatefulSet.apps.kruise.io", "shop", "db"): 1}
    assert read_pod(content).workload in expected


@pytest.mark.parametrize(
    ("kind", "name"), [("Namespace", "other"), ("Deployment", "shop/web"), ("CronJob", "shop/night")]
)
def test_an_object_that_was_recreated_is_another_object(kind, name):
    spec = {"suspend": True}

    (effect,) = effects([stored(kind, name, spec)], [stored(kind, name, spec, uid="another")])

    assert "older" in effect


@pytest.mark.parametrize("evidence", ["template", "newer pod", "status", "node", None])
def test_a_runtimes_other_tag_for_an_image_is_no_change(evidence):
    controller = workload("StatefulSet", "db", image="pause:3.10")
    older = pod("db-0", "StatefulSet db", "pause:3.10")
    newer = pod("db-0", "StatefulSet db", "pause:3.10")
    newer[2]["metadata"]["uid"] = "another"
    snapshot = [controller, older]
    if evidence == "status":
        older[2]["status"]["containerStatuses"] = [{"name": "app", "image": "library/pause:3.10.1"}]
    if evidence == "node":
        snapshot.append(stored("Node", "w1", status={"images": [{"names": ["a/pause:3.10.1", "a/pause:3.10"]}]}))
    live = {"template": [controller], "newer pod": [newer]}.get(evidence)

    (effect,) = effects(snapshot, live, [running("db-0", "another", "pause:3.10.1")])

    assert ("pause:3.10" in effect) == (evidence is None)


def test_the_json_subject_of_a_pv_is_the_same_as_in_stored_plans():
    given = forecast_input([volume("spare")], None, [running("new-0", volumes=("spare",))])

    forecast = forecast_applications(given)

    assert forecast.applications.effects[0].subject == "volume spare"


def test_a_volume_is_displayed_as_a_pv():
    assert effects([volume("pv", "data")])[0].startswith("PV pv ")
