"""Interrupt a restore of three masters and a worker at every call: the final state is always the same."""

from itertools import product

import pytest

from orchestrator.core.inventory.declared import Volumes
from orchestrator.core.model.step_name import PhaseName
from orchestrator.errors import HaltedError
from tests.sim import remote
from tests.sim.baseline import baseline
from tests.sim.clock import FOREVER_S
from tests.sim.cluster import RUN, SNAPSHOT
from tests.sim.concurrent_laptops import race, resume_concurrently, sleep_through
from tests.sim.conftest import Sampler
from tests.sim.faults import Fault, FaultKind
from tests.sim.host import RESTORE_DB, STATE, VendorBehaviour
from tests.sim.host_scripts import now_s
from tests.sim.scenario import ScenarioResult, run_scenario
from tests.sim.world import World
from tests.support import builders

LATER_S = 1200.0
"""Longer than the time until the API servers first compact (ten minutes)."""
START_DELAYS_S = (0.0, 9.0, 30.0)
"""Seconds after the settle: immediately, around the start phase, and near the end of the run."""


def assert_baseline_state(scenario: ScenarioResult) -> None:
    assert scenario.violations == []
    assert scenario.leftovers == baseline().leftovers, scenario.leftovers


def changing_calls() -> list[int]:
    return [number for number, call in enumerate(baseline().calls) if call.verb not in ("look", "read")]


# --- no faults --------------------------------------------------------------------------------------------


def test_restore_without_faults_is_verified() -> None:
    scenario = baseline()
    assert scenario.violations == []
    result = scenario.sessions[0].result
    assert result and result.verified_hash and result.verified_hash.hash_kv == SNAPSHOT.hash_kv(SNAPSHOT.revision)
    for host, left in scenario.leftovers.items():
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


@pytest.mark.parametrize("vendor", [VendorBehaviour(), VendorBehaviour(idle=True)], ids=["aided", "manual"])
def test_a_phase_needs_few_round_trips(vendor: VendorBehaviour, monkeypatch: pytest.MonkeyPatch) -> None:
    """Steps are batched with the probe that follows them. Uploads are not counted, nor are workers, which are polled
    until they are ready.
    """
    monkeypatch.setattr(remote, "LATENCY_S", 0.6)
    trips = run_scenario(vendor=vendor).sessions[0].link.round_trips
    for phase, limit in ROUND_TRIPS.items():
        needed = {host: len(start_times) for (trip_phase, host), start_times in trips.items() if trip_phase == phase}
        assert 1 <= max(needed.values()) <= limit, (phase, needed)


def test_nothing_is_stopped_if_one_master_cannot_be_held() -> None:
    hold = [number for number, call in enumerate(baseline().calls) if call.name == "stop.hold"][-1]
    scenario = run_scenario({hold: Fault(FaultKind.FULL)})
    assert {call.name for call in scenario.calls if call.name.startswith("stop.")} == {"stop.hold"}
    assert_baseline_state(scenario)


def test_stale_probe_result_does_not_open_barrier() -> None:
    """All hosts are probed again after the slowest has finished."""
    slow = next(
        number
        for number, call in enumerate(baseline().calls)
        if (call.host, call.name) == ("master-2", "stop.processes")
    )
    for faults, expected_trips in (({}, 2), ({slow: Fault(FaultKind.HANGS, for_s=20)}, 3)):
        trips = run_scenario(faults).sessions[0].link.round_trips
        assert len(trips[PhaseName.STOP, "master-1"]) == expected_trips


def test_simulation_is_deterministic() -> None:
    faults = {90: Fault(FaultKind.DIED)}
    one, other = run_scenario(faults), run_scenario(faults)
    assert [session.link.calls for session in one.sessions] == [session.link.calls for session in other.sessions]


@pytest.mark.parametrize(
    "vendor",
    [VendorBehaviour(keeps_old_data=True), VendorBehaviour(fresh_token=True), VendorBehaviour(leaves_restore_db=True)],
    ids=lambda vendor: str(vendor).replace("=False", "").partition("(")[2],
)
def test_restore_succeeds_whatever_the_vendor_leaves(vendor: VendorBehaviour) -> None:
    scenario = run_scenario(vendor=vendor)
    assert scenario.violations == []
    assert scenario.errors == [""]


# --- laptop crashes ---------------------------------------------------------------------------------------


@pytest.mark.parametrize("fault_kind", [FaultKind.LOST, FaultKind.DONE])
def test_restore_survives_laptop_crash_at_any_call(fault_kind: FaultKind, sample: Sampler) -> None:
    calls = range(len(baseline().calls)) if fault_kind is FaultKind.LOST else changing_calls()
    for number in sample(calls, 1, 0):
        assert_baseline_state(run_scenario({number: Fault(fault_kind)}))


@pytest.mark.parametrize(
    ("fault_kind", "at"),
    [(FaultKind.DIED, 1), (FaultKind.DIED, 2), (FaultKind.DIED, 3), (FaultKind.LATE, 1), (FaultKind.LATE, 2)],
)
def test_restore_survives_action_killed_or_delayed_in_laptop_crash(
    fault_kind: FaultKind, at: int, sample: Sampler
) -> None:
    for number in sample(changing_calls(), 1, at + 3 * (fault_kind is FaultKind.LATE)):
        assert_baseline_state(run_scenario({number: Fault(fault_kind, at=at)}))


@pytest.mark.parametrize("after_s", START_DELAYS_S)
def test_restore_survives_action_that_starts_after_next_laptop_settles(after_s: float, sample: Sampler) -> None:
    for number in sample(changing_calls(), 1, START_DELAYS_S.index(after_s)):
        assert_baseline_state(run_scenario({number: Fault(FaultKind.AFTER_SETTLE, after_s=after_s)}))


@pytest.mark.parametrize("fault_kind", [FaultKind.DONE, FaultKind.LATE, FaultKind.AFTER_SETTLE, FaultKind.DIED])
def test_restore_survives_two_consecutive_laptop_crashes(fault_kind: FaultKind, sample: Sampler) -> None:
    for first in sample(range(0, len(baseline().calls), 8), 1, tuple(FaultKind).index(fault_kind)):
        second = run_scenario({first: Fault(FaultKind.DONE)}, max_laptops=2).sessions[1].link.calls
        number = (first * 7 + 5) % len(second)
        assert_baseline_state(run_scenario({first: Fault(FaultKind.DONE)}, {number: Fault(fault_kind)}))


# --- host faults ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("after_s", [0.0, 0.4])
def test_restore_survives_host_reboot_at_any_call(after_s: float, sample: Sampler) -> None:
    """The invariant checker reports any etcd that starts between the stop and start phases."""
    for number in sample(range(len(baseline().calls)), 1, 3 * bool(after_s)):
        assert_baseline_state(run_scenario({number: Fault(FaultKind.REBOOTS, after_s=after_s)}))


@pytest.mark.parametrize("for_s", [20.0, 90.0])
def test_restore_survives_temporarily_unreachable_host(for_s: float, sample: Sampler) -> None:
    for number in sample(range(0, len(baseline().calls), 2), 1, int(for_s)):
        assert_baseline_state(run_scenario({number: Fault(FaultKind.UNREACHABLE, for_s=for_s)}))


def test_restore_survives_action_that_hangs_until_timeout(sample: Sampler) -> None:
    for number in sample(changing_calls(), 1, 1):
        if baseline().calls[number].verb == "act":
            assert_baseline_state(run_scenario({number: Fault(FaultKind.HANGS, for_s=FOREVER_S)}))


def test_restore_survives_laptop_crash_followed_by_master_reboot(sample: Sampler) -> None:
    for number in sample(changing_calls(), 1, 2):
        assert_baseline_state(run_scenario({number: Fault(FaultKind.LATE)}, {0: Fault(FaultKind.REBOOTS, after_s=1.0)}))


def test_etcd_that_outlives_docker_is_killed() -> None:
    scenario = run_scenario(vendor=VendorBehaviour(live_restore=True), max_laptops=1)
    assert scenario.errors == [""]
    assert_baseline_state(scenario)


# --- what must be refused ---------------------------------------------------------------------------------


def test_restore_ignored_by_vendor_is_unverified() -> None:
    scenario = run_scenario(vendor=VendorBehaviour(ignores_restore=True), max_laptops=2)
    assert scenario.errors == ["UnverifiedError", "UnverifiedError"]
    assert "it ignored the restore" in str(scenario.sessions[0].error)


def test_run_resumed_after_compaction_completes(sample: Sampler) -> None:
    """After the API servers compact, no member can hash the snapshot's revision, so the recorded hash is used."""
    first = next(number for number, call in enumerate(baseline().calls) if call.name == "start.lift")
    for number in sample([number for number in changing_calls() if number >= first], 5, 0, thinning=1):
        assert_baseline_state(run_scenario({number: Fault(FaultKind.DONE)}, wait_s=LATER_S, max_laptops=3))


@pytest.mark.parametrize("fault_kind", [FaultKind.UNREACHABLE, FaultKind.FULL])
def test_a_master_that_starts_after_the_others_have_compacted_is_verified_by_them(fault_kind: FaultKind) -> None:
    """The late master can never report its hash at the snapshot's revision, and no host has a record of that hash."""
    for number in [number for number, call in enumerate(baseline().calls) if call.name == "start.services"][:3]:
        scenario = run_scenario({number: Fault(fault_kind)}, wait_s=LATER_S, max_laptops=3)
        assert_baseline_state(scenario)
        result = scenario.sessions[-1].result
        assert result and result.verified_hash and result.verified_hash.late


WITH_PAUSE = builders.inventory(3, 1, volumes=Volumes.PAUSE)


def test_restore_survives_reboot_during_long_pause() -> None:
    def reboot(world: World) -> None:
        world.masters[1].reboot(now_s())

    scenario = run_scenario(inventory=WITH_PAUSE, during_pause=reboot, pause_s=3600)
    assert scenario.errors == [""]
    assert_baseline_state(scenario)


def test_no_master_starts_after_a_restore_db_changed_in_the_pause() -> None:
    def touch(world: World) -> None:
        world.masters[1].disk.write(RESTORE_DB, b"another")

    scenario = run_scenario(inventory=WITH_PAUSE, during_pause=touch, max_laptops=2)
    assert not scenario.is_done
    assert [violation for violation in scenario.violations if "never finishes" not in violation] == []
    assert [session.error.next_step.command for session in scenario.sessions] == ["abort", "abort"]


@pytest.mark.parametrize("master", range(3))
def test_resume_repairs_a_restore_db_that_changed_in_an_unconfirmed_pause(master: int) -> None:
    unanswered = [HaltedError("nobody is at the terminal")]

    def halt_once(world: World) -> None:
        if unanswered:
            raise unanswered.pop()

    def touch(world: World) -> None:
        world.masters[master].disk.write(RESTORE_DB, b"another")

    scenario = run_scenario(inventory=WITH_PAUSE, during_pause=halt_once, between=touch, max_laptops=2)
    assert scenario.errors == ["HaltedError", ""]
    assert scenario.violations == []


def test_damaged_staged_snapshot_is_copied_again(sample: Sampler) -> None:
    """The damage occurs between stage and commit, or during commit. The next laptop completes without a retry."""

    def damage(world: World) -> None:
        world.masters[1].disk.write(f"{STATE}/{RUN}/snapshot.db", b"damaged")

    commits = [number for number, call in enumerate(baseline().calls) if call.name.startswith("commit.")]
    calls = [number for number in changing_calls() if number <= max(commits)][-12:]
    for number, fault_kind in sample(list(product(calls, (FaultKind.LOST, FaultKind.DONE))), 5, 0, thinning=1):
        scenario = run_scenario({number: Fault(fault_kind)}, between=damage, max_laptops=2)
        assert scenario.violations == [], (baseline().calls[number], scenario.errors)


# --- a master that is lost --------------------------------------------------------------------------------


@pytest.mark.parametrize("lost", ["master-1", "master-2", "master-3"])
def test_a_master_that_is_lost_at_any_moment_is_left_out(lost: str, sample: Sampler) -> None:
    """The laptop crashes at the same moment. The second resumes without the master and crashes; the third finishes."""
    first = next(number for number, call in enumerate(baseline().calls) if call.name == "stop.hold")
    for number in sample([number for number in changing_calls() if number >= first], 1, 5 * int(lost[-1])):
        scenario = run_scenario(
            {number: Fault(FaultKind.DONE)},
            {20: Fault(FaultKind.DONE)},
            between=lambda world: world.lose(lost),
            max_laptops=4,
        )
        assert scenario.violations == [], (baseline().calls[number], scenario.errors)
        assert scenario.lost == (lost,)


# --- two laptops ------------------------------------------------------------------------------------------


@pytest.mark.parametrize("head_start_s", [0.0, 0.02, 0.05, 0.1, 0.3, 0.7, 1.1, 1.5, 2.0, 3.0, 5.0, 10.0, 20.0])
def test_one_of_two_simultaneous_runs_is_refused(head_start_s: float) -> None:
    sessions, scenario = race(head_start_s)
    assert sorted(type(session.error).__name__ for session in sessions) == ["LockedError", "NoneType"]
    assert scenario.violations == []


@pytest.mark.parametrize(("at_s", "why"), [(5.0, "is in progress"), (38.0, "has ended in the meantime")])
def test_resume_refuses_a_run_whose_laptop_is_alive(at_s: float, why: str) -> None:
    session, scenario = resume_concurrently(at_s)
    assert type(session.error).__name__ == "LockedError"
    assert why in str(session.error)
    assert scenario.violations == []
    assert scenario.is_done


@pytest.mark.parametrize("after_s", [0.5, 20.0])
def test_resume_waits_until_heartbeat_of_crashed_laptop_expires(after_s: float) -> None:
    scenario = run_scenario({changing_calls()[30]: Fault(FaultKind.DONE)}, wait_s=after_s, max_laptops=2)
    assert_baseline_state(scenario)


def test_laptop_that_slept_through_resume_is_fenced(sample: Sampler) -> None:
    """The laptop detects the takeover at its next action, or at a barrier, which does not open for it."""
    first, last = 9, len(baseline().calls) - 6  # from the first lock to the first release
    for number in sample(range(first, last), 1, 0):
        session, scenario = sleep_through(number)
        assert scenario.violations == []
        assert type(session.error).__name__ == "LockedError", baseline().calls[number]
