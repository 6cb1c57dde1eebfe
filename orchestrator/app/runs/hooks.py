"""Run an inventory's hooks on the laptop."""

from __future__ import annotations

import os
from pathlib import Path

from orchestrator.adapters.runs.local_command import run_program
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome
from orchestrator.core.plans.volumes import FACTS
from orchestrator.engine.hooks import RunHere
from orchestrator.ports import Clock


def here(directory: Path, attempt: str, clock: Clock) -> RunHere:
    """Return a function that runs a hook on the laptop.

    ``directory`` is the run's local directory. It contains the plan, and receives the hooks' output.
    """

    async def run(hook: LocalHook, name: str) -> ActionOutcome:
        inherited = {name: value for name, value in os.environ.items() if not name.startswith("ORCHESTRATOR_")}
        env = inherited | hook.env | {FACTS: str(directory / "plan.json")}
        return await run_program(hook.argv, env, hook.timeout_s, directory / f"{name}-{attempt}.log", clock)

    return run
