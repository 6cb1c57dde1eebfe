"""When a run may continue without a master, and what happens to the work on that master."""

import asyncio
from itertools import chain, repeat
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from orchestrator.core.runs.late import late_marker
from orchestrator.engine.late_masters import LateMasters
from orchestrator.errors import HaltedError, UnverifiedError
from tests.sim.cluster import RUN, make_plan
from tests.sim.random_scenarios import with_late_master
from tests.support import builders
from tests.support.scripted_hosts import FAILED, LOST, MASTERS, SILENT, WORKERS, phase, steps

PLACE = "commit.place"
LIFT = "start.lift"


class Master:
    """A stand-in for a connection, on which every query ends with the same exit status."""

    def __init__(self, exit_code):
        self.exit_code = exit_code
        self.is_unreachable = exit_code is None

    async def query(self, command):
        return SimpleNamespace(exit_code=self.exit_code)


async def test_work_is_cancelled_on_a_master_that_was_skipped_together_with_another() -> None:
    plan = make_plan(with_late_master(builders.inventory(5, 0)), RUN, manual=True)
    by_quorum = next(planned for planned in plan.phases if planned.by_quorum)
    lost = frozenset(plan.masters[-2:])
    remotes = {name: Master(None if name in lost else 0) for name in plan.masters}
    delays_s = chain([0], repeat(0.1))  # the first master's watch wakes first, and skips both
    clock, reporter = SimpleNamespace(sleep=lambda _: asyncio.sleep(next(delays_s))), SimpleNamespace(note=print)
    late_masters = LateMasters(plan, "1-a1b2c3", remotes, reporter, clock, frozenset())

    async with asyncio.timeout(10):
        await asyncio.gather(
            *(late_masters.wait_or_skip_late_masters(by_quorum, [host], asyncio.Event().wait()) for host in lost)
        )
    assert late_masters.hosts == lost


def started_masters(cluster, step=PLACE, *, by_quorum=True, by_policy=True):
    """Run the step and then the start phase. The run must stay open, whether or not it skips a master."""
    if by_policy:
        cluster.plan = cluster.plan.model_copy(update={"inventory": with_late_master(cluster.plan.inventory)})
    with pytest.raises(HaltedError):
        cluster.run(phase(steps(step), by_quorum=by_quorum), phase(steps(LIFT), by_quorum=True))
    return tuple(cluster.starts(LIFT))


@pytest.mark.parametrize("outcome", [FAILED, LOST], ids=["failed", "lost"])
def test_quorum_records_the_late_master_and_continues(cluster, outcome):
    cluster.hosts["master-3"].outcomes[PLACE] = outcome
    if outcome is LOST:
        cluster.hosts["master-3"].answers = [SILENT]
    assert started_masters(cluster) == MASTERS[:2]
    assert tuple(cluster.starts(late_marker("master-3"))) == MASTERS[:2]


@pytest.mark.parametrize("change", [{"by_policy": False}, {"by_quorum": False}, {"step": "stop.hold"}], ids=str)
def test_policy_phase_and_step_must_all_allow_a_late_master(cluster, change):
    cluster.hosts["master-3"].outcomes = {PLACE: FAILED, "stop.hold": FAILED}
    assert not started_masters(cluster, **change)


@pytest.mark.parametrize("change", [{"by_policy": False}, {"by_quorum": False}, {"step": "stop.hold"}], ids=str)
def test_resume_does_not_skip_an_unreachable_master_unless_allowed(cluster, change):
    cluster.mark_masters("claim.take")
    cluster.hosts["master-3"].answers = [SILENT]
    cluster.hosts["master-3"].action_s = 100
    cluster.hosts["master-3"].outcomes = {PLACE: LOST, "stop.hold": LOST}
    assert not started_masters(cluster, **change)


def test_minority_does_not_continue(cluster):
    for name in MASTERS[1:]:
        cluster.hosts[name].outcomes[PLACE] = FAILED
    assert not started_masters(cluster)


def test_master_that_responds_is_not_skipped_while_its_action_may_still_run(cluster):
    cluster.hosts["master-3"].outcomes[PLACE] = LOST
    assert not started_masters(cluster)


def test_run_halts_if_the_late_master_cannot_be_recorded(cluster):
    cluster.hosts["master-3"].outcomes[PLACE] = FAILED
    cluster.hosts["master-2"].outcomes[late_marker("master-3")] = LOST
    assert not started_masters(cluster)


def test_api_is_verified_without_the_late_master_and_a_failure_gives_no_result(cluster):
    cluster.plan = cluster.plan.model_copy(update={"inventory": with_late_master(cluster.plan.inventory)})
    cluster.hosts["master-3"].outcomes[PLACE] = FAILED
    cluster.verify_api = AsyncMock(return_value=UnverifiedError("the API is not"))
    with pytest.raises(UnverifiedError):
        cluster.run(phase(steps(PLACE), by_quorum=True), phase(steps("workers.restart", WORKERS)))
    cluster.verify_api.assert_awaited_once_with(None, {"master-3"})
    assert not cluster.result.has_only_leftovers  # a result would call every member verified
