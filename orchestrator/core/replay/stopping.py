"""Decide when a replay has gone far enough past its point.

An error in a replay shows when a later update expects another revision. So the replay goes on until an update has
confirmed a revision after the point, and then for a fixed number of entries. A deletion has no such limit, because
the object may be deleted again.
"""

from dataclasses import dataclass

from orchestrator.core.replay.clocks import MAX_PAUSE_S
from orchestrator.core.replay.point import AtRevision, AtTime, Point
from orchestrator.core.replay.reading import IsEnough
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace, WalSource

ENTRIES_AFTER_POINT = 5000
_SETTLED_S = 4 * MAX_PAUSE_S
"""This long after a given time, every Lease has been renewed, so its clock can be compared with the others."""


@dataclass(frozen=True, slots=True)
class StopRule:
    """The point that a replay must pass.

    Attributes:
        may_repeat: Whether a revision may be meant in a later history. Only a member's own WAL rules that out.
        min_index: The Raft index that the replay must reach in any case.
    """

    point: Point
    may_repeat: bool = False
    min_index: int = 0

    def watch(self, replay: Replay) -> IsEnough | None:
        """Return the function that ends this replay, or None if it needs the whole WAL."""
        if not isinstance(self.point, AtRevision | AtTime):
            return None
        needs_live = self.may_repeat and isinstance(self.point, AtRevision)
        next_look, had_passed = max(replay.index, self.min_index), False

        def is_enough(source: WalSource) -> bool:
            nonlocal next_look, had_passed
            if replay.index < next_look:
                return False
            if had_passed and (source.kind is WalPlace.LIVE or not needs_live):
                return True
            next_look, had_passed = replay.index + ENTRIES_AFTER_POINT, self._has_passed(replay)
            return False

        return is_enough

    def _has_passed(self, replay: Replay) -> bool:
        if isinstance(self.point, AtRevision):
            return replay.confirmed_revision > self.point.revision
        assert isinstance(self.point, AtTime)
        settled_s, clock = self.point.moment.timestamp() + _SETTLED_S, replay.clock
        if (clock.last_claimed_time_s or 0) <= settled_s:
            return False
        return (clock.time_at(replay.confirmed_revision) or 0) > settled_s and not clock.was_set_back
