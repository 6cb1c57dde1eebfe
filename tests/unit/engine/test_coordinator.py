"""The coordinator's rules: when a batch, a round or a phase may start, and when it must not."""

import asyncio
import errno
from unittest.mock import AsyncMock

import pytest

from orchestrator.core.model.call import Exec
from orchestrator.core.model.outcome import Failure, SettleResult
from orchestrator.core.model.plan import Order, Pause
from orchestrator.core.timeouts import STAGGER_S
from orchestrator.errors import (
    HaltedError,
    InterruptedRunError,
    LockedError,
    OrchestratorError,
    UnreachableError,
    UnverifiedError,
)
from tests.support.scripted_hosts import (
    BROKEN,
    FAILED,
    FENCED,
    LOST,
    MASTERS,
    NEWER_ATTEMPT,
    NO,
    SILENT,
    WORKERS,
    YES,
    phase,
    probe,
    steps,
)

RESTART = "workers.restart"
API_START = "api.start"
RELEASE_KUBELET = "api.kubelet"
DOWN = "down.processes"
SWAP = "commit.swap"
RELEASE = "release.claim"

not_yes = pytest.mark.parametrize("answer", [NO, BROKEN, SILENT], ids=["no", "broken", "silent"])


def rolling(batch, max_failures=0):
    restarts = tuple(steps(RESTART, [name], done_if=probe([name], wait_s=10))[0] for name in WORKERS)
    return phase(restarts, order=Order.ROLLING, batch=batch, max_failures=max_failures)


# --- batches ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("batch", "starts_s"), [(1, [0, 1, 2, 3, 4]), (2, [0, 0, 1, 1, 2]), (9, [0, 0, 0, 0, 0])])
def test_workers_restart_in_batches(cluster, batch, starts_s):
    cluster.run(rolling(batch))
    assert list(cluster.starts(RESTART).values()) == starts_s


@pytest.mark.parametrize(
    ("answers", "next_start_s", "warns"),
    [([NO, NO, NO, YES], 3, False), ([NO], 11, True), ([SILENT], 1, True)],
    ids=["they come back", "they never do", "the host cannot tell"],
)
def test_next_batch_waits_a_while_for_the_pods_of_a_restarted_worker(cluster, answers, next_start_s, warns):
    cluster.hosts["worker-1"].answers = list(answers)
    restarts = steps(RESTART, WORKERS[:2], awaits=probe(["worker-1"], wait_s=10))
    cluster.run(phase(restarts, order=Order.ROLLING, batch=1))
    assert cluster.starts(RESTART)["worker-2"] == next_start_s
    assert ("the next batch starts anyway" in cluster.reporter.note.call_args.args[0]) is warns


def test_next_batch_waits_until_the_slowest_worker_is_ready(cluster):
    cluster.hosts["worker-2"].answers = [NO, SILENT, NO, YES]
    cluster.run(rolling(2))
    assert list(cluster.starts(RESTART).values()) == [0, 0, 4, 4, 5]


@pytest.mark.parametrize(("max_failures", "restarted"), [(0, 2), (1, 4), (2, 5)])
def test_failures_add_up_over_batches_and_leave_the_run_open(cluster, max_failures, restarted):
    cluster.hosts["worker-1"].outcomes[RESTART] = FAILED
    cluster.hosts["worker-3"].answers = [NO]
    with pytest.raises(HaltedError, match="worker-1"):
        cluster.run(rolling(2, max_failures), phase(steps(RELEASE)))
    assert tuple(cluster.starts(RESTART)) == WORKERS[:restarted]
    assert not cluster.starts(RELEASE)


@pytest.mark.parametrize("settled", [SettleResult(failure=Failure.UNREACHABLE), SettleResult(busy_with=RESTART)])
def test_unsettled_worker_counts_as_a_failure_if_an_earlier_attempt_may_have_broken_it(cluster, settled):
    cluster.mark_masters(API_START)
    cluster.hosts["worker-1"].settled = settled
    cluster.hosts["worker-2"].answers = [NO, YES]
    cluster.hosts["worker-3"].settled = settled
    with pytest.raises(HaltedError):
        cluster.run(phase(steps(API_START)), rolling(1, max_failures=1))
    assert list(cluster.starts(RESTART)) == ["worker-2"]
    assert cluster.result.failed_workers == ("worker-1", "worker-3")


def test_unconnected_worker_stops_the_batches_if_an_earlier_attempt_may_have_broken_it(cluster):
    cluster.mark_masters(API_START)
    del cluster.hosts["worker-2"]
    for name in ("worker-1", "worker-3"):
        cluster.hosts[name].answers = [NO, YES]
    with pytest.raises(HaltedError, match="worker-2"):
        cluster.run(phase(steps(API_START)), rolling(1))
    assert list(cluster.starts(RESTART)) == ["worker-1"]


def test_workers_that_were_dead_before_any_restart_stop_no_batch(cluster):
    del cluster.hosts["worker-1"]
    cluster.hosts["worker-3"].settled = SettleResult(failure=Failure.UNREACHABLE)
    with pytest.raises(HaltedError):
        cluster.run(rolling(1))
    assert list(cluster.starts(RESTART)) == ["worker-2", "worker-4", "worker-5"]
    assert sorted(cluster.result.failed_workers) == ["worker-1", "worker-3"]


def test_hung_worker_delays_no_other(cluster):
    cluster.hosts["worker-1"].settle = lambda *_: asyncio.Event().wait()
    with pytest.raises(HaltedError, match="worker-1"):
        cluster.run(rolling(2))
    assert list(cluster.starts(RESTART).values()) == [2, 2, 3, 3]


def test_unknown_worker_comes_last_with_the_step_that_fits_it(cluster):
    known = dict.fromkeys((*MASTERS, *WORKERS[1:]), "SHA256:key")
    cluster.plan = cluster.plan.model_copy(update={"host_keys": known})
    worker = cluster.hosts.pop("worker-1")

    def examine(hosts):
        cluster.hosts["worker-1"] = worker
        fitting = steps(RESTART, hosts, act=Exec(argv=("systemctl", "restart", "crio")))
        return cluster.plan.model_copy(update={"phases": (phase(fitting),)})

    cluster.workers.examine.side_effect = examine
    cluster.run(rolling(2))
    assert cluster.starts(RESTART)["worker-1"] == 2
    assert worker.commands == [("systemctl", "restart", "crio")]


def test_restarted_worker_is_not_called_unreleased(cluster):
    cluster.hosts["worker-1"].outcomes[RELEASE_KUBELET] = LOST
    cluster.hosts["worker-5"].outcomes = {RELEASE_KUBELET: LOST, RESTART: LOST}
    start = phase(steps("start.lift"), pod_steps=steps(RELEASE_KUBELET, WORKERS))
    with pytest.raises(HaltedError):
        cluster.run(start, rolling(2))
    assert cluster.result.unreleased_hosts == ("worker-5",)


def test_no_worker_restarts_before_the_api_is_verified(cluster):
    cluster.verify_api = lambda *_: asyncio.sleep(7)
    cluster.run(rolling(5))
    assert set(cluster.starts(RESTART).values()) == {7}


def test_no_worker_restarts_if_the_api_fails_verification(cluster):
    cluster.verify_api = AsyncMock(return_value=UnverifiedError("the API is not"))
    with pytest.raises(UnverifiedError):
        cluster.run(rolling(5), phase(steps(RELEASE)))
    assert not cluster.starts(RESTART)
    assert not cluster.starts(RELEASE)
    assert cluster.result.has_only_leftovers


def test_progress_counts_the_workers_and_estimates_the_rest(cluster):
    cluster.run(rolling(2))
    reports = [call.args for call in cluster.reporter.restart_progress.call_args_list]
    assert reports[0] == (0, 5, None)
    assert (2, 5, 2) in reports
    assert reports[-1] == (5, 5, None)


def test_restarted_worker_is_not_restarted_again(cluster):
    cluster.hosts["worker-1"].add_marker(RESTART)
    cluster.run(rolling(2))
    assert tuple(cluster.starts(RESTART)) == WORKERS[1:]


def test_no_batch_starts_after_a_signal(cluster):
    cluster.hosts["worker-1"].on_action = cluster.interrupt
    with pytest.raises(InterruptedRunError):
        cluster.run(rolling(2))
    assert tuple(cluster.starts(RESTART)) == WORKERS[:2]


def test_takeover_is_not_a_tolerated_failure(cluster):
    cluster.hosts["worker-2"].outcomes[RESTART] = FENCED
    with pytest.raises(LockedError):
        cluster.run(rolling(2, max_failures=5))
    assert tuple(cluster.starts(RESTART)) == WORKERS[:2]


def test_no_batch_starts_if_any_worker_knows_a_newer_attempt(cluster):
    cluster.hosts["worker-5"].settled = SettleResult(fenced_by=NEWER_ATTEMPT)
    with pytest.raises(LockedError):
        cluster.run(rolling(2, max_failures=5))
    assert not cluster.starts(RESTART)


# --- barriers and preconditions ---------------------------------------------------------------------------


@not_yes
def test_one_master_keeps_the_barrier_closed(cluster, answer):
    cluster.hosts["master-2"].answers = [answer]
    with pytest.raises(HaltedError, match="master-2"):
        cluster.run(phase(steps(DOWN), barrier=probe(wait_s=5)), phase(steps(SWAP)))
    assert not cluster.starts(SWAP)


@not_yes
def test_resume_waits_at_the_barrier_although_all_steps_are_done(cluster, answer):
    cluster.mark_masters(DOWN)
    cluster.hosts["master-2"].answers = [answer]
    with pytest.raises(HaltedError, match="master-2") as halt:
        cluster.run(phase(steps(DOWN), barrier=probe()), phase(steps(SWAP)))
    assert halt.value.next_step.command == ("abort" if answer is NO else "resume")
    assert not cluster.starts(DOWN)
    assert not cluster.starts(SWAP)


@not_yes
def test_barrier_opens_only_after_an_unbroken_dwell(cluster, answer):
    cluster.hosts["master-2"].answers = [YES, YES, answer, YES]
    cluster.run(phase(steps(DOWN), barrier=probe(wait_s=4, dwell_s=3)), phase(steps(SWAP)))
    assert cluster.starts(SWAP) == dict.fromkeys(MASTERS, 7)


@not_yes
@pytest.mark.parametrize("cause", ["resume", "undo", "pause"])
@pytest.mark.parametrize(
    "guarded", [phase(steps(SWAP), requires=probe()), phase(steps(SWAP, requires=probe()))], ids=["phase", "step"]
)
def test_precondition_is_checked_again_when_time_has_passed(cluster, guarded, cause, answer):
    earlier = steps(DOWN)
    if cause == "resume":
        cluster.mark_masters(DOWN)
    elif cause == "undo":
        cluster.plan = cluster.plan.model_copy(update={"undoes": "another-run"})
    else:
        earlier = steps("volumes.pause", ["master-1"], act=Pause(question="done?", answer_flag="--volumes-done"))
    cluster.hosts["master-2"].answers = [answer]
    with pytest.raises(HaltedError, match="commit"):
        cluster.run(phase(earlier), guarded)
    assert not cluster.starts(SWAP)


def test_unconfirmed_pause_halts_the_run(cluster):
    cluster.confirms_pause = False
    pause = steps("volumes.pause", ["master-1"], act=Pause(question="restored?", answer_flag="--volumes-done"))
    with pytest.raises(HaltedError, match="restored"):
        cluster.run(phase(pause))
    assert not cluster.starts("volumes.pause")


# --- rounds and order -------------------------------------------------------------------------------------


@pytest.mark.parametrize("outcome", [FAILED, LOST], ids=["failed", "lost"])
def test_failed_round_stops_the_next_round_and_phase(cluster, outcome):
    cluster.hosts["master-3"].outcomes["stop.hold"] = outcome
    with pytest.raises(HaltedError, match="master-3"):
        cluster.run(phase(steps("stop.hold") + steps("stop.processes")), phase(steps(DOWN)))
    assert not cluster.starts("stop.processes")
    assert not cluster.starts(DOWN)


def test_sequence_goes_host_by_host_until_one_fails(cluster):
    cluster.hosts["master-2"].outcomes[SWAP] = FAILED
    with pytest.raises(HaltedError):
        cluster.run(phase(steps(SWAP), order=Order.SEQUENCE))
    assert cluster.starts(SWAP) == {"master-1": 0, "master-2": 1}


def test_sequence_ends_after_a_signal(cluster):
    cluster.hosts["master-1"].on_action = cluster.interrupt
    with pytest.raises(InterruptedRunError):
        cluster.run(phase(steps(SWAP), order=Order.SEQUENCE))
    assert list(cluster.starts(SWAP)) == ["master-1"]


def test_staggered_hosts_take_turns_but_a_slow_one_does_not_block(cluster):
    cluster.hosts["master-2"].action_s = 10 * STAGGER_S
    cluster.run(phase(steps(SWAP, in_turn=True), order=Order.STAGGERED))
    assert list(cluster.starts(SWAP).values()) == [0, 1, 1 + STAGGER_S]


def test_takeover_ends_the_turns(cluster):
    cluster.hosts["master-1"].outcomes[SWAP] = FENCED
    with pytest.raises(LockedError):
        cluster.run(phase(steps(SWAP, in_turn=True), order=Order.STAGGERED))
    assert list(cluster.starts(SWAP)) == ["master-1"]


def test_failure_after_a_takeover_is_reported_as_the_takeover(cluster):
    cluster.hosts["master-1"].outcomes[SWAP] = FAILED
    cluster.hosts["master-3"].newest_attempt = NEWER_ATTEMPT
    with pytest.raises(LockedError, match="master-3"):
        cluster.run(phase(steps(SWAP)))


@pytest.mark.parametrize(("step", "released"), [("claim.take", MASTERS[:2]), (SWAP, ())])
def test_only_a_failed_lock_unlocks_the_masters_that_it_got(cluster, step, released):
    cluster.hosts["master-3"].outcomes[step] = FAILED
    with pytest.raises(OrchestratorError, match="master-3"):
        cluster.run(phase(steps(step)), phase(steps(RELEASE)))
    assert tuple(cluster.starts("claim.give-back")) == released


# --- before the first step --------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("settled", "error"),
    [
        (SettleResult(fenced_by=NEWER_ATTEMPT), LockedError),
        (SettleResult(busy_with=DOWN), HaltedError),
        (SettleResult(failure=Failure.UNREACHABLE), UnreachableError),
    ],
)
def test_nothing_starts_unless_every_master_is_settled(cluster, settled, error):
    cluster.hosts["master-3"].settled = settled
    with pytest.raises(error, match="master-3"):
        cluster.run(phase(steps(DOWN)))
    assert not cluster.starts(DOWN)


def test_nothing_starts_unless_every_master_has_the_plan(cluster):
    cluster.hosts["master-3"].pushed = FAILED
    with pytest.raises(HaltedError, match="master-3: cannot write the plan"):
        cluster.run(phase(steps(DOWN)))
    assert not cluster.starts(DOWN)


def test_nothing_starts_if_a_master_has_lost_its_markers(cluster):
    cluster.hosts["master-1"].add_marker(DOWN)
    cluster.hosts["master-1"].add_marker(SWAP)
    with pytest.raises(HaltedError, match="marker is missing"):
        cluster.run(phase(steps(DOWN)), phase(steps(SWAP)))
    assert not cluster.starts(SWAP)


def test_nothing_starts_without_a_journal(cluster):
    cluster.journal.write.side_effect = OSError(errno.ENOSPC, "No space left on device")
    with pytest.raises(HaltedError, match="cannot write the journal"):
        cluster.run(phase(steps(DOWN)))
    assert not cluster.starts(DOWN)


def test_no_api_server_starts_while_another_master_stops_its_pods(cluster):
    cluster.hosts["master-3"].action_s = 30
    cluster.run(phase((*steps("api.workloads", ["master-3"]), *steps("api.start"))))
    assert set(cluster.starts("api.start").values()) == {30}


def test_advice_is_cancelled_between_staging_and_the_first_stop(cluster):
    started = []
    cluster.before_outage = lambda: started.extend(cluster.hosts["master-1"].started_at_s)
    cluster.run(phase(steps("stage.restore")), phase(steps("stop.hold")))
    assert started == ["stage.restore"]
