"""Extend the lock-out of older attempts to the writes that are not steps. `engine.fence` covers the steps."""

from copy import replace

from orchestrator.core.model.call import Script
from orchestrator.core.model.plan import Plan
from orchestrator.core.model.script_header import parse_header


def with_lock_out(script: Script, plan: Plan, attempt: str, host: str) -> Script:
    """Return a script that writes nothing once another laptop has taken over."""
    values = {"state": plan.inventory.host(host).paths.state, "run": plan.run, "attempt": attempt}
    return replace(script, values={**script.values, **values})


def can_lock_out(plan: Plan, file: str) -> bool:
    """Plans carry their own scripts, and those of an older release take no attempt."""
    return "attempt" in parse_header(plan.files[file]).names
