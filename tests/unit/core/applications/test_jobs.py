import json

import pytest

from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.model.applications import Protection
from orchestrator.core.report.plan.applications import check_lines, release_lines
from tests.support import builders
from tests.unit.core.applications.objects import effects, forecast_input, pod, protect, running, stored

COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}], "completionTime": "2030-01-02T01:00:00Z"}
ACTIVE = {"active": [{"name": "pay", "uid": "shop/pay"}], "lastScheduleTime": "2030-01-02T02:00:00Z"}


def job(status=None, **metadata):
    return stored("Job", "shop/pay", {"completions": 9}, status, **metadata)


def shard(index, **spec):
    return pod(f"pay-{index}-bbbbb", "Job pay", restartPolicy="OnFailure", **spec)


def cron_job(status=ACTIVE, **spec):
    return stored("CronJob", "shop/night", {"schedule": "0 2 * * *", **spec}, status)


def plan_of(forecast):
    protection = Protection(base_sha256="0" * 64, writes=forecast.writes)
    return builders.plan().model_copy(update={"applications": forecast.applications, "protection": protection})


@pytest.mark.parametrize("pods", [None, []])
def test_a_finished_job_gets_its_status_and_nothing_is_held_back(pods):
    forecast, restored = protect(forecast_input([job({"active": 1}), shard(0)], [job(COMPLETE), shard(0)], pods))

    assert json.loads(restored.value("Job", "shop/pay"))["status"] == COMPLETE
    assert not restored.get("Job", "shop/pay").spec.suspend
    assert not restored.names("Pod")
    assert forecast.applications.effects == ()
    assert release_lines(plan_of(forecast)) == ()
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
    forecast, restored = protect(forecast_input([cron_job(), job(owner="CronJob night"), shard(0)], [cron_job()], []))

    assert not restored.names("Job")
    assert not restored.names("Pod")
    assert release_lines(plan_of(forecast)) == ()


def test_a_run_that_is_held_back_does_not_block_its_cron_job():
    _, restored = protect(forecast_input([cron_job(), job(owner="CronJob night"), shard(0)], None, []))

    assert restored.get("Job", "shop/pay").spec.suspend
    assert not restored.get("CronJob", "shop/night").status.active


def test_a_cron_job_stays_suspended_and_keeps_its_last_run():
    older = cron_job({"lastScheduleTime": "2030-01-01T02:00:00Z"})

    forecast, restored = protect(forecast_input([older], [cron_job(suspend=True)]))

    written = json.loads(restored.value("CronJob", "shop/night"))
    assert written["spec"]["suspend"]
    assert written["status"] == {"lastScheduleTime": "2030-01-02T02:00:00Z"}
    ((_, command),) = release_lines(plan_of(forecast))
    assert command.startswith("kubectl -n shop patch cronjob/night")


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
    applications = forecast_applications(forecast_input([], [job()]), protects=False).applications

    (effect,) = applications.after_rollback().effects

    assert effect.subject == "Job shop/pay"
    assert effect.kind == "false-success"
