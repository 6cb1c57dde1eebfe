"""Controllers that keep local time, and those of Kubernetes 1.20."""

from dataclasses import replace
from datetime import timedelta
from random import Random

import pytest

from orchestrator.core.applications.cron import latest_slot
from orchestrator.core.applications.forecast import forecast_applications
from orchestrator.core.applications.jobs import has_old_job_controllers
from orchestrator.core.model.settings import PlannedSettings
from orchestrator.core.report.plan.applications import effects_to_check
from orchestrator.core.text import format_utc
from tests.unit.core.applications.objects import NOW_S, forecast_input, plan_of, pod, protect, running, stored

OLD = {"has_old_job_controllers": True}
DAY_S = int(timedelta(days=1).total_seconds())


def cron_job(schedule, last_s, **spec):
    return stored("CronJob", "shop/night", {"schedule": schedule, **spec}, {"lastScheduleTime": format_utc(last_s)})


def recorded_s(copy):
    return copy.get("CronJob", "shop/night").status.lastScheduleTime.seconds


def test_without_etcd_no_run_repeats_and_none_of_the_outage_is_lost_in_any_time_zone():
    for seed in range(200):
        random = Random(seed)
        zone = random.choice(("UTC", "Asia/Tokyo", "America/Los_Angeles", "Asia/Kolkata", "Asia/Kathmandu"))
        schedule = random.choice(("0 2 * * *", "30 9-17 * * *", "0 */6 * * *", "15 0 * * 3", "0 0 1 * *"))
        stopped_s = int(NOW_S) - random.randrange(DAY_S)
        known_s = latest_slot(schedule, zone, 0, stopped_s - random.randrange(2 * DAY_S))

        _, copy = protect(forecast_input([cron_job(schedule, known_s)], stopped_s=stopped_s))

        due_s = latest_slot(schedule, zone, stopped_s, NOW_S)
        assert latest_slot(schedule, zone, recorded_s(copy), NOW_S) == due_s, seed
        assert known_s <= recorded_s(copy) <= stopped_s, seed


def test_a_last_write_in_the_future_is_not_recorded():
    _, copy = protect(forecast_input([cron_job("0 2 * * *", NOW_S - DAY_S - 3630)], stopped_s=NOW_S + DAY_S))

    assert recorded_s(copy) == NOW_S


@pytest.mark.parametrize(
    ("serving", "stored_versions", "is_old"),
    [(("1.20.3",), (), True), (("v1.22.0", "1.21.9"), (), True), (("1.22.1",), ("1.21.1",), False), ((), (), False)],
)
def test_the_servers_of_the_restored_data_decide(serving, stored_versions, is_old):
    settings = PlannedSettings(serving_versions=serving, snapshot_versions=stored_versions)

    assert has_old_job_controllers(settings) is is_old


def test_an_old_cluster_says_that_a_job_runs_again_and_leaves_it_alone():
    failed = stored("Job", "shop/pay", {}, {"conditions": [{"type": "Failed", "status": "True"}]})

    forecast, _ = protect(forecast_input([stored("Job", "shop/pay"), pod("pay-bbbbb", "Job pay")], [failed], [], **OLD))

    assert forecast.writes == ()
    (effect,) = forecast.applications.effects
    assert effect.what.startswith("will run again")
    assert effect.what.endswith("cannot be suspended")
    assert effects_to_check(plan_of(forecast)) == (effect,)


def test_an_old_cluster_does_not_repeat_the_run_of_a_deleted_cron_job():
    clean_up = [stored("Job", "shop/night-1", owner="CronJob night"), pod("night-1-bbbbb", "Job night-1")]

    _, copy = protect(forecast_input([cron_job("0 2 * * *", NOW_S - 3630), *clean_up], [], [], **OLD))

    assert not copy.names("Job")
    assert not copy.names("Pod")


@pytest.mark.parametrize("protects", [True, False])
@pytest.mark.parametrize("ran_s", [None, NOW_S - 90, NOW_S - 9030])
@pytest.mark.parametrize("schedule", ["* * * * *", "@every 1m"])
def test_an_old_controller_is_left_one_missed_run(schedule, ran_s, protects):
    live = ran_s and [cron_job(schedule, ran_s)]
    given = forecast_input([cron_job(schedule, NOW_S - DAY_S - 30)], live, stopped_s=NOW_S - 60, may_edit=True, **OLD)

    writes = protect(given)[0].writes if protects else forecast_applications(given).writes

    (write,) = writes
    assert format_utc(NOW_S - 90) <= write.argument < format_utc(NOW_S - 30)


@pytest.mark.parametrize(("schedule", "spec"), [("0 * * * *", {}), ("* * * * *", {"startingDeadlineSeconds": 600})])
def test_an_old_controller_that_will_not_give_up_needs_no_edit(schedule, spec):
    snapshot = [cron_job(schedule, NOW_S - DAY_S - 30, **spec)]

    assert protect(forecast_input(snapshot, snapshot, **OLD))[0].writes == ()


@pytest.mark.parametrize(("suffix", "has_run"), [(-3630, True), (-3617, False)])
def test_a_pod_may_have_the_time_of_its_run_in_seconds(suffix, has_run):
    ended = replace(running(f"night-{int(NOW_S + suffix)}-bbbbb"), containers=())

    _, copy = protect(forecast_input([cron_job("0 2 * * *", NOW_S - DAY_S - 3630)], None, [ended]))

    assert (recorded_s(copy) == NOW_S - 3630) is has_run
