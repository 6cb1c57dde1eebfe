"""Find the part of a WAL that a question about recent changes needs, from a few entries of each segment.

The writes before that part matter only as the earlier values of the objects that it changes. Each request names the
revision that it replaces, and that revision names the segment with the earlier value.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from orchestrator.core.replay.inference import InferredLog, WriteInference
from orchestrator.core.replay.sources import Segment, WalSource
from orchestrator.core.replay.timeline import CLOCK_KEYS, RevisionClock
from orchestrator.etcd.history import ScratchFile
from orchestrator.etcd.requests import Put, Txn, UnsupportedError, decode_request
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import NORMAL, RaftEntry, WalOwner, WalReader
from orchestrator.etcd.wal_search import search_entries

Place = tuple[WalSource, Segment]
_HEAD_RENEWALS, _MAX_HEAD_ENTRIES = 12, 5000
NOBODY = WalOwner("", "any")


def segments_in_order(peer: WalSource, archives: Sequence[WalSource]) -> list[Place]:
    """Return one segment for each part of the history, oldest first."""
    places = [(peer, segment) for segment in peer.segments]
    for archive in archives:
        earlier = [segment for segment in archive.segments if segment.first_index < places[0][1].first_index]
        places = [*((archive, segment) for segment in earlier), *places]
    return places


def read_head(head: memoryview, scratch: ScratchFile) -> InferredLog:
    """Infer the first revision and the first time of a segment from its beginning, which may end within a record."""
    inference, renewals = WriteInference(scratch, lambda _: False, 0, 1, allows_gaps=True), 0
    with suppress(WalError):
        for number, entry in enumerate(WalReader().read(head, is_last=True)):
            inference.feed(entry, NOBODY)
            renewals += CLOCK_KEYS in entry.data
            if renewals >= _HEAD_RENEWALS or number >= _MAX_HEAD_ENTRIES:
                break
    return inference.finish()


def last_index_before(segment: memoryview, time_s: float) -> int:
    """Return the index of an entry up to which no Lease in a segment has reached a time; 0 if there is none.

    Only every few renewals are decoded. A clock that is ahead makes the result earlier, which is the safe side.
    """
    clock, marks = RevisionClock(), [0, 0]
    with suppress(WalError):  # the reading of the history reports it
        found = search_entries(segment, lambda key: CLOCK_KEYS in key)
        renewals = (entry for entry in found if CLOCK_KEYS in entry.data)
        for number, entry in enumerate(renewals):
            if number % _HEAD_RENEWALS == 0 and (put := _first_put(entry)):
                clock.add(put.key, put.value, entry.raft_index)
                if (clock.last_claimed_time_s or 0) >= time_s:
                    break
                marks = [marks[1], entry.raft_index] if clock.renewal_count else marks
    return marks[0]


def _first_put(entry: RaftEntry) -> Put | None:
    try:
        request = decode_request(entry.data) if entry.kind == NORMAL else None
    except UnsupportedError:
        return None
    operation = request.success[0] if isinstance(request, Txn) and request.success else request
    return operation if isinstance(operation, Put) else None
