"""Recognize a copy of the data that a rollback has returned to the members.

In a restore, Kublr's agent leaves a copy of the old data in `member.old-*`. After a rollback, that copy is only the
members' past. But its objects look like writes of its own, once the members have updated or deleted them.
"""

from collections.abc import Sequence

from orchestrator.core.diagnosis.state import Source
from orchestrator.core.model.plan import Plan, PlanKind
from orchestrator.core.runs.past import PastRun
from orchestrator.core.times import parse_timestamp

_ROLLBACK_S = 900
"""A directory that was created longer after a rollback's plan may come from a manual restore."""


def members_continuing(copy: Source, members: Sequence[Source], runs: Sequence[PastRun]) -> tuple[str, ...]:
    """Return the addresses of the members that continue the copy, going by the times. The objects must confirm that.

    ``runs`` are newest first.
    """
    rollback = _rollback_in_effect(runs)
    if rollback is None:
        return ()
    restored_s = next((_planned_s(past.plan) for past in runs if past.plan.run == rollback.undoes), 0)
    rolled_back_s = _planned_s(rollback)
    # etcd writes to the old data until the restore stops it.
    is_old_data = 0 < copy.created_s <= restored_s <= copy.written_s <= rolled_back_s
    if not is_old_data:
        return ()

    def has_returned_data(member: Source) -> bool:
        if rollback.is_edited_rollback:  # it creates new directories
            return rolled_back_s <= member.created_s <= rolled_back_s + _ROLLBACK_S
        return 0 < member.created_s <= restored_s

    return tuple(member.address for member in members if has_returned_data(member))


def _rollback_in_effect(runs: Sequence[PastRun]) -> Plan | None:
    """Return the last run that has replaced the cluster's data, if it is a complete rollback."""
    for past in runs:
        if past.plan.kind.replaces_data and not past.undone_by:
            is_complete_rollback = past.plan.kind is PlanKind.ROLLBACK and not past.stopped_in
            return past.plan if is_complete_rollback else None
    return None


def _planned_s(plan: Plan) -> float:
    return parse_timestamp(plan.made_at_utc) or 0
