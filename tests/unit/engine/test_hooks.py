"""A hook on the laptop runs only while this attempt holds every master, and an unknown result stays unknown."""

from itertools import count
from unittest.mock import AsyncMock, Mock

import pytest

from orchestrator.core.model.hooks import BEGUN_SUFFIX
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.timeouts import FENCE_QUERY_S
from orchestrator.engine.hooks import HookRunner
from tests.sim.clock import run_in_virtual_time
from tests.support.scripted_hosts import ATTEMPT, DONE, FAILED, LOST, MASTERS, NEWER_ATTEMPT, steps

HOOK = "volumes.hook"


def run_hook(cluster, outcome=DONE, query_s=0):
    """Return the step's result, and how often the hook ran."""
    run_locally = AsyncMock(return_value=outcome)
    clock = Mock(time=Mock(side_effect=count(step=query_s)))
    runner = HookRunner(cluster.plan, ATTEMPT, cluster.hosts, clock, run_locally)
    ended = run_in_virtual_time(runner.run(steps(HOOK)[0], Mock()))
    return ended.result, run_locally.await_count


def test_result_is_recorded_on_every_master(cluster):
    assert run_hook(cluster) == (ActionResult.DONE, 1)
    assert tuple(cluster.starts(HOOK)) == MASTERS


@pytest.mark.parametrize(("marker", "runs"), [(HOOK + BEGUN_SUFFIX, 0), (HOOK, 1)])
def test_marker_that_one_master_lacks_fails_the_step(cluster, marker, runs):
    cluster.hosts["master-3"].outcomes[marker] = LOST
    assert run_hook(cluster) == (ActionResult.LOST, runs)


@pytest.mark.parametrize(("newest", "result"), [(NEWER_ATTEMPT, ActionResult.FENCED), ("", ActionResult.LOST)])
def test_hook_does_not_run_unless_every_master_names_this_attempt(cluster, newest, result):
    cluster.hosts["master-3"].newest_attempt = newest
    assert run_hook(cluster) == (result, 0)


def test_hook_does_not_run_on_outdated_responses(cluster):
    assert run_hook(cluster, query_s=FENCE_QUERY_S) == (ActionResult.LOST, 0)


def test_hook_that_may_still_run_gets_no_end_marker(cluster):
    assert run_hook(cluster, ActionOutcome(ActionResult.FAILED)) == (ActionResult.DIED, 1)
    assert not cluster.starts(HOOK)


def test_killed_hook_gets_an_end_marker_so_that_no_laptop_waits_for_it(cluster):
    run_hook(cluster, ActionOutcome(ActionResult.DIED, 124))
    assert cluster.starts(HOOK).keys() == set(MASTERS)


def test_failed_hook_fails_the_step_and_is_recorded_as_failed(cluster):
    for name in MASTERS:
        cluster.hosts[name].run_action = AsyncMock(side_effect=[DONE, FAILED])
    assert run_hook(cluster, FAILED) == (ActionResult.FAILED, 1)
    marker, _, command = cluster.hosts["master-3"].run_action.await_args.args
    assert (marker, command.argv[-1]) == (HOOK, "exit 1")
