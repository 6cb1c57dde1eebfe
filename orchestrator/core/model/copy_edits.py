"""The order in which the copy of a snapshot is edited."""

from collections.abc import Sequence

from orchestrator.core.model.applications import ProtectiveWrite, WriteKind
from orchestrator.core.model.parking import Parking
from orchestrator.core.model.placement import Placement


def ordered_writes(
    placement: Placement | None, protections: Sequence[ProtectiveWrite], parking: Parking | None
) -> tuple[ProtectiveWrite, ...]:
    """Return the writes. Each applies to the value that the writes before it have left."""
    parking = parking or Parking()
    return (
        *(placement.writes if placement else ()),
        *protections,
        *(ProtectiveWrite(kind=WriteKind.PARK_POD, name=pod.name, argument=pod.node) for pod in parking.pods),
        *parking.unready,
        *parking.addresses,
    )
