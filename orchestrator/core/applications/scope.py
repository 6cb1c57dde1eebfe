"""What the copy of a snapshot may have. `copy_scope` decides that once for a plan.

edit                                          is left out
corrections: disks, PVs, Nodes, primaries     never; a plain rollback has no copy
protections: Jobs, CronJobs, fences           with `--no-protect`
parked pods                                   with `park: false`, without a revision bump, and in a runbook
pods that have only moved                     in a saved plan, which cannot repeat a copy with live pods,
                                              and in a runbook, where nothing sees to a pod that moves again
"""

from dataclasses import dataclass
from enum import Enum, Flag, auto


class Purpose(Flag):
    """What a plan is made for, unless it is a restore that runs at once."""

    SAVED = auto()
    RUNBOOK = auto()
    ROLLBACK = auto()


RUN_AT_ONCE = Purpose(0)


class NewerObjects(Enum):
    """How the Nodes and PVs that the snapshot lacks get into the restored data."""

    AS_THEY_ARE = auto()
    """The copy has them whole."""
    LATE = auto()
    """The run reads them again as etcd stops. `apply` must repeat the copy, and they will have changed by then."""
    WITHOUT_STATUS = auto()
    """The copy has the fields that seldom change, and `apply` refuses if those have changed."""


@dataclass(frozen=True, slots=True)
class CopyScope:
    """The default allows no edit. With ``late_writes``, the run also writes what changes after the plan."""

    corrections: bool = False
    protections: bool = False
    parked_pods: bool = False
    moved_pods: bool = False
    newer_objects: NewerObjects = NewerObjects.AS_THEY_ARE
    late_writes: bool = False


NO_EDITS = CopyScope()
CORRECTIONS = CopyScope(corrections=True)


def copy_scope(purpose: Purpose, *, protects: bool, can_park: bool) -> CopyScope:
    """``can_park`` is whether kubelet will see the restored data by itself, and a host can release parked pods."""
    is_saved = Purpose.SAVED in purpose
    has_run = Purpose.RUNBOOK not in purpose
    newer_objects = NewerObjects.AS_THEY_ARE
    if is_saved:
        newer_objects = NewerObjects.LATE if has_run else NewerObjects.WITHOUT_STATUS
    return CopyScope(
        corrections=True,
        protections=protects,
        parked_pods=can_park and has_run,
        moved_pods=has_run and not is_saved,
        newer_objects=newer_objects,
        late_writes=has_run,
    )
