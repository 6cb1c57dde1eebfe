"""Each protection, from the command to the file that the masters restore, and to the result.

A test is a row of the table, and ``column`` is the command. Rows with the same story share its run.
"""

from dataclasses import dataclass
from functools import cache

import pytest

from orchestrator.core.leaders.cloudnative_pg import FENCE_ANNOTATION
from orchestrator.core.leaders.system import FAILOVER_DELAY_S
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.text import format_utc
from orchestrator.errors import HaltedError, NotConfirmedError, OrchestratorError
from tests.sim.commands.objects import Objects, is_parked
from tests.sim.commands.shop import AWAY, HOME, Shop, begin_work, finish_work, hide_servers, unix_time
from tests.sim.commands.site import simulate
from tests.unit.core.applications.objects import stored, volume

PLAIN = "plain"
NO_PROTECT = "--no-protect"
NO_PARKING = "park: false"
ROLLBACK = "rollback"
COMMANDS = (PLAIN, NO_PROTECT, NO_PARKING, ROLLBACK)


@dataclass(frozen=True)
class Column:
    command: str
    is_readable: bool = True

    def __str__(self):
        return f"{self.command}, {'readable' if self.is_readable else 'destroyed'}"


READABLE = [Column(command) for command in COMMANDS]
DESTROYED = [Column(command, is_readable=False) for command in COMMANDS]
every_column = pytest.mark.parametrize("column", READABLE + DESTROYED, ids=str)
# Without etcd, no controller can move a disk or promote a replica after the plan.
while_etcd_runs = pytest.mark.parametrize("column", READABLE, ids=str)


@dataclass(frozen=True)
class Outcome:
    """``copy`` is None if the masters got no file, and ``live`` if etcd is down at the end."""

    result: CompletedRun | OrchestratorError
    copy: Objects | None
    live: Objects | None
    is_api_up: bool


@cache
def run(column, change, *, before=None, at=None):
    """Go back to the time before a change, which happens before the command, or ``at`` a moment of it."""

    async def story(site):
        if before:
            before(site.shop)
        await site.back_up()
        if column.command == ROLLBACK:
            await site.restore()
        if at:
            await site.change(rescue_volume)  # so that a rollback needs the copy
            site.events[at] = lambda: site.change_now(change)
        else:
            await site.change(change)
        if not column.is_readable:
            site.destroy_etcd()
        try:
            if column.command == ROLLBACK:
                result = await site.undo()
            else:
                result = await site.restore(protects=column.command != NO_PROTECT)
            assert result.error is None or result.error.exit_code == 21
        except OrchestratorError as error:
            result = error
        live = site.store.live if site.world.quorum() else None
        return Outcome(result, site.store.received, live, bool(site.world.serving_master))

    return simulate(story, park=column.command != NO_PARKING)


def rescue_volume(shop):
    shop.add(volume("ledger", "ledger", "Retain"))


def carry_on(shop):
    shop.move_disk()
    shop.image = "app:2"
    rescue_volume(shop)
    finish_work(shop)
    shop.add(stored("Node", "worker-3", creationTimestamp=format_utc(unix_time())))


def after_work(column):
    return run(column, carry_on, before=begin_work)


def promote_new_pod(shop):
    shop.switch_over()
    shop.recreated.add(shop.primary)


@every_column
def test_moved_disk(column):
    outcome = after_work(column)
    assert outcome.copy.attached_nodes == [AWAY]
    assert not outcome.result.health.disks


@while_etcd_runs
def test_disk_that_moves_after_the_plan(column):
    outcome = run(column, Shop.move_disk, before=begin_work, at="stage")
    assert outcome.copy.attached_nodes == [HOME]
    assert outcome.live.attached_nodes == [AWAY]
    assert outcome.result.health.is_healthy


@every_column
def test_retained_pv(column):
    policy = after_work(column).copy.read("PersistentVolume", "ledger")["spec"]["persistentVolumeReclaimPolicy"]
    assert policy == "Retain"


@every_column
def test_parked_pod(column):
    outcome = after_work(column)
    assert is_parked(outcome.copy.read("Pod", "shop/files-0")) is (column.command != NO_PARKING)
    assert outcome.live.read("Pod", "shop/files-0")["spec"]["nodeName"] == HOME


@every_column
def test_finished_job(column):
    job = after_work(column).copy.read("Job", "shop/pay")
    is_protected = column.command != NO_PROTECT
    assert ("conditions" in job["status"]) is (is_protected and column.is_readable)
    assert ("suspend" in job["spec"]) is (is_protected and not column.is_readable)


@every_column
def test_only_a_suspended_job_waits_for_the_operator(column):
    error = after_work(column).result.error
    if column.is_readable or column.command == NO_PROTECT:
        assert error is None
    else:
        assert error.exit_code == 21
        assert "resume or delete Job shop/pay" in error.message


@every_column
def test_run_of_a_cron_job(column):
    last_run = after_work(column).copy.read("CronJob", "shop/night")["status"]["lastScheduleTime"]
    is_skipped = column.command != NO_PROTECT
    assert last_run.startswith("2026-11-22" if is_skipped else "2026-11-21")


@every_column
def test_newer_pv(column):
    assert bool(after_work(column).copy.read("PersistentVolume", "newer")) is column.is_readable


@every_column
def test_newer_node(column):
    assert bool(after_work(column).copy.read("Node", "worker-3")) is column.is_readable


@while_etcd_runs
def test_work_and_a_pv_after_the_plan(column):
    outcome = run(column, finish_work, before=begin_work, at="stage")
    is_protected = column.command != NO_PROTECT
    assert ("conditions" in outcome.live.read("Job", "shop/pay")["status"]) is is_protected
    last_run = outcome.live.read("CronJob", "shop/night")["status"]["lastScheduleTime"]
    assert last_run.startswith("2026-11-22" if is_protected else "2026-11-21")
    newer = outcome.live.read("PersistentVolume", "newer")["spec"]
    assert newer["persistentVolumeReclaimPolicy"] == "Retain"
    assert newer["claimRef"] == {"namespace": "shop", "name": "newer"}
    assert "PersistentVolume newer" in outcome.result.health.later_writes


@every_column
def test_kept_primary_with_a_delay_and_its_reset(column):
    outcome = run(column, promote_new_pod)
    assert outcome.copy.primary == "db-2"
    assert outcome.copy.database["spec"]["failoverDelay"] == FAILOVER_DELAY_S
    assert outcome.live.database["spec"]["failoverDelay"] == 0
    assert outcome.result.health.reset_delays == ("shop/db",)


@while_etcd_runs
@pytest.mark.parametrize(("moment", "error"), [("confirmation", NotConfirmedError), ("stop", HaltedError)])
def test_late_failover(column, moment, error):
    outcome = run(column, Shop.switch_over, before=begin_work, at=moment)
    assert isinstance(outcome.result, error)
    assert "has changed since the plan" in outcome.result.message
    assert outcome.live.primary == "db-2"
    awaits_new_plan = column.command == ROLLBACK and moment == "stop"
    assert outcome.is_api_up is not awaits_new_plan


@every_column
def test_a_database_of_which_nothing_is_known_is_fenced(column):
    outcome = run(column, hide_servers)
    is_fenced = FENCE_ANNOTATION in outcome.live.database["metadata"].get("annotations", ())
    assert is_fenced is (not column.is_readable and column.command != NO_PROTECT)
    assert outcome.result.health.is_healthy is column.is_readable
    assert (outcome.result.error is not None) is is_fenced
