"""What the operator sees and gets, depending on the check of the API servers before the rolling restart."""

from unittest.mock import Mock

import pytest

from orchestrator.app.runs.execute import Attempt, run_plan
from orchestrator.app.session.cluster import Cluster
from orchestrator.core.model.outcome import Output
from orchestrator.core.model.plan import Order
from orchestrator.core.model.step_name import PhaseName
from orchestrator.distros import KUBLR
from orchestrator.ports import Connections
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.support.scripted_hosts import READY, RESTART, ScriptedHost, phase, steps

NOT_READY = {"readyz": "[-]etcd failed"}


@pytest.fixture(autouse=True)
def state_home(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def restore(api_facts, attempt=None):
    """Run a restore from its api phase on. Return the result, whether the worker has restarted, and the screen."""
    plan = builders.plan(builders.inventory(3, 1))
    api = plan.phase(PhaseName.API).model_copy(update={"steps": (), "pod_steps": (), "requires": None})
    plan = plan.model_copy(update={"phases": (api, phase(steps(RESTART, ["worker-1"]), order=Order.ROLLING))})
    answer = Output(0, facts_text(api_facts).encode())
    hosts = {host.name: ScriptedHost([answer], newest_attempt="") for host in plan.inventory.hosts}
    screen = Mock()
    cluster = Cluster(plan.inventory, KUBLR, builders.scripts(), Connections(hosts), VirtualClock(), screen)
    completed = run_in_virtual_time(run_plan(cluster, plan, attempt))
    shown = [call.args[0] for call in screen.mock_calls if call.args]
    return completed, RESTART in hosts["worker-1"].started_at_s, shown


def test_the_control_plane_is_ready_before_the_workers_restart():
    completed, has_restarted, shown = restore(READY)

    assert completed.error is None
    assert has_restarted
    assert shown.index("the control plane is ready") < shown.index(PhaseName.WORKERS)


def test_a_failed_verification_leaves_the_workers_alone_and_still_gives_a_result():
    completed, has_restarted, shown = restore(NOT_READY)

    assert completed.error.exit_code == 20
    assert not has_restarted
    assert "the control plane is ready" not in shown
    assert dict(completed.lines())["workers"].startswith("not restarted")
    assert completed.document().api.failures


def test_restart_workers_does_not_wait_for_verification():
    completed, has_restarted, _ = restore(NOT_READY, Attempt(needs_verified_api=False))

    assert completed.error.exit_code == 20
    assert has_restarted
