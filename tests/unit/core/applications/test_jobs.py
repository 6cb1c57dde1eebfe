import json
from dataclasses import replace

import pytest

from orchestrator.core.applications.forecast import forecast_applications, no_forecast
from orchestrator.core.applications.later_work import later_jobs
from orchestrator.core.applications.writes import new_values
from orchestrator.core.inventory.kubectl import IN_RUNBOOK
from orchestrator.core.model.applications import ProtectiveWrite, RestoredObjects, WriteKind
from orchestrator.core.model.plan import PlanKind
from orchestrator.core.report.plan.applications import check_lines, release_lines
from orchestrator.core.report.plan.protection import protection_lines
from orchestrator.kubernetes.outlines import patch_object
from tests.unit.core.applications.objects import (
    NOW_S,
    effects,
    forecast_input,
    plan_of,
    pod,
    protect,
    protected,
    running,
    store,
    stored,
)

COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}], "completionTime": "2030-01-02T01:00:00Z"}
FAILED = {"conditions": [{"type": "Failed", "status": "True"}]}
STARTED = {"startTime": "2030-01-01T00:00:00Z"}
ACTIVE = {"active": [{"name": "pay", "uid": "shop/pay"}], "lastScheduleTime": "2030-01-02T02:00:00Z"}


def job(status=None, **metadata):
    return stored("Job", "shop/pay", {"completions": 9}, status, **metadata)


def shard(index, **spec):
    return pod(f"pay-{index}-bbbbb", "Job pay", restartPolicy="OnFailure", **spec)


def cron_job(status=ACTIVE, **spec):
    return stored("CronJob", "shop/night", {"schedule": "0 2 * * *", **spec}, status)


@pytest.mark.parametrize("pods", [None, []])
def test_a_finished_job_gets_its_status_and_nothing_is_held_back(pods):
    forecast, restored = protect(forecast_input([job({"active": 1}), shard(0)], [job(COMPLETE), shard(0)], pods))

    assert json.loads(restored.value("Job", "shop/pay"))["status"] == COMPLETE
    assert not restored.get("Job", "shop/pay").spec.suspend
    assert not restored.names("Pod")
    assert forecast.applications.effects == ()
    assert release_lines(plan_of(forecast), IN_RUNBOOK) == ()
    assert not any(write.is_from_live for write in forecast.writes)


def test_only_the_pods_of_completed_indexes_are_removed():
    current = job({"succeeded": 4, "completedIndexes": "1,3-5"})
    pods = [running("pay-0-bbbbb"), running("pay-7-ccccc")]

    forecast, restored = protect(forecast_input([job(), *map(shard, range(7))], [current], pods))

    assert restored.get("Job", "shop/pay").status.completedIndexes == "1,3-5"
    assert sorted(restored.names("Pod")) == [f"shop/pay-{index}-bbbbb" for index in (0, 2, 6)]
    assert [effect.kind for effect in forecast.applications.effects] == ["cut-off"]


@pytest.mark.parametrize(
    ("live", "pods"),
    [
        ([job({"succeeded": 1}), shard(1)], [running("pay-1-bbbbb")]),
        ([job({"succeeded": 1}), shard(1), stored("Node", "w1")], None),
        ([job(COMPLETE, uid="another")], [running("pay-1-bbbbb")]),
        (None, [running("pay-1-bbbbb")]),
        (None, None),
    ],
)
def test_a_pod_that_may_still_run_is_not_stopped_and_the_plan_keeps_its_warning(live, pods):
    forecast, _ = protect(forecast_input([job(), shard(0), shard(1), stored("Node", "w1")], live, pods))

    assert forecast.writes == ()
    assert [effect.kind for effect in forecast.applications.effects] == ["runs-again"]


def test_a_run_that_its_cron_job_has_pruned_is_removed():
    live = [cron_job(ACTIVE | {"lastSuccessfulTime": "2030-01-02T02:01:00Z"})]

    forecast, restored = protect(forecast_input([cron_job(), job(owner="CronJob night"), shard(0)], live, []))

    assert not restored.names("Job")
    assert not restored.names("Pod")
    assert release_lines(plan_of(forecast), IN_RUNBOOK) == ()


def test_a_run_that_is_held_back_does_not_block_its_cron_job():
    _, restored = protect(forecast_input([cron_job(), job(owner="CronJob night"), shard(0)], None, []))

    assert restored.get("Job", "shop/pay").spec.suspend
    assert not restored.get("CronJob", "shop/night").status.active


def test_a_cron_job_stays_suspended_and_keeps_its_last_run():
    older = cron_job({"lastScheduleTime": "2030-01-01T02:00:00Z"})

    current = cron_job(ACTIVE | {"lastSuccessfulTime": "2030-01-02T02:01:00Z"}, suspend=True)

    forecast, restored = protect(forecast_input([older], [current]))

    written = json.loads(restored.value("CronJob", "shop/night"))
    assert written["spec"]["suspend"]
    assert written["status"] == {"lastScheduleTime": "2030-01-02T02:00:00Z"}
    ((_, command),) = release_lines(plan_of(forecast), IN_RUNBOOK)
    assert command == "kubectl -n shop get cronjob/night"


@pytest.mark.parametrize(
    ("live", "pods", "what"),
    [
        ([job(uid="another")], None, "the snapshot has an older Job of that name"),
        (None, [running("pay-ccccc")], "the snapshot lacks 1 running pod"),
    ],
)
def test_a_running_job_under_an_old_jobs_name_is_reported(live, pods, what):
    (effect,) = effects([job(COMPLETE)], live, pods)

    assert effect.endswith(what)


def test_a_job_of_another_api_group_is_not_the_built_in_one():
    snapshot = [job(), pod("pay-task-0", "Job.batch.volcano.sh pay", restartPolicy="Never")]

    forecast, restored = protect(forecast_input(snapshot, [job(COMPLETE)], []))

    assert restored.names("Pod")
    assert [effect.subject for effect in forecast.applications.effects] == ["Job.batch.volcano.sh shop/pay"]


@pytest.mark.parametrize(
    ("policy", "is_signalled"),
    [({"restarted_nodes": ["w1"]}, True), ({"stops_for_volumes": True}, True), ({"restarted_nodes": ["w2"]}, False)],
)
def test_the_result_lists_a_job_that_the_run_signals(policy, is_signalled):
    snapshot = [job(), shard(0, volumes=[{"persistentVolumeClaim": {"claimName": "data"}}])]

    forecast, _ = protect(forecast_input(snapshot, snapshot, [running("pay-0-bbbbb")], **policy))

    assert any("Complete without having" in text for _, text in check_lines(plan_of(forecast))) == is_signalled


def test_a_rollback_names_the_jobs_that_the_restore_has_cut_off():
    applications = forecast_applications(forecast_input([], [job()])).applications

    (effect,) = applications.after_rollback().effects

    assert effect.subject == "Job shop/pay"
    assert effect.kind == "false-success"


def kinds(given):
    return {write.kind for write in protect(given)[0].writes}


@pytest.mark.parametrize("owner", ["", "CronJob night"])
@pytest.mark.parametrize(
    ("status", "fields"),
    [
        (FAILED, {}),
        (COMPLETE, {"restores_volumes": True}),
        ({"succeeded": 1, "completedIndexes": "0"}, {"restores_volumes": True}),
    ],
)
def test_work_that_has_failed_or_may_be_reverted_is_suspended(status, fields, owner):
    given = forecast_input([job(STARTED, owner=owner), shard(0)], [job(status, owner=owner)], [], **fields)

    forecast, restored = protect(given)

    assert restored.get("Job", "shop/pay").spec.suspend
    assert not restored.get("Job", "shop/pay").status.conditions
    assert not restored.get("Job", "shop/pay").status.succeeded
    assert not restored.get("Job", "shop/pay").status.HasField("startTime")
    assert not restored.names("Pod")
    assert any(write.awaits_operator for write in forecast.writes) is (not owner)


def test_a_suspension_in_an_older_plan_changes_nothing_else_so_that_its_copy_keeps_its_hash():
    snapshot = forecast_input([job(STARTED)]).snapshot
    write = ProtectiveWrite(kind=WriteKind.SUSPEND_JOB, name="shop/pay", awaits_operator=True)

    (value,) = new_values([write], snapshot, None).values()

    assert value == patch_object("Job", snapshot.value("Job", "shop/pay"), {"spec": {"suspend": True}})


def suspended_job():
    return stored("Job", "shop/pay", {"suspend": True})


@pytest.mark.parametrize("may_be_restored", [False, True])
def test_a_suspended_job_stays_so_and_waits_only_if_an_earlier_restore_may_have_suspended_it(may_be_restored):
    (write,) = protect(forecast_input([job()], [suspended_job()], [], may_be_restored=may_be_restored))[0].writes

    assert write.kind == "suspend-job"
    assert write.awaits_operator is may_be_restored


RAN = RestoredObjects(jobs=("shop/pay",), cron_jobs={"shop/night": 0})
HELD = RestoredObjects(suspended_jobs=("shop/pay",))
ABSENT = RestoredObjects()


@pytest.mark.parametrize(
    ("live", "restored", "expected"),
    [
        ([job(COMPLETE)], RAN, {"finish-job"}),
        ([job(COMPLETE)], HELD, {"finish-job"}),
        ([cron_job()], RAN, {"suspend-job", "forget-run"}),
        ([cron_job()], ABSENT, set()),
        ([suspended_job()], RAN, {"suspend-job", "forget-run"}),
        ([suspended_job()], HELD, set()),
        ([job(), cron_job(suspend=True)], RAN, {"suspend-cron-job"}),
        ([job(), cron_job(suspend=True)], HELD, set()),
        (None, RAN, {"suspend-job", "forget-run"}),
        (None, HELD, set()),
        (None, ABSENT, set()),
    ],
)
def test_a_rollback_uses_only_what_has_happened_since_the_restore(live, restored, expected):
    before = [cron_job(), job(owner="CronJob night")]

    assert kinds(forecast_input(before, live, [], rolled_back=restored)) == expected


@pytest.mark.parametrize(("restored_s", "expected"), [(0, {"skip-runs"}), (int(NOW_S) - 3630, set())])
def test_a_run_that_the_restore_has_only_skipped_is_not_skipped_by_its_rollback(restored_s, expected):
    before = cron_job({"lastScheduleTime": "2030-01-01T02:00:00Z"})
    restored = RestoredObjects(cron_jobs={"shop/night": restored_s})

    assert kinds(forecast_input([before], [cron_job()], rolled_back=restored)) == expected


def ended(name):
    return replace(running(name), containers=())


DUE = {"lastScheduleTime": "2030-01-01T02:00:00Z"}
LAST_RUN = f"night-{int(NOW_S - 3630) // 60}-bbbbb"


@pytest.mark.parametrize("pods", [None, [], [ended("pay-bbbbb"), ended(LAST_RUN)]])
def test_without_live_objects_a_missing_log_proves_nothing(pods):
    assert kinds(forecast_input([job(), cron_job(DUE)], None, pods)) == {"suspend-job", "skip-runs"}


def pending_pod(node="w1"):
    kind, name, content = shard(0, node=node)
    return kind, name, content | {"status": {"phase": "Pending"}}


LAGGING = {"live_note": "master-1 has no quorum"}
UNSTARTED = {"unstarted_pods": ["shop/pay-0-bbbbb"]}


@pytest.mark.parametrize(
    ("snapshot", "live", "pods", "fields", "is_suspended"),
    [
        pytest.param([pending_pod()], None, [ended("pay-0-bbbbb")], UNSTARTED, False, id="wrong image"),
        pytest.param([pending_pod()], None, [], UNSTARTED, False, id="missing Secret"),
        pytest.param([pending_pod()], None, [ended("pay-0-bbbbb")], {}, True, id="has run since"),
        pytest.param([pending_pod()], None, [], {}, True, id="was deleted since"),
        pytest.param([shard(0)], None, [], UNSTARTED, True, id="recreated by an earlier restore"),
        pytest.param([pending_pod()], [job(), pending_pod()], [], LAGGING, False, id="kubelet never saw it"),
        pytest.param([shard(0)], [job(), shard(0)], [ended("pay-0-bbbbb")], LAGGING, False, id="kubelet reports it"),
        pytest.param([shard(0)], [job(), shard(0)], [], LAGGING, True, id="the member has missed its end"),
        pytest.param([shard(0)], [job()], [running("pay-0-ccccc")], LAGGING, False, id="its successor runs"),
        pytest.param([], [job()], [ended("pay-bbbbb")], LAGGING, True, id="a newer pod has ended in the outage"),
        pytest.param([pending_pod("")], [job(), pending_pod("")], [ended("pay-0-bbbbb")], LAGGING, True, id="unbound"),
        pytest.param([], [job({"active": 1})], [], LAGGING, True, id="a newer pod has left no log"),
        pytest.param([], [job({"failed": 1})], [ended("pay-bbbbb")], LAGGING, False, id="it waits for a retry"),
    ],
)
def test_without_current_objects_only_a_job_that_may_have_finished_is_suspended(
    snapshot, live, pods, fields, is_suspended
):
    assert ("suspend-job" in kinds(forecast_input([job(), *snapshot], live, pods, **fields))) is is_suspended


@pytest.mark.parametrize(
    ("run", "last_success", "is_listed"),
    [
        (COMPLETE, None, False),
        (FAILED, None, True),
        ({"active": 1}, None, True),
        (None, "2030-01-02T02:01:00Z", False),
        (None, "2030-01-01T02:01:00Z", True),
    ],
)
def test_the_result_offers_a_skipped_run_unless_it_has_succeeded(run, last_success, is_listed):
    live = [cron_job(ACTIVE | {"lastSuccessfulTime": last_success})]
    if run is not None:
        live.append(stored("Job", f"shop/{LAST_RUN.removesuffix('-bbbbb')}", {}, run))

    forecast, _ = protect(forecast_input([cron_job(DUE)], live))

    assert [write.kind for write in forecast.writes] == ["skip-runs"]
    assert bool(release_lines(plan_of(forecast), IN_RUNBOOK)) is is_listed


def test_a_job_that_waits_for_the_operator_comes_first_and_says_why():
    plan = plan_of(
        protect(
            forecast_input(
                [cron_job(DUE), job()], [cron_job(), job(FAILED), stored("Job", f"shop/{LAST_RUN[:-6]}", {}, FAILED)]
            )
        )[0]
    )

    (sentence, _), *_ = release_lines(plan, IN_RUNBOOK)

    assert sentence.startswith("Job shop/pay is suspended, because it has failed")
    assert protection_lines(plan)[0] == ("protection", "suspends Job shop/pay, which you must then delete or resume")


def write_later(snapshot, current, **changes):
    """The plan saw the Job as in the snapshot, and the masters have recorded ``current``."""
    plan = plan_of(protect(forecast_input(snapshot, snapshot))[0]).model_copy(update=changes)
    value = current and store([current]).value("Job", "shop/pay")
    return later_jobs(plan, store(snapshot), {("Job", "shop/pay"): value}, NOW_S)


@pytest.mark.parametrize(
    ("current", "pod_count", "is_suspended"),
    [
        (job({"succeeded": 1}), 2, False),
        (job({"succeeded": 1}), 1, True),
        (job(FAILED), 2, True),
        (job(uid="another"), 2, True),
        (suspended_job(), 2, True),
        (None, 2, True),
    ],
)
def test_a_late_write_never_stops_a_pod_that_may_be_working(current, pod_count, is_suspended):
    work = write_later([job(), *map(shard, range(pod_count))], current)

    assert {write.kind for write in work.writes} == ({"suspend-job", "remove-pod"} if is_suspended else set())
    assert bool(work.gaps) is not is_suspended


def test_a_rollback_without_live_objects_removes_no_job_late():
    snapshot = [cron_job(), job(owner="CronJob night")]

    assert write_later(snapshot, None).writes
    assert not write_later(snapshot, None, kind=PlanKind.ROLLBACK, undoes="earlier").writes


def test_a_failed_forecast_holds_back_what_is_unknown():
    given = protected(forecast_input([job(), cron_job(DUE)]))

    assert {write.kind for write in no_forecast(given, "it timed out").writes} == {"suspend-job", "skip-runs"}
