"""The live objects, and how far they can be trusted. Two things limit that.

They may lack the last writes:

    freshness   the objects
    CURRENT     have every write: a member has a quorum, or a replay has reached the end of its WAL
    LAGGING     may lack some: they come from a member without a quorum, from a disk, or from a salvage
    OUTDATED    come from an earlier restore, with which the hosts have not caught up
    MISSING     could not be read

And an earlier restore may have replaced them. Then an object may be missing although nobody has deleted it, or present
although its pod or its attachment has ended. A rule asks the weakest question that supports its conclusion:

                         no earlier restore           after a restore
                         CURRENT  LAGGING  MISSING    CURRENT  LAGGING  OUTDATED  MISSING
    has_last_writes      yes      -        -          yes      -        -         -
    continues_snapshot   yes      yes      -          -        -        -         -
    shows_present        yes      -        -          -        -        -         -
    may_be_outdated      -        -        -          -        -        yes       yes
"""

from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Self

from orchestrator.core.model.applications import RestoredObjects
from orchestrator.kubernetes.outline_store import OutlineStore


class Freshness(Enum):
    CURRENT = auto()
    LAGGING = auto()
    OUTDATED = auto()
    MISSING = auto()


@dataclass(frozen=True, slots=True)
class LiveEvidence:
    """It begins without objects. Its methods change the objects, their freshness and the reason together.

    Attributes:
        objects: Newer pods may be missing: the hosts report those.
        reason: Why the objects are not current, for people, unless the plan's losses say so. No decision depends on it.
        is_from_member: Whether the run can read the newer Nodes and PVs again, from the same member.
        lacks_room: Whether the objects are missing only because the laptop has no room for etcd's database.
        may_be_restored: Whether an earlier restore may have replaced the live data since the snapshot.
        rolled_back: In a rollback, what its restore had restored. Only what has happened since counts.
        unread_successors: How many newer pods may have only moved, but were not read in time.
    """

    objects: OutlineStore | None = None
    freshness: Freshness = Freshness.MISSING
    reason: str | None = "the live objects were not read"
    is_from_member: bool = False
    lacks_room: bool = False
    may_be_restored: bool = False
    rolled_back: RestoredObjects | None = None
    unread_successors: int = 0

    def current(self, objects: OutlineStore) -> Self:
        return replace(self, objects=objects, freshness=Freshness.CURRENT, reason=None)

    def lagging(self, objects: OutlineStore, reason: str | None) -> Self:
        return replace(self, objects=objects, freshness=Freshness.LAGGING, reason=reason)

    def outdated(self, reason: str) -> Self:
        return replace(self, freshness=Freshness.OUTDATED, reason=reason)

    def missing(self, reason: str) -> Self:
        return replace(self, objects=None, freshness=Freshness.MISSING, reason=reason)

    @property
    def has_last_writes(self) -> bool:
        """Whether no controller or kubelet has recorded anything that the objects lack."""
        return self.freshness is Freshness.CURRENT

    @property
    def continues_snapshot(self) -> bool:
        """Whether every difference from the snapshot is something that has happened in the cluster."""
        return self.objects is not None and not self.may_be_restored

    @property
    def shows_present(self) -> bool:
        """Whether the objects show which pods run and which disks are attached, even on an unreachable host."""
        return self.has_last_writes and self.continues_snapshot

    @property
    def may_be_outdated(self) -> bool:
        """Whether nothing shows that the hosts have caught up with an earlier restore. No live record counts then."""
        return self.may_be_restored and self.freshness in (Freshness.OUTDATED, Freshness.MISSING)
