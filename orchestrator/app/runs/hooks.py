"""Run hooks on the laptop. A hook is a command that the operator has configured in the inventory."""

from __future__ import annotations

import os
from pathlib import Path

from orchestrator.adapters.runs.local_command import run_local_command
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome
from orchestrator.core.plans.volumes import PLAN_PATH_ENV
from orchestrator.engine.hooks import RunLocalHook
from orchestrator.ports import Clock


def local_hook_runner(directory: Path, attempt: str, clock: Clock) -> RunLocalHook:
    """Return a function that runs a hook on the laptop.

    ``directory`` is the run's directory on the laptop, which contains the plan. Each hook's output is written there, to
    a log that is named after the hook and ``attempt``.
    """

    async def run(hook: LocalHook, name: str) -> ActionOutcome:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ORCHESTRATOR_")}
        env = inherited | hook.env | {PLAN_PATH_ENV: str(directory / "plan.json")}
        return await run_local_command(hook.argv, env, hook.timeout_s, directory / f"{name}-{attempt}.log", clock)

    return run
