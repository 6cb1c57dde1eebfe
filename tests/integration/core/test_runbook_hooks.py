"""A runbook starts a hook as a run does."""

import subprocess

from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.report.runbook.files import _step_file
from tests.support.wide_plans import wide_plan


def test_hook_survives_a_broken_pipe():
    policy = VolumesHook(hook=("sh", "-c", "kill -s PIPE $$; echo alive"), on=HookPlace.MASTERS)
    plan = wide_plan(5, policy=policy)
    text = _step_file(plan, plan.steps_in(PhaseName.VOLUMES)[0])
    assert subprocess.check_output(("sh", "-c", text), timeout=60) == b"alive\n"
