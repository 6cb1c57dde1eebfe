"""What reading the members' WALs has shown about the writes after a backup."""

from dataclasses import dataclass

from orchestrator.core.diagnosis.observations.symptoms import WalFiles
from orchestrator.etcd.wal import segment_position


@dataclass(frozen=True, slots=True)
class WalTrial:
    """File names and times cannot show damage, and `--at end` is refused if no WAL can be read to its end.

    Attributes:
        backup: The address of the backup.
        is_intact: Whether any member's WAL is intact from that backup on.
        at: The value of `--at` that saves the most writes, or None if no later write can be read.
    """

    backup: str
    is_intact: bool
    at: str | None


def segments_after(wal: WalFiles, raft_index: int) -> tuple[str, ...]:
    """Return the segments that a replay reads after this entry. Damage in an earlier one does no harm."""
    first = 0
    for number, name in enumerate(wal.names):
        position = segment_position(name)
        if position and position[1] <= raft_index + 1:
            first = number
    return wal.names[first:]
