"""Interrupt a restore of three masters and a worker at every call: the final state is always the same."""

from __future__ import annotations

import pytest

from orchestrator.core.inventory.declared import Restart, Volumes
from orchestrator.core.model.step_name import PhaseName
from tests.sim import remote
from tests.sim.clock import FOR_EVER_S
from tests.sim.cluster import RUN, SNAPSHOT
from tests.sim.conftest import Some
from tests.sim.faults import Fate, Fault
from tests.sim.host import ARMED, STATE, Vendor
from tests.sim.programs import now_s
from tests.sim.rivals import race, resume_meanwhile, sleep_through
from tests.sim.story import Story, tell
from tests.sim.undisturbed import undisturbed
from tests.sim.world import World
from tests.support import builders

LATER_S = 1200.0
"""Longer than the time until the API servers first compact (ten minutes)."""
START_DELAYS_S = (0.0, 9.0, 30.0)
"""Seconds after the settle: immediately, around the start phase, and near the end of the run."""


def assert_baseline_state(scenario: Story) -> None:
    assert scenario.violations == []
    assert scenario.left == undisturbed().left, scenario.left


def changing_calls() -> list[int]:
    return [number for number, call in enumerate(undisturbed().calls) if call.verb not in ("look", "read")]


# --- no faults --------------------------------------------------------------------------------------------


def test_restore_without_faults_is_proven() -> None:
    scenario = undisturbed()
    assert scenario.violations == []
    result = scenario.endings[0].result
    assert result and result.proof and result.proof.hash_kv == SNAPSHOT.hash_kv(SNAPSHOT.revision)
    for host, left in scenario.left.items():
        assert "hosts file: 127.0.0.1\tlocalhost" in left, host
        assert not [
            entry for entry in left if "50-orchestrator-hold" in entry or entry.endswith(("/hold", "/alive", "/claim"))
        ]
    print(f"{len(scenario.calls)} calls, {scenario.commands} commands")


ROUND_TRIPS = {
    "claim": 1,
    "safeguard": 2,  # the sizes and checksums of the copied files
    "stage": 1,
    "resolve": 1,
    "stop": 2,  # the hold precedes the outage
    "down": 1,
    "keep": 1,
    "commit": 2,  # all masters are probed once more, together
    "start": 2,  # all members are probed once more, together
    "api": 1,
    "release": 2,
}


@pytest.mark.parametrize("vendor", [Vendor(), Vendor(idle=True)], ids=["aided", "manual"])
def test_a_phase_needs_few_round_trips(vendor: Vendor, monkeypatch: pytest.MonkeyPatch) -> None:
    """Steps are batched with the probe that follows them. Uploads are not counted, nor are workers, which are polled
    until they are back.
    """
    monkeypatch.setattr(remote, "LATENCY_S", 0.6)
    trips = tell(vendor=vendor).endings[0].line.round_trips
    for phase, limit in ROUND_TRIPS.items():
        needed = {host: len(start_times) for (trip_phase, host), start_times in trips.items() if trip_phase == phase}
        assert 1 <= max(needed.values()) <= limit, (phase, needed)


def test_nothing_is_stopped_if_one_master_cannot_be_held() -> None:
    hold = [number for number, call in enumerate(undisturbed().calls) if call.what == "stop.hold"][-1]
    scenario = tell({hold: Fault(Fate.FULL)})
    assert {call.what for call in scenario.calls if call.what.startswith("stop.")} == {"stop.hold"}
    assert_baseline_state(scenario)


def test_stale_probe_result_does_not_open_barrier() -> None:
    """All hosts are probed again after the slowest has finished."""
    slow = next(
        number
        for number, call in enumerate(undisturbed().calls)
        if (call.host, call.what) == ("master-2", "stop.processes")
    )
    for faults, expected_trips in (({}, 2), ({slow: Fault(Fate.HANGS, for_s=20)}, 3)):
        trips = tell(faults).endings[0].line.round_trips
        assert len(trips[PhaseName.STOP, "master-1"]) == expected_trips


def test_simulation_is_deterministic() -> None:
    faults = {90: Fault(Fate.DIED)}
    one, other = tell(faults), tell(faults)
    assert [session.line.calls for session in one.endings] == [session.line.calls for session in other.endings]


@pytest.mark.parametrize(
    "vendor",
    [Vendor(keeps_old_data=True), Vendor(fresh_token=True), Vendor(leaves_restore_db=True)],
    ids=lambda vendor: str(vendor).replace("=False", "").partition("(")[2],
)
def test_restore_succeeds_whatever_the_vendor_leaves(vendor: Vendor) -> None:
    scenario = tell(vendor=vendor)
    assert scenario.violations == []
    assert scenario.errors == [""]


@pytest.mark.parametrize("restart", [Restart.SERVICES, Restart.PODS])
def test_workers_can_be_restarted_by_their_services(restart: Restart) -> None:
    scenario = tell(inventory=builders.inventory(3, 1, restart=restart))
    assert scenario.violations == []


# --- laptop crashes ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("fault_kind", [Fate.LOST, Fate.DONE])
def test_restore_survives_laptop_crash_at_any_call(fault_kind: Fate, sample: Some) -> None:
    calls = range(len(undisturbed().calls)) if fault_kind is Fate.LOST else changing_calls()
    for number in sample(calls, 1, 0):
        assert_baseline_state(tell({number: Fault(fault_kind)}))


@pytest.mark.parametrize(
    ("fault_kind", "at"), [(Fate.DIED, 1), (Fate.DIED, 2), (Fate.DIED, 3), (Fate.LATE, 1), (Fate.LATE, 2)]
)
def test_restore_survives_action_killed_or_delayed_in_laptop_crash(fault_kind: Fate, at: int, sample: Some) -> None:
    for number in sample(changing_calls(), 1, at + 3 * (fault_kind is Fate.LATE)):
        assert_baseline_state(tell({number: Fault(fault_kind, at=at)}))


@pytest.mark.parametrize("after_s", START_DELAYS_S)
def test_restore_survives_action_that_starts_after_next_laptop_settles(after_s: float, sample: Some) -> None:
    for number in sample(changing_calls(), 1, START_DELAYS_S.index(after_s)):
        assert_baseline_state(tell({number: Fault(Fate.AFTER_SETTLE, after_s=after_s)}))


@pytest.mark.parametrize("fault_kind", [Fate.DONE, Fate.LATE, Fate.AFTER_SETTLE, Fate.DIED])
def test_restore_survives_two_consecutive_laptop_crashes(fault_kind: Fate, sample: Some) -> None:
    for first in sample(range(0, len(undisturbed().calls), 8), 1, tuple(Fate).index(fault_kind)):
        second = tell({first: Fault(Fate.DONE)}, most_laptops=2).endings[1].line.calls
        number = (first * 7 + 5) % len(second)
        assert_baseline_state(tell({first: Fault(Fate.DONE)}, {number: Fault(fault_kind)}))


# --- host faults ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("after_s", [0.0, 0.4])
def test_restore_survives_host_reboot_at_any_call(after_s: float, sample: Some) -> None:
    """The invariant checker reports any etcd that starts between the stop and start phases."""
    for number in sample(range(len(undisturbed().calls)), 1, 3 * bool(after_s)):
        assert_baseline_state(tell({number: Fault(Fate.REBOOTS, after_s=after_s)}))


@pytest.mark.parametrize("for_s", [20.0, 90.0])
def test_restore_survives_temporarily_unreachable_host(for_s: float, sample: Some) -> None:
    for number in sample(range(0, len(undisturbed().calls), 2), 1, int(for_s)):
        assert_baseline_state(tell({number: Fault(Fate.VANISHES, for_s=for_s)}))


def test_restore_survives_action_that_hangs_until_timeout(sample: Some) -> None:
    for number in sample(changing_calls(), 1, 1):
        if undisturbed().calls[number].verb == "act":
            assert_baseline_state(tell({number: Fault(Fate.HANGS, for_s=FOR_EVER_S)}))


def test_restore_survives_laptop_crash_followed_by_master_reboot(sample: Some) -> None:
    for number in sample(changing_calls(), 1, 2):
        assert_baseline_state(tell({number: Fault(Fate.LATE)}, {0: Fault(Fate.REBOOTS, after_s=1.0)}))


def test_etcd_that_outlives_docker_is_killed() -> None:
    scenario = tell(vendor=Vendor(live_restore=True), most_laptops=1)
    assert scenario.errors == [""]
    assert_baseline_state(scenario)


# --- what must be refused ---------------------------------------------------------------------------------


def test_restore_ignored_by_vendor_is_unproven() -> None:
    scenario = tell(vendor=Vendor(ignores_restore=True), most_laptops=2)
    assert scenario.errors == ["UnprovenError", "UnprovenError"]
    assert "it ignored the restore" in str(scenario.endings[0].error)


def test_run_resumed_after_compaction_completes() -> None:
    """After the API servers compact, no member can hash the snapshot's revision, so the recorded hash is used."""
    first = next(number for number, call in enumerate(undisturbed().calls) if call.what == "start.lift")
    for number in [number for number in changing_calls() if number >= first]:
        assert_baseline_state(tell({number: Fault(Fate.DONE)}, wait_s=LATER_S, most_laptops=3))


@pytest.mark.parametrize("fault_kind", [Fate.VANISHES, Fate.FULL])
def test_a_master_that_starts_after_the_others_have_compacted_is_proven_by_them(fault_kind: Fate) -> None:
    """The late master can never report its hash at the snapshot's revision, and no host has a record of that hash."""
    for number in [number for number, call in enumerate(undisturbed().calls) if call.what == "start.services"][:3]:
        scenario = tell({number: Fault(fault_kind)}, wait_s=LATER_S, most_laptops=3)
        assert_baseline_state(scenario)
        result = scenario.endings[-1].result
        assert result and result.proof and result.proof.late


WITH_PAUSE = builders.inventory(3, 1, volumes=Volumes.PAUSE)


def test_restore_survives_reboot_during_long_pause() -> None:
    def reboot(world: World) -> None:
        world.masters[1].reboot(now_s())

    scenario = tell(inventory=WITH_PAUSE, in_the_pause=reboot, pause_s=3600)
    assert scenario.errors == [""]
    assert_baseline_state(scenario)


def test_no_master_starts_after_a_restore_db_changed_in_the_pause() -> None:
    def touch(world: World) -> None:
        world.masters[1].disk.write(ARMED, b"another")

    scenario = tell(inventory=WITH_PAUSE, in_the_pause=touch, most_laptops=2)
    assert not scenario.is_done
    assert [violation for violation in scenario.violations if "never finishes" not in violation] == []


def test_damaged_staged_snapshot_is_copied_again() -> None:
    """The damage occurs between stage and commit, or during commit. The next laptop completes without a retry."""

    def damage(world: World) -> None:
        world.masters[1].disk.write(f"{STATE}/{RUN}/snapshot.db", b"damaged")

    commits = [number for number, call in enumerate(undisturbed().calls) if call.what.startswith("commit.")]
    for number in [number for number in changing_calls() if number <= max(commits)][-12:]:
        for fault_kind in (Fate.LOST, Fate.DONE):
            scenario = tell({number: Fault(fault_kind)}, between=damage, most_laptops=2)
            assert scenario.violations == [], (undisturbed().calls[number], scenario.errors)


# --- a master that is lost --------------------------------------------------------------------------------


@pytest.mark.parametrize("lost", ["master-1", "master-2", "master-3"])
def test_a_master_that_is_lost_at_any_moment_is_left_out(lost: str) -> None:
    """The laptop crashes at the same moment. The second resumes without the master and crashes; the third finishes."""
    first = next(number for number, call in enumerate(undisturbed().calls) if call.what == "stop.hold")
    for number in [number for number in changing_calls() if number >= first][:: 2 if lost == "master-2" else 5]:
        scenario = tell(
            {number: Fault(Fate.DONE)}, {20: Fault(Fate.DONE)}, between=lambda world: world.lose(lost), most_laptops=4
        )
        assert scenario.violations == [], (undisturbed().calls[number], scenario.errors)
        assert scenario.lost == (lost,)


# --- two laptops ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("head_start_s", [0.0, 0.02, 0.05, 0.1, 0.3, 0.7, 1.1, 1.5, 2.0, 3.0, 5.0, 10.0, 20.0])
def test_one_of_two_simultaneous_runs_is_refused(head_start_s: float) -> None:
    sessions, scenario = race(head_start_s)
    assert sorted(type(session.error).__name__ for session in sessions) == ["LockedError", "NoneType"]
    assert scenario.violations == []


@pytest.mark.parametrize(("at_s", "why"), [(5.0, "is in progress"), (38.0, "has ended meanwhile")])
def test_resume_refuses_a_run_whose_laptop_is_alive(at_s: float, why: str) -> None:
    session, scenario = resume_meanwhile(at_s)
    assert type(session.error).__name__ == "LockedError"
    assert why in str(session.error)
    assert scenario.violations == []
    assert scenario.is_done


@pytest.mark.parametrize("after_s", [0.5, 20.0])
def test_resume_waits_until_heartbeat_of_crashed_laptop_expires(after_s: float) -> None:
    scenario = tell({changing_calls()[30]: Fault(Fate.DONE)}, wait_s=after_s, most_laptops=2)
    assert_baseline_state(scenario)


def test_laptop_that_slept_through_resume_is_fenced() -> None:
    """The laptop detects the takeover at its next action, or at a barrier, which does not open for it."""
    first, last = 9, len(undisturbed().calls) - 6  # from the first claim to the first release
    for number in range(first, last, 3):
        session, scenario = sleep_through(number)
        assert scenario.violations == []
        assert type(session.error).__name__ == "LockedError", undisturbed().calls[number]
