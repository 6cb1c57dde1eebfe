"""Recognize a copy of the data that a rollback or an abort has returned to the members.

In a restore, Kublr's agent leaves a copy of the old data in `member.old-*`. After an undo, that copy is only the
members' past. But its objects look like writes of its own, once the members have updated or deleted them.
"""

from collections.abc import Iterator, Sequence

from orchestrator.core.diagnosis.state import Source
from orchestrator.core.model.plan import Plan
from orchestrator.core.runs.past import PastRun
from orchestrator.core.times import parse_timestamp

_ROLLBACK_S = 900
"""A directory that was created longer after a rollback's plan may come from a manual restore."""


def members_continuing(copy: Source, members: Sequence[Source], runs: Sequence[PastRun]) -> tuple[str, ...]:
    """Return the addresses of the members that continue the copy, going by the times. The objects must confirm that.

    ``runs`` are newest first.
    """
    for undo, restore in _undos_in_effect(runs):
        if _was_left_by(copy, members, restore, undo):
            return tuple(member.address for member in members if _has_returned_data(member, restore, undo))
    return ()


def _undos_in_effect(runs: Sequence[PastRun]) -> Iterator[tuple[Plan, Plan]]:
    """Yield each complete undo with its restore, back to the last run that has replaced the cluster's data."""
    restores = {past.plan.run: past.plan for past in runs if past.plan.kind.replaces_data}
    for past in runs:
        plan = past.plan
        if past.undone_by:
            continue
        if plan.kind.reverts_a_run and plan.undoes in restores and not past.stopped_in:
            yield plan, restores[plan.undoes]
        if plan.kind.replaces_data:
            return


def _was_left_by(copy: Source, members: Sequence[Source], restore: Plan, undo: Plan) -> bool:
    if not (0 < copy.created_s <= _planned_s(restore) and copy.written_s <= _planned_s(undo)):
        return False
    # etcd writes to the old data until the restore stops it, unless it has no quorum.
    is_idle_member = not restore.had_quorum and any(copy.created_s == member.created_s for member in members)
    return copy.written_s >= _planned_s(restore) or is_idle_member


def _has_returned_data(member: Source, restore: Plan, undo: Plan) -> bool:
    if undo.is_edited_rollback:  # it creates new directories
        return _planned_s(undo) <= member.created_s <= _planned_s(undo) + _ROLLBACK_S
    return 0 < member.created_s <= _planned_s(restore)


def _planned_s(plan: Plan) -> float:
    return parse_timestamp(plan.made_at_utc) or 0
