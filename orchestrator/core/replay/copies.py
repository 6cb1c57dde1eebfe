"""What the copy of a WAL archive, which lies beside a backup, can add to that backup."""

import re
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import StrEnum

from orchestrator.core.replay.sources import WalSource
from orchestrator.core.text import format_utc

_CLOCK_DIFFERENCE_S = 86400
"""The backup and a piece may be dated by different masters."""
_MIRROR_POD = re.compile(rb"/pods/kube-system/[^/]+$")
_MIRRORED_IMAGE = re.compile(
    rb"config\.mirror.*?((?:kube-apiserver|hyperkube|etcd)(?:-amd64|-arm64)?:v?[0-9]+\.[0-9]+\.[0-9]+)", re.DOTALL
)


class Caveat(StrEnum):
    """Why the later writes are only offered, and not advised. A restore may have been meant to get rid of them."""

    LATER_HISTORY = "the copy also has a later history, as after a restore"
    UPGRADE = "an upgrade began after the backup, and a replay would repeat it"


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


def has_later_history(
    sources: Iterable[WalSource], used: Sequence[WalSource], unrelated: Collection[WalSource], end_s: float
) -> bool:
    """Return whether the cluster has run on other data after ``end_s``, when the replay of the ``used`` series ends.

    After a restore, the archivers begin new series. After a rollback, they continue older ones.
    """
    last_piece_s = max((end_s, *(source.newest_piece_s for source in used)))
    for source in sources:
        if source in used or not end_s:
            continue
        has_later_quorum = source.newest_piece_s > last_piece_s and source.segments[-1].pieces[-1].had_quorum
        if source.history_began_s > end_s or (source in unrelated and has_later_quorum):
            return True
    return False


def describe_offer(offer: CopyOffer) -> str:
    """Say what the copy would add. `check` and a plan use the same words."""
    if offer.at is None and offer.fault:
        return f"the copy's WAL cannot be replayed: {offer.fault}"
    if offer.at is None:
        return "the copy's WAL has nothing newer than this backup"
    writes = f"the writes until {format_utc(offer.until_s)}" if offer.until_s else "later writes"
    if not offer.was_read:
        return f"the copy's WAL was not read, but may add {writes}, and with them any upgrade"
    if offer.fault:
        return f"the copy's WAL adds {writes}, and then has a gap"
    return f"the copy's WAL adds {writes}"


def may_be_mirror_pod(key: bytes) -> bool:
    return bool(_MIRROR_POD.search(key))


def mirrored_images(pods: Iterable[bytes]) -> list[str]:
    """Return the images of the API servers and members among these stored pods, like `mirrored_images.sh`."""
    return sorted({match[1].decode() for pod in pods if (match := _MIRRORED_IMAGE.search(pod))})
