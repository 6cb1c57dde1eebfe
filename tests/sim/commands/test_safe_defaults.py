"""Stories of several commands: saved plans, overrides, what waits for the operator, and runs of older releases."""

import asyncio
import json

import pytest

from orchestrator.core.leaders.cloudnative_pg import FENCE_ANNOTATION
from orchestrator.core.model.plan import parse_plan
from orchestrator.core.report.plan.summary import summary_lines
from orchestrator.core.text import format_utc
from orchestrator.errors import HaltedError, NotConfirmedError, RefusedError, UsageError, suggest_command
from tests.sim.commands.shop import Shop, begin_work, cron_job, finish_work, hide_servers, key_of, unix_time
from tests.sim.commands.site import simulate
from tests.sim.probes import PROBES
from tests.unit.core.applications.databases import cloudnative_pg
from tests.unit.core.applications.objects import pvc, stored, volume

COMPLETE = {"conditions": [{"type": "Complete", "status": "True"}]}


def story(test):
    def run():
        simulate(test)

    return run


def bound_volume(name):
    kind, _, content = volume(name, name)
    content["metadata"]["creationTimestamp"] = format_utc(unix_time())
    return (kind, name, content | {"status": {"phase": "Bound"}}), pvc(name)


def delete(site, *names):
    site.shop.others = [each for each in site.shop.others if each[1] not in names]
    site.publish()


@story
async def test_a_saved_plan_outlives_changes_of_newer_objects(site):
    await site.back_up()
    await site.change(lambda shop: shop.add(stored("Node", "new"), *bound_volume("build"), *bound_volume("data")))
    plan = await site.save_plan()
    await site.change(lambda shop: shop.add(stored("Node", "new", labels={"pool": "b"}), *bound_volume("later")))
    delete(site, "build", "shop/build")

    completed = await site.apply(plan)

    assert completed.error is None
    assert {write.name for write in plan.protection.deferred} == {"build", "data"}
    assert site.store.live.read("Node", "new")["metadata"]["labels"] == {"pool": "b"}
    assert not site.store.live.read("PersistentVolume", "build")
    for name in ("data", "later"):
        assert site.store.live.read("PersistentVolume", name)["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    assert any("PV data is reserved" in entry.meaning for entry in completed.document().held_back)


@story
async def test_a_free_pv_that_is_bound_after_the_plan_is_reserved(site):
    site.shop.add(volume("spare"))
    await site.back_up()
    site.events["stage"] = lambda: site.change_now(lambda shop: shop.add(*bound_volume("spare")))

    completed = await site.restore()

    assert not completed.health.unprotected
    spec = site.store.live.read("PersistentVolume", "spare")["spec"]
    assert (spec["claimRef"]["name"], spec["persistentVolumeReclaimPolicy"]) == ("spare", "Retain")
    assert not spec["claimRef"].get("uid")


async def fail_guard(*_):
    return 1


@story
async def test_such_a_pv_is_only_reported_once_a_controller_leads(site):
    site.patch.setitem(PROBES, "start/transactions.sh", fail_guard)
    site.shop.add(volume("spare"))
    await site.back_up()
    site.events["stage"] = lambda: site.change_now(lambda shop: shop.add(*bound_volume("spare")))

    completed = await site.restore()

    (gap,) = completed.health.unprotected
    assert "PV spare was bound to PVC shop/spare" in gap
    assert not site.store.live.read("PersistentVolume", "spare")["spec"]["claimRef"]


@story
async def test_a_saved_plan_is_stale_once_a_free_pv_is_bound(site):
    site.shop.add(volume("spare"))
    await site.back_up()
    plan = await site.save_plan()
    await site.change(lambda shop: shop.add(*bound_volume("spare")))

    with pytest.raises(NotConfirmedError, match="PV spare was bound"):
        await site.apply(plan)


@story
async def test_a_job_that_is_deleted_after_the_plan_waits_until_resume_sees_it_mended(site):
    begin_work(site.shop)
    await site.back_up()
    site.events["stage"] = lambda: delete(site, "shop/pay")

    completed = await site.restore()
    again = await site.resume()
    job = site.store.live.read("Job", "shop/pay")
    job["spec"]["suspend"] = False
    site.store.write({key_of("Job", "shop/pay"): json.dumps(job).encode()})
    mended = await site.resume()
    with pytest.raises(UsageError, match="no open run"):
        await site.resume()

    assert completed.error.exit_code == again.error.exit_code == 21
    assert mended.error is None
    assert not any("Job shop/pay" in entry.meaning for entry in mended.document().held_back)
    assert not site.store.live.read("Job", "shop/pay")["spec"]["suspend"]


@story
async def test_status_suggests_resume_until_the_operators_tasks_are_done(site):
    begin_work(site.shop)
    await site.back_up()
    site.events["stage"] = lambda: delete(site, "shop/pay")
    run = (await site.restore()).plan.run

    waiting = (await site.status(run)).summary
    site.store.write({key_of("Job", "shop/pay"): None})
    assert (await site.resume(run)).error is None
    done = (await site.status(run)).summary

    assert "left tasks for you" in waiting.sentence
    assert waiting.choices[0].step == suggest_command("resume", run)
    assert "tasks" not in done.sentence
    assert done.choices[0].step == suggest_command("runs")


@story
async def test_a_fence_waits_until_resume_sees_it_released(site):
    await site.back_up()
    await site.change(hide_servers)
    site.destroy_etcd()

    completed = await site.restore()
    database = site.store.live.database
    del database["metadata"]["annotations"][FENCE_ANNOTATION]
    site.store.write({key_of("PostgresCluster", "shop/db"): json.dumps(database).encode()})
    mended = await site.resume(completed.plan.run)

    assert "choose the primary of CloudNativePG shop/db" in completed.error.message
    assert mended.error is None
    assert not mended.document().held_back


@story
async def test_a_fence_names_the_init_that_adds_the_nodes_of_its_database(site):
    objects = second_database("db-1")
    for kind, _, content in objects:
        if kind == "Pod":
            content["spec"]["nodeName"] = "unlisted"
    site.shop.add(stored("Node", "unlisted"), *objects)
    await site.back_up()
    site.destroy_etcd()

    plan = await site.save_plan()

    (finding,) = [finding for finding in plan.findings if finding.nodes == ("unlisted",)]
    assert "the primary of CloudNativePG shop/test instead of fencing it" in finding.what
    assert "orchestrator init " in finding.remedy


@pytest.mark.parametrize("etcd", ["healthy", "without a quorum", "destroyed"])
def test_a_backup_that_has_caught_the_run_of_a_cron_job_is_restored_with_exit_0(etcd):
    async def restore(site):
        site.shop.add(cron_job("2026-11-22T02:00:00Z"))
        site.shop.add(stored("Job", "shop/night-29921880", {"ttlSecondsAfterFinished": 60}, owner="CronJob night"))
        await site.back_up()
        await asyncio.sleep(100)
        delete(site, "shop/night-29921880")
        if etcd == "without a quorum":
            for host in site.world.masters[1:]:
                host.kill_etcd()
        elif etcd == "destroyed":
            site.destroy_etcd()
        return await site.restore(), site.store.live.read("Job", "shop/night-29921880")

    completed, job = simulate(restore, masters=3 if etcd == "without a quorum" else 1)

    assert completed.error is None
    assert job is None or job["spec"]["suspend"]


def second_database(primary):
    """A second Cluster, without any pod on the hosts."""
    objects = cloudnative_pg(primary, 1 if primary == "db-1" else 2)
    return json.loads(json.dumps(objects).replace("db", "test"))


@pytest.mark.parametrize("protects", [True, False])
def test_the_override_covers_only_the_database_whose_primary_cannot_be_kept(protects):
    async def restore(site):
        site.shop.add(*second_database("db-1"))
        await site.back_up()
        await site.change(Shop.switch_over)
        await site.change(lambda shop: shop.add(*second_database("db-4")))
        with pytest.raises(RefusedError, match="shop/test") as refusal:
            await site.restore(protects=protects)
        assert "shop/db" not in refusal.value.message
        await site.restore(protects=protects, overrides=["leader-changed"])
        return site.store.received

    copy = simulate(restore)

    assert copy.primary == "db-2"
    assert (
        FENCE_ANNOTATION in copy.read("PostgresCluster", "shop/test")["metadata"].get("annotations", ())
    ) is protects


@story
async def test_a_rollback_fences_a_primary_that_it_cannot_keep_only_with_its_own_override(site):
    site.shop.add(*second_database("db-1"))
    await site.back_up()
    await site.restore(overrides=["leader-changed"])
    await site.change(lambda shop: shop.add(*second_database("db-4")))

    with pytest.raises(RefusedError, match="--override leader-changed fences it"):
        await site.undo()
    with pytest.raises(RefusedError, match="--override leader-changed accepts the risk"):
        await site.undo(protects=False)
    preview = await site.undo(dry_run=True, overrides=["leader-changed"])
    completed = await site.undo(overrides=["leader-changed"])

    assert preview.next_step.options["override"] == ("leader-changed",)
    assert completed.error.exit_code == 21


@pytest.mark.parametrize("protects", [True, False])
def test_a_rollback_without_pvs_takes_a_copy_for_a_job_that_has_finished_since(protects, monkeypatch):
    async def roll_back(site):
        site.shop.add(stored("Job", "shop/pay", {"completions": 1}, {"active": 1}))
        await site.back_up()
        await site.restore()
        await site.change(lambda shop: shop.add(stored("Job", "shop/pay", {}, COMPLETE)))
        monkeypatch.setattr("orchestrator.app.stored_runs.edited_rollback.revision_helps", lambda *_: False)
        return await site.undo(protects=protects), site.store.live

    completed, live = simulate(roll_back)

    assert completed.plan.is_optional_copy is protects
    assert ("conditions" in live.read("Job", "shop/pay")["status"]) is protects


@story
async def test_no_protect_shows_in_the_plan_and_names_what_it_allows(site):
    begin_work(site.shop)
    await site.back_up()
    await site.change(finish_work)

    await site.restore(protects=False)

    texts = [text for _, text in summary_lines(site.shown_plan)]
    assert "Job shop/pay: will run again, although it has finished (because of --no-protect)" in texts
    assert any(text.startswith("--no-protect leaves") for text in texts)


def as_of_0_12(site):
    """Let the next plan claim to be that release's."""
    site.patch.setattr("orchestrator.app.session.plan_header.__version__", "0.12.0")


@story
async def test_an_older_saved_plan_with_edits_is_stale(site):
    await site.back_up()
    await site.change(Shop.move_disk)
    as_of_0_12(site)
    plan = await site.save_plan()

    with pytest.raises(NotConfirmedError, match="its edits of the snapshot") as refusal:
        await site.apply(plan)

    assert refusal.value.next_step.command == "plan"


@pytest.mark.parametrize("phase", ["stage", "stop", "start"])
def test_an_older_run_takes_its_copy_from_a_master_or_else_is_aborted(phase):
    async def interrupt(site):
        await site.back_up()
        await site.change(Shop.move_disk)
        as_of_0_12(site)
        site.events[phase] = site.crash_laptop
        with pytest.raises(asyncio.CancelledError):
            await site.restore()
        await asyncio.sleep(100)
        if phase != "stage":
            assert (await site.resume()).error is None
            return
        with pytest.raises(HaltedError, match="no master has the edited copy") as halt:
            await site.resume()
        assert halt.value.next_step.command == "abort"
        assert (await site.undo("abort")).error is None

    simulate(interrupt)


@pytest.mark.parametrize("number", [16, 17])
def test_the_writes_of_an_older_plan_are_found_by_its_shape(number):
    async def save(site):
        await site.back_up()
        await site.change(Shop.move_disk)
        return await site.save_plan()

    plan = simulate(save)
    older = plan.model_dump(mode="json")
    older |= {"format": number, "default_writes": older.pop("protection")["writes"], "protection": None}

    assert parse_plan(json.dumps(older).encode()).writes == plan.writes
