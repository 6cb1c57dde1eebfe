"""Many workers on a thin link: only dead and hung workers are marked as failed, and the outage does not grow."""

from tests.sim.clock import VirtualClock
from tests.sim.wide import restore_wide

DEAD = [f"worker-{number}" for number in range(10, 2000, 40)]
HANGING = {
    "worker-3": "login",
    "worker-4": "settle",
    "worker-777": "observe/host.sh",
    "worker-1234": "observe/host_pods.sh",
    "worker-2000": "settle",
}


def test_of_2000_workers_exactly_the_dead_and_the_hung_are_reported_and_the_outage_stays() -> None:
    wide = restore_wide(2000, 20, dead=DEAD, hanging=HANGING)
    narrow = restore_wide(2, 20)

    assert len(DEAD) == 50
    assert wide.violations == []
    assert wide.unknown == {*DEAD, "worker-3", "worker-777", "worker-1234"}
    assert sorted(wide.result.failed_workers) == sorted((*DEAD, *HANGING))
    assert len(wide.result.restarted_hosts) == 1945
    assert wide.result.unstopped_hosts + wide.result.unreleased_hosts + wide.result.parked_pods == ()
    assert wide.result.outage_s
    assert narrow.result.outage_s
    assert wide.result.outage_s <= 1.1 * narrow.result.outage_s


def test_no_worker_is_marked_as_failed_while_it_waits_for_a_thin_link() -> None:
    wide = restore_wide(200, 0.5)

    assert wide.planned_s > 60
    assert wide.unknown == set()
    assert len(wide.result.restarted_hosts) == 200


def test_workers_that_hang_together_cost_one_short_limit() -> None:
    hanging = {f"worker-{number}": "observe/host.sh" for number in range(3, 25)}
    wide = restore_wide(24, 20, hanging=hanging)

    assert wide.unknown == hanging.keys()
    assert wide.planned_s < 25


def test_the_outage_includes_the_time_in_which_the_laptop_sleeps(monkeypatch) -> None:
    awake = restore_wide(2, 20).result
    wall_time = VirtualClock.time

    def with_sleep(clock):
        return wall_time(clock) + (73 if wall_time(clock) > awake.etcd_down_at_s else 0)

    monkeypatch.setattr(VirtualClock, "time", with_sleep)

    result = restore_wide(2, 20).result
    assert round(result.outage_s - awake.outage_s) == 73
    assert round(result.slept_s) == 73
    assert round(awake.slept_s) == 0
