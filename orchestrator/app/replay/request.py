"""The options of a replay."""

from dataclasses import dataclass
from enum import Enum, auto
from pathlib import Path

from orchestrator.core.replay.point import Point


class Confirmation(Enum):
    """Whether a real etcd confirms the replay by repeating it. Only a confirmed file may restore a whole cluster."""

    SKIP = auto()
    IF_POSSIBLE = auto()
    REQUIRED = auto()


@dataclass(frozen=True, slots=True)
class ReplayRequest:
    """The moment that the operator wants, and where to get the WAL and a real etcd.

    Attributes:
        wal_directories: The values of `--wal`. Without any, the WAL comes from the masters, and from beside the base.
        etcd: An etcd binary for the confirmation.
    """

    point: Point
    wal_directories: tuple[str, ...] = ()
    confirmation: Confirmation = Confirmation.SKIP
    etcd: Path | None = None
    allow_unhashed: bool = False
