"""Decide whether a `rollback` without an id can mean the newest run.

A script may run `restore || rollback --confirm`. If that restore has changed nothing, the newest run is an older one,
and undoing it would set aside all that was written since.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.model.plan import PlanKind
from orchestrator.core.runs.past import PastRun
from orchestrator.core.times import to_unix_time


@dataclass(frozen=True, slots=True)
class LastCommand:
    """The last command on this laptop that was to change the cluster, and was no undo.

    Attributes:
        name: None if its record is unreadable.
        run: The run that it has begun, if any.
        ended_at_utc: None if it still runs, or was killed.
    """

    name: str | None
    run: str | None = None
    ended_at_utc: str | None = None


def describe_doubt(last: LastCommand | None, newest: PastRun, runs: Sequence[PastRun], now_s: float) -> str | None:
    """Say why the operator may not mean ``newest``. ``last`` is None on a laptop that has not tried to change anything.

    the last command's run                        doubt
    is complete, or was rolled back               no
    has not begun, has withdrawn, was aborted     yes, unless ``newest`` was planned after the command had ended

    A colleague's run that was planned earlier may be the reason why the command has failed. And a plan from the future
    shows only that the laptops' clocks differ.
    """
    if last is None or last.run == newest.plan.run:
        return None
    if last.name is None:
        return "this laptop's record of its last command is unreadable"
    if last.ended_at_utc and to_unix_time(last.ended_at_utc) < to_unix_time(newest.plan.made_at_utc) <= now_s:
        return None
    for past in runs:
        is_complete = past.plan.run == last.run and not past.stopped_in
        has_rolled_back = past.plan.kind is PlanKind.ROLLBACK and past.plan.undoes == last.run
        if is_complete or has_rolled_back:
            return None
    return f"the last `{last.name}` on this laptop has changed nothing"
