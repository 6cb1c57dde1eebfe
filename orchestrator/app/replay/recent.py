"""Read only the recent writes of a WAL. `core.changes.window` explains how."""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field

from orchestrator.adapters.replay.files import open_scratch
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.wal import WalAccess
from orchestrator.core.changes.actions import HELM_WAIT_S
from orchestrator.core.changes.inference import InferredLog, WriteInference
from orchestrator.core.changes.window import (
    NOBODY,
    AroundRevisions,
    Landmark,
    Place,
    Window,
    find_landmarks,
    last_index_before,
    read_head,
    time_near,
)
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_search import search_entries


@dataclass(slots=True)
class SegmentSearch:
    """Binary searches over the segments of one history. Its methods raise WalError, or UsageError for a missing key."""

    wal: WalAccess
    places: Sequence[Place]
    spool: Spool
    _heads: dict[int, InferredLog] = field(default_factory=dict)
    _landmarks: dict[int, list[Landmark]] = field(default_factory=dict)

    async def head(self, number: int) -> InferredLog:
        if number not in self._heads:
            content = await self.wal.fetch_head(*self.places[number])
            with open_scratch(self.spool.path) as scratch:
                self._heads[number] = await asyncio.to_thread(read_head, content, scratch)
        return self._heads[number]

    async def _landmarks_in(self, number: int) -> list[Landmark]:
        if number not in self._landmarks:
            content = await self.wal.fetch_once(*self.places[number])
            self._landmarks[number] = await asyncio.to_thread(find_landmarks, content)
        return self._landmarks[number]

    async def start_time_s(self, window: Window) -> float | None:
        if not isinstance(window, AroundRevisions):
            return window
        number = await self._segment_of(window.first, len(self.places), lean=1)
        time_s = time_near(await self._landmarks_in(max(number, 0)), window.first)
        return time_s - HELM_WAIT_S if time_s else None

    async def index_before(self, time_s: float) -> int:
        """Return the index of an entry that was written before a time; 0 if none is known to be."""
        number, step = len(self.places), 1
        while (number := max(0, number - step)) and not await self._begins_before(number, time_s):
            step *= 2  # the time is usually in the last segments
        later = number + step
        while later - number > 1:
            middle = (number + later) // 2
            is_before = middle < len(self.places) and await self._begins_before(middle, time_s)
            number, later = (middle, later) if is_before else (number, middle)
        if not await self._begins_before(number, time_s):
            return 0
        index = last_index_before(await self._landmarks_in(number), time_s)
        return max(index, self.places[number][1].first_index - 1, 0)

    async def _begins_before(self, number: int, time_s: float) -> bool:
        first_s = (await self.head(number)).clock.first_time_s
        return first_s is not None and first_s < time_s

    async def earlier_values(
        self, revisions: Mapping[bytes, int], directories: tuple[bytes, ...], first_index: int
    ) -> dict[bytes, bytes | None]:
        """Return the values that these keys, and all in these directories, had before an entry, if the WAL has them.

        ``revisions`` say where to look. A deleted key has None.
        """

        def is_wanted(key: bytes) -> bool:
            return key in revisions or key.startswith(directories)

        count = sum(segment.first_index < first_index for _, segment in self.places)
        keys_in: defaultdict[int, set[bytes]] = defaultdict(set)
        for key, revision in revisions.items():
            first = await self._segment_of(revision, count, lean=1) if revision else 0
            last = await self._segment_of(revision, count, lean=-1) if revision else count - 1
            for number in range(max(0, first), last + 1):
                keys_in[number].add(key)
        with open_scratch(self.spool.path) as scratch:
            inference = WriteInference(scratch, is_wanted, 0, 1, allows_gaps=True, keeps_keys=True)
            for number in range(count) if directories else sorted(keys_in):
                source, segment = self.places[number]
                self.wal.reporter.note(f"reading earlier values in {source}/{segment.file}")
                content = await self.wal.fetch_once(source, segment)
                await asyncio.to_thread(_feed, inference, content, keys_in[number], directories, first_index)
                del content  # before the next one is fetched
            return {write.key: write.value for write in inference.finish().writes() if not write.is_doubtful}

    async def _segment_of(self, revision: int, count: int, lean: int) -> int:
        """Return the last of the first ``count`` segments that begins at or before a revision; -1 if none does.

        A segment's first revision is counted back from a known one, and may be off by as many as were counted. With a
        ``lean`` of 1 its latest possible value is used, and with -1 its earliest.
        """
        low, high = -1, count
        while high - low > 1:
            middle = (low + high) // 2
            if not (head := await self.head(middle)).first_revision:
                raise WalError("cannot determine the first revision of a segment")
            begins = head.first_revision + lean * (head.last_revision - head.first_revision + 1)
            low, high = (middle, high) if begins <= revision else (low, middle)
        return low


def _feed(
    inference: WriteInference,
    segment: memoryview,
    keys: Collection[bytes],
    directories: tuple[bytes, ...],
    before_index: int,
) -> None:
    for entry in search_entries(segment, lambda key: key in keys or key.startswith(directories)):
        if entry.raft_index >= before_index:
            return
        inference.feed(entry, NOBODY)
