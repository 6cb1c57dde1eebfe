"""Find the part of a WAL that a query for recent changes needs, from a few entries of each segment.

The writes before that part matter only as the earlier values of the objects that it changes. Each request specifies the
revision that it replaces, and that revision identifies the segment with the earlier value.
"""

from collections.abc import Sequence
from contextlib import suppress
from itertools import takewhile
from typing import NamedTuple

from orchestrator.core.changes.earlier import first_replacements
from orchestrator.core.changes.inference import InferredLog, WriteInference
from orchestrator.core.replay.sources import Segment, WalSource
from orchestrator.core.replay.timeline import CLOCK_KEYS, RevisionClock
from orchestrator.etcd.history import ScratchFile
from orchestrator.etcd.requests import Put, Txn, UnsupportedError, decode_request, decode_usual_write
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry, WalOwner, WalReader
from orchestrator.etcd.wal_search import search_entries

Place = tuple[WalSource, Segment]
_HEAD_RENEWALS = 12
_MAX_HEAD_ENTRIES = 5000
_MISCOUNT = 5
"""The assumed maximum error of an inexact revision."""
NOBODY = WalOwner("", "any")


class AroundRevisions(NamedTuple):
    """A range, the writes after it, and enough before it to find the neighbouring actions.

    Attributes:
        directories: The keys in these directories below the prefix are needed even if they were written long before.
    """

    first: int
    last: int
    directories: tuple[bytes, ...] = ()

    def is_exact_in(self, log: InferredLog) -> bool:
        """Return whether these numbers certainly mean the same writes in a part of the WAL as in all of it."""
        near = range(self.first - _MISCOUNT, self.last + _MISCOUNT + 1)
        is_covered = log.first_revision < self.first and self.last <= log.last_revision
        if not is_covered:
            return False
        return all(write.is_exact for write in log.writes() if write.revision in near)


Window = float | AroundRevisions
"""The part of a WAL that is needed. A number is the time at which it begins."""


def segments_in_order(peer: WalSource, archives: Sequence[WalSource]) -> list[Place]:
    """Return one segment for each part of the history, oldest first."""
    places = [(peer, segment) for segment in peer.segments]
    for archive in archives:
        earlier = [segment for segment in archive.segments if segment.first_index < places[0][1].first_index]
        places = [*((archive, segment) for segment in earlier), *places]
    return places


def read_head(head: memoryview, scratch: ScratchFile) -> InferredLog:
    """Infer the first revision and the first time of a segment from its beginning, which may end within a record."""
    inference = WriteInference(scratch, lambda _: False, 0, 1, allows_gaps=True)
    renewals = 0
    with suppress(WalError):
        for number, entry in enumerate(WalReader().read(head, is_last=True)):
            inference.feed(entry, NOBODY)
            renewals += CLOCK_KEYS in entry.data
            if renewals >= _HEAD_RENEWALS or number >= _MAX_HEAD_ENTRIES:
                break
    return inference.finish()


class Landmark(NamedTuple):
    """The renewal of a Lease. ``replaced`` is the revision of that Lease's previous renewal; 0 if it is unknown."""

    raft_index: int
    time_s: float
    replaced: int


def find_landmarks(segment: memoryview) -> list[Landmark]:
    """Return a sample of a segment's Lease renewals."""
    clock = RevisionClock()
    landmarks = []
    with suppress(WalError):  # reported later, when the history is read
        found = search_entries(segment, lambda key: CLOCK_KEYS in key)
        renewals = (entry for entry in found if CLOCK_KEYS in entry.data)
        for number, entry in enumerate(renewals):
            if number % _HEAD_RENEWALS == 0 and (put := _first_put(entry)):
                clock.add(put.key, put.value, entry.raft_index)
                if time_s := clock.last_claimed_time_s:
                    usual = decode_usual_write(entry.data)
                    landmarks.append(Landmark(entry.raft_index, time_s, usual[1] if usual else 0))
    return landmarks


def last_index_before(landmarks: Sequence[Landmark], time_s: float) -> int:
    """Return the index of an entry up to which no Lease has reached a time; 0 if there is none.

    A clock that is ahead makes the result earlier, which is the safe side.
    """
    earlier = list(takewhile(lambda landmark: landmark.time_s < time_s, landmarks))
    return earlier[-2].raft_index if len(earlier) > 1 else 0


def time_near(landmarks: Sequence[Landmark], revision: int) -> float | None:
    """Return the time of the last landmark that replaces an earlier revision, or else of the first."""
    earlier = [landmark for landmark in landmarks if 0 < landmark.replaced < revision]
    if earlier:
        return earlier[-1].time_s
    return landmarks[0].time_s if landmarks else None


def keys_to_look_up(log: InferredLog, window: Window) -> dict[bytes, int]:
    """Return the keys whose values from before the log are needed, with their revisions then; 0 if that is unknown."""
    replaced = {write.key: write.expected for write in first_replacements(log)}
    if not isinstance(window, AroundRevisions):
        return replaced
    # Most keys are those of pods, and the pods' earlier writes say nothing about the range.
    needed = {key for key in replaced if b"/pods/" not in key}
    needed.update(write.key for write in log.writes() if write.revision >= window.first)
    return {key: revision for key, revision in replaced.items() if key in needed}


def _first_put(entry: RaftEntry) -> Put | None:
    try:
        request = decode_request(entry.data) if entry.kind == NORMAL else None
    except UnsupportedError:
        return None
    operation = request.success[0] if isinstance(request, Txn) and request.success else request
    return operation if isinstance(operation, Put) else None
