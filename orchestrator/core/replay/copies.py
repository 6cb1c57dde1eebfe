"""What the copy of a WAL archive, which lies beside a backup, can add to that backup."""

import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from orchestrator.core.replay.sources import WalSource

_CLOCK_DIFFERENCE_S = 86400
"""The backup and a piece may be dated by different masters."""
_MIRROR_POD = re.compile(rb"/pods/kube-system/[^/]+$")
_MIRRORED_IMAGE = re.compile(
    rb"config\.mirror.*?((?:kube-apiserver|hyperkube|etcd)(?:-amd64|-arm64)?:v?[0-9]+\.[0-9]+\.[0-9]+)", re.DOTALL
)


class Caveat(Enum):
    """Why the later writes are only offered, and not advised."""

    LATER_HISTORY = auto()
    """The cluster was restored since, possibly to get rid of these very writes."""
    UPGRADE = auto()


@dataclass(frozen=True, slots=True)
class CopyOffer:
    """The replay of a copy, as `check` and a plan offer it.

    Attributes:
        copy: The directory that has the backup and `wal/`.
        at: The value of `--at` that saves the most writes, or None if the copy adds none.
        until_s: The time of that point, or 0 if it is unknown.
        fault: Why the replay ends before the copy does; empty if it does not.
        was_read: False if only the names of the files are known.
    """

    copy: str
    at: str | None
    until_s: float = 0
    fault: str = ""
    was_read: bool = True
    caveat: Caveat | None = None

    @property
    def advised_at(self) -> str | None:
        return None if self.caveat else self.at


def without_outdated(sources: Iterable[WalSource], taken_s: float, own_series: str) -> list[WalSource]:
    """Drop the series that ended long before a backup, because only a download could show that they do not fit it."""
    current = []
    for source in sources:
        is_outdated = 0 < source.newest_piece_s < taken_s - _CLOCK_DIFFERENCE_S
        if not is_outdated or source.directory.endswith(f"/{own_series}"):
            current.append(source)
    return current


def has_later_history(sources: Iterable[WalSource], used: Sequence[WalSource], end_s: float) -> bool:
    """Return whether an archiver began anew after a replay's last write, and does not continue it."""
    return any(source.history_began_s > end_s > 0 and source not in used for source in sources)


def may_be_mirror_pod(key: bytes) -> bool:
    return bool(_MIRROR_POD.search(key))


def mirrored_images(pods: Iterable[bytes]) -> list[str]:
    """Return the images of the API servers and members among these stored pods, like `mirrored_images.sh`."""
    return sorted({match[1].decode() for pod in pods if (match := _MIRRORED_IMAGE.search(pod))})
