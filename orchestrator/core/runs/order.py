"""Order runs by when they changed the cluster.

A run's id has the time of its plan, which may have waited at a prompt or in a file while other runs came and went.
Only one run has the locks at a time, so the order in which they locked the masters is the one that counts.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from statistics import median_low

from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.markers import parse_run
from orchestrator.core.times import parse_timestamp

_SECONDS = re.compile(r"[0-9]{9,11}")


def parse_lock_times(text: str, clock_offset_s: float) -> dict[str, float]:
    """Parse a master's `RUN SECONDS` lines into when each run last locked it, by the laptop's clock."""
    times: dict[str, float] = {}
    for line in text.splitlines():
        run, _, seconds = line.partition(" ")
        if parse_run(run) and _SECONDS.fullmatch(seconds):
            times[run] = max(times.get(run, 0), int(seconds) + clock_offset_s)
    return times


def by_lock_time(runs: Iterable[str], lock_times: Sequence[Mapping[str, float]]) -> list[str]:
    """Return the runs, newest first. No single master decides, and no run counts as older than its plan."""

    def began(run: str) -> tuple[float, str]:
        planned_s = parse_timestamp(run.partition("-")[0]) or 0
        locked_s = [times[run] for times in lock_times if run in times]
        return max(planned_s, median_low(locked_s or [0])), run

    return sorted(runs, key=began, reverse=True)


def after_predecessors(plans: Sequence[Plan]) -> list[Plan]:
    """Correct an order by time, newest first, with what each plan knows to have come before it. Clocks may jump."""
    waiting = list(reversed(plans))
    oldest_first: list[Plan] = []
    predecessors = {plan.run: _predecessors(plan) for plan in plans}
    while waiting:
        names = {plan.run for plan in waiting}
        is_due = (index for index, plan in enumerate(waiting) if names.isdisjoint(predecessors[plan.run]))
        oldest_first.append(waiting.pop(next(is_due, 0)))  # forged plans could form a cycle
    return oldest_first[::-1]


def _predecessors(plan: Plan) -> set[str]:
    changes = plan.baseline.changes if plan.baseline else ()
    return {plan.undoes, *(change.run for change in changes)}
