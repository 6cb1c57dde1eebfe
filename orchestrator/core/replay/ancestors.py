"""The earlier histories whose data lives on in the cluster.

A plain rollback puts the old WAL back. A rollback through a copy restores the old data instead, which begins a new
history (see `core.replay.histories`). The old WAL then stays where the undone restore has set it aside:

    old history ─ restore ─ abandoned history ─ rollback ─ live history
         └───────────────── the same data ──────────────────┘

The old history is an *ancestor* of the live one. Revisions and times ascend from one to the other, so their writes
read like those of one WAL, with a pause.
"""

from collections.abc import Sequence
from dataclasses import dataclass

from orchestrator.core.model.plan import PlanKind
from orchestrator.core.runs.past import PastRun

_MISCOUNT = 100
"""The revisions at both ends of a WAL are counted, not known, and may be off by this many."""


@dataclass(frozen=True, slots=True)
class Ancestor:
    """A history that the restore ``kept_by`` has set aside.

    It ends with ``last_revision``. The next history continues from ``resumed_revision``, after the copy's edits and its
    revision bump.
    """

    kept_by: str
    last_revision: int
    resumed_revision: int

    def is_continued_at(self, first_revision: int) -> bool:
        """Return False for a WAL whose first segments were purged, and for one that a manual restore has begun."""
        return self.last_revision - _MISCOUNT < first_revision <= self.resumed_revision + _MISCOUNT

    def is_complete_at(self, last_revision: int) -> bool:
        """Return False for the WAL of a member that had fallen behind."""
        return last_revision >= self.last_revision - _MISCOUNT


def find_ancestors(runs: Sequence[PastRun]) -> list[Ancestor]:
    """Return the ancestors of the live history. They and the runs are ordered from the newest."""
    ancestors = []
    undone = None
    for past in runs:
        plan = past.plan
        if undone and plan.run >= undone:  # an id begins with the time
            continue
        if plan.kind is PlanKind.RESTORE:
            break
        if not (plan.kind.reverts_a_run and _is_restore(plan.undoes, runs)):
            continue
        undone = plan.undoes
        if plan.is_edited_rollback and plan.original_snapshot and plan.restored:
            ancestors.append(Ancestor(undone, plan.original_snapshot.revision, plan.restored.revision))
    return ancestors


def _is_restore(run: str, runs: Sequence[PastRun]) -> bool:
    """Return False for a `put-back`, whose rollback does not touch the data."""
    return any(past.plan.run == run and past.plan.kind is PlanKind.RESTORE for past in runs)
