"""A sample run report."""

from orchestrator.core.model.plan import Plan
from orchestrator.core.model.restored_state import VerifiedHash
from orchestrator.core.report.runs.result import CompletedRun
from orchestrator.core.report.runs.stored_report import RunReport, make_report
from orchestrator.core.runs.result import RunResult
from orchestrator.core.runs.timeline import Event
from orchestrator.core.text import format_utc
from tests.support import builders

BEGAN_S = 1795317000


VERIFIED_HASH = VerifiedHash("8d5f1b0c2a3e4f60", 48213, 2893040912)


def history(plan: Plan, *, reason: str = "") -> list[Event]:
    """Return the events of two attempts: the first fails in the keep phase, and the second succeeds a day later."""
    now_s = BEGAN_S
    events: list[Event] = []

    def add_event(kind: str, **fields: object) -> None:
        events.append({"at_utc": format_utc(now_s), "kind": kind, **fields})

    for attempt in ("1-5f1c0a", "2-77ab01"):
        add_event("attempt", attempt=attempt, laptop=builders.LAPTOP, tool_version="0.1.0")
        for phase in plan.phases:
            if attempt.startswith("2") and phase.name in ("claim", "safeguard", "stage", "resolve", "stop", "down"):
                continue
            add_event("phase", phase=phase.name)
            for step in phase.steps:
                add_event("step-started", step=step.id, attempt=attempt)
                now_s += 1
                fails = phase.name == "keep" and attempt.startswith("1")
                add_event("step-ended", step=step.id, attempt=attempt, ok=not fails, reason=reason if fails else "")
            if phase.name == "keep" and attempt.startswith("1"):
                break
            add_event("barrier", phase=phase.name, answer="yes")
        add_event(
            "attempt-ended", exit_code=0 if attempt.startswith("2") else 10, error=reason if attempt[0] == "1" else ""
        )
        now_s += 86400
    return events


def report_of(plan: Plan, reason: str = "exit 1: no space left") -> RunReport:
    end = CompletedRun(plan, RunResult(verified_hash=VERIFIED_HASH), 251.0)
    return make_report(plan, history(plan, reason=reason), "2026-11-22T04:00:00Z", BEGAN_S + 200000, end=end)
