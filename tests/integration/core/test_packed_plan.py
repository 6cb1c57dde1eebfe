"""A hook on a master reads the whole plan, although the master stores a packed one."""

import subprocess

from orchestrator.core.inventory.declared import HookPlace, VolumesHook
from orchestrator.core.model.hooks import PLAN_PATH_ENV
from orchestrator.core.model.packed_plan import MAX_PLAIN_HOSTS, print_whole_plan
from orchestrator.core.model.step_name import PhaseName
from tests.support.wide_plans import wide_plan


def test_hook_and_runbook_get_the_whole_plan(tmp_path):
    policy = VolumesHook(hook=("sh", "-c", f'cat "${PLAN_PATH_ENV}"'), on=HookPlace.MASTERS)
    plan = wide_plan(MAX_PLAIN_HOSTS, policy=policy)
    path = tmp_path / "plan.json"
    hook = plan.steps_in(PhaseName.VOLUMES)[0].act.model_copy(update={"env": {PLAN_PATH_ENV: str(path)}})
    for stored in (plan.text, plan.whole_text):
        path.write_bytes(stored)
        for argv in (plan.command(hook).argv, print_whole_plan(str(path))):
            assert subprocess.run(argv, capture_output=True, check=True, timeout=60).stdout == plan.whole_text
