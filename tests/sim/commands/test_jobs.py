"""A CronJob with a role, from the command to the result: what the member and the masters' records show of its work."""

import pytest

from orchestrator.core.times import to_unix_time
from tests.sim.commands.site import simulate
from tests.unit.core.applications.objects import stored

BEFORE = "2026-11-21T02:00:00Z"
RAN = "2026-11-22T02:00:00Z"
RULES = [
    {"apiGroups": [""], "resources": ["secrets"], "verbs": ["*"]},
    {"apiGroups": ["example.com"], "resources": ["widgets"], "verbs": ["*"]},
]
BINDING = {"subjects": [{"kind": "ServiceAccount", "name": "default"}], "roleRef": {"kind": "Role", "name": "edit"}}


def cron_job(last_run):
    status = {"lastScheduleTime": last_run, "lastSuccessfulTime": last_run}
    return stored("CronJob", "shop/night", {"schedule": "0 2 * * *", "successfulJobsHistoryLimit": 0}, status)


def secret(token):
    return "Secret", "shop/token", {"metadata": {}, "data": {"token": token}}


def widget(size, seen):
    return stored("widgets.example.com", "shop/w", {"size": size}, {"seen": seen})


@pytest.mark.parametrize(
    ("moment", "written", "is_repeated", "is_named"),
    [
        pytest.param(None, [widget(1, 2)], False, False, id="drill"),
        pytest.param(None, [widget(2, 2)], False, True, id="other work"),
        pytest.param(None, [secret("Yg==")], True, False, id="token"),
        pytest.param("stage", [], False, False, id="drill, after the plan"),
        pytest.param("stage", [widget(2, 2)], False, True, id="other work, after the plan"),
        pytest.param("stage", [secret("Yg==")], True, False, id="token, after the plan"),
    ],
)
def test_a_run_is_decided_by_what_is_reverted(moment, written, is_repeated, is_named):
    def run(shop):
        shop.add(cron_job(RAN), *written)

    async def story(site):
        site.shop.add(cron_job(BEFORE), secret("YQ=="), widget(1, 1))
        site.shop.add(("Role", "shop/edit", {"metadata": {}, "rules": RULES[:1] if is_repeated else RULES}))
        site.shop.add(("RoleBinding", "shop/edit", {"metadata": {}, **BINDING}))
        await site.back_up()
        if moment:
            site.events[moment] = lambda: site.change_now(run)
        else:
            await site.change(run)
        return await site.restore(), site.store.live.read("CronJob", "shop/night")

    result, restored = simulate(story)

    assert result.error is None
    assert restored["status"]["lastScheduleTime"] == (BEFORE if is_repeated else RAN)
    meanings = [entry.meaning for entry in result.document().held_back]
    assert ["widgets.example.com shop/w" in meaning for meaning in meanings] == ([True] if is_named else [])


def test_a_run_that_gets_its_first_pod_after_the_plan_is_not_repeated():
    def run(status):
        return stored("Job", f"shop/night-{int(to_unix_time(RAN)) // 60}", {}, status, owner="CronJob night")

    async def story(site):
        site.shop.add(cron_job(BEFORE))
        await site.back_up()
        await site.change(lambda shop: shop.add(cron_job(RAN), run({})))
        site.events["stage"] = lambda: site.change_now(lambda shop: shop.add(run({"active": 1})))
        return await site.restore(), site.store.live.read("CronJob", "shop/night")

    result, restored = simulate(story)

    assert not result.plan.protective_writes
    assert restored["status"]["lastScheduleTime"] == RAN
    (held_back,) = result.document().held_back
    assert "interrupts" in held_back.meaning


def test_with_etcd_destroyed_a_run_without_a_log_is_skipped_and_named():
    async def story(site):
        site.shop.add(cron_job(BEFORE))
        await site.back_up()
        site.destroy_etcd()
        return await site.restore(), site.store.live.read("CronJob", "shop/night")

    result, restored = simulate(story)

    assert result.error is None
    assert restored["status"]["lastScheduleTime"] >= RAN
    assert f"CronJob shop/night may have run at {RAN}" in str(result.summary_lines())
    assert "create job" in str(result.summary_lines())
