"""Which restart a halted run prints, for an operator who corrects a manifest."""

import pytest

from harness.next_steps import render_after
from orchestrator.core.model.outcome import ProbeAnswer, ProbeVerdict
from orchestrator.core.model.plan import Phase
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.plans.api import ApiStartPlanner
from orchestrator.core.plans.master import build_masters
from orchestrator.core.plans.steps import make_phase
from orchestrator.core.runs.restarts import hosts_that_do_not_start, restart_tasks
from orchestrator.distros import KUBEADM
from tests.support import builders


def api_phase() -> Phase:
    views = {name: builders.altered(facts, pods=builders.PODS) for name, facts in builders.masters().items()}
    masters = build_masters(builders.inventory(), views, builders.RUN)
    return make_phase(PhaseName.API, (), barrier=ApiStartPlanner(KUBEADM, builders.RUN).barrier(masters))


def restart_line(phase: Phase, verdict: ProbeVerdict) -> str:
    tasks = restart_tasks(builders.plan(), phase, hosts_that_do_not_start(phase, verdict))
    return "".join(render_after()(task.step) for task in tasks)


@pytest.mark.parametrize(("answer", "count"), [(ProbeAnswer.NO, 1), (ProbeAnswer.WRONG, 1), (ProbeAnswer.UNKNOWN, 0)])
def test_kubelet_restarts_only_on_a_reachable_host_whose_api_server_is_not_ready(answer, count):
    line = restart_line(api_phase(), ProbeVerdict(answer, {"master-2": "no response"}))
    assert line.count("systemctl restart") == count
    assert line.count(builders.inventory().host("master-2").address) == count


def test_member_that_runs_on_other_data_is_not_restarted():
    phase = builders.plan().phase(PhaseName.START)
    assert not restart_line(phase, ProbeVerdict(ProbeAnswer.WRONG, {"master-2": "another hash"}))
