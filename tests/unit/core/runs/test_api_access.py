"""What to suggest after a rolling restart has left a worker untouched."""

import pytest

from orchestrator.core.model.check_name import Check
from orchestrator.core.runs.api_access import NoAccess, access_finding, is_overridden, no_access_error
from orchestrator.errors import suggest_command
from tests.support.builders import RUN, plan

CUT_OFF = NoAccess(Check.WORKER_API, "no connection")
UNKNOWN = NoAccess(Check.WORKER_API_UNKNOWN, "curl is not installed")
RESUME = suggest_command("resume", RUN, without=[])


@pytest.mark.parametrize(
    ("fault", "do_others_reach_api", "second_step"),
    [
        (CUT_OFF, True, suggest_command("resume", RUN, without=["worker-1"])),
        (CUT_OFF, False, RESUME),
        (UNKNOWN, False, suggest_command("restart-workers", override=["worker-api-unknown"], without=[])),
    ],
)
def test_only_a_second_halt_suggests_a_way_around_the_worker(fault, do_others_reach_api, second_step):
    first, second = (
        no_access_error({"worker-1": fault}, plan(), do_others_reach_api=do_others_reach_api, is_resumed=is_resumed)
        for is_resumed in (False, True)
    )
    assert first.next_step == RESUME
    assert second.next_step == second_step


def test_override_of_a_plan_holds_only_for_the_host_and_the_fault_that_it_names():
    confirmed = plan().model_copy(update={"findings": (access_finding("worker-1", UNKNOWN),)})
    assert is_overridden(confirmed, (), "worker-1", UNKNOWN)
    assert not is_overridden(confirmed, (), "worker-1", CUT_OFF)
    assert not is_overridden(confirmed, (), "worker-2", UNKNOWN)
