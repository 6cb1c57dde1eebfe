"""Runs a hook of an inventory on this laptop."""

from __future__ import annotations

import os
from pathlib import Path

from orchestrator.adapters.runs.local_command import run_program
from orchestrator.core.model.hooks import LocalHook
from orchestrator.core.model.outcome import ActionOutcome
from orchestrator.core.plans.volumes import FACTS
from orchestrator.engine.hooks import RunHere
from orchestrator.ports import Clock


def here(folder: Path, attempt: str, clock: Clock) -> RunHere:
    """A function that runs hooks on this laptop. ``folder`` is the run's: it has the plan, and gets hooks' output."""

    async def run(hook: LocalHook, name: str) -> ActionOutcome:
        own = {name: value for name, value in os.environ.items() if not name.startswith("ORCHESTRATOR_")}
        env = own | hook.env | {FACTS: str(folder / "plan.json")}
        return await run_program(hook.argv, env, hook.timeout_s, folder / f"{name}-{attempt}.log", clock)

    return run
