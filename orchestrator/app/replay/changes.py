"""Infer the writes of a WAL without a base snapshot, and list them for the `changes` command."""

import asyncio
import math
import sys
from collections.abc import AsyncIterator, Callable, Container, Mapping, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import lru_cache

from orchestrator.adapters.replay.files import open_scratch
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.recent import SegmentSearch
from orchestrator.app.replay.wal import WalAccess
from orchestrator.core.changes.inference import InferredLog, WriteInference
from orchestrator.core.changes.window import AroundRevisions, Window, keys_to_look_up, segments_in_order
from orchestrator.core.replay.ancestors import Ancestor
from orchestrator.core.replay.histories import (
    SegmentEnd,
    adds_nothing,
    describe_other_histories,
    describe_unread_archives,
    group_by_history,
)
from orchestrator.core.replay.sources import WalPlace, WalSource
from orchestrator.errors import RefusedError, UsageError, suggest_command
from orchestrator.etcd.history import ScratchFile
from orchestrator.etcd.wal import WalError
from orchestrator.kubernetes.registry import KeyCounter

_USUAL_VOTERS = 3
"""The cluster size assumed without an inventory. It only affects whether entries not marked as committed are listed."""


@dataclass(frozen=True, slots=True)
class WalWrites:
    """The writes of a WAL.

    Attributes:
        prefix: The prefix of Kubernetes' keys.
        sources: The directories that were read.
        gap: What is missing between the first write and the last; empty if nothing is.
        end_note: Why there may be later writes; empty if there are none.
        start_note: Why there may be earlier writes, in copies that were not read; empty if there are none.
        beginning: If only the recent writes were read, the first ones of the WAL, which show how far back it reaches.
        earlier: If only the recent writes were read, the values that their keys had before them.
    """

    log: InferredLog
    prefix: bytes
    sources: tuple[str, ...]
    gap: str
    end_note: str
    start_note: str = ""
    beginning: InferredLog | None = None
    earlier: Mapping[bytes, bytes | None] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class WalHistory:
    """The writes between two restores, and their copies. At most ``skipped_entries`` precede those that were read."""

    writes: WalWrites
    copies: Sequence[WalSource]
    skipped_entries: int


@asynccontextmanager
async def infer_writes(
    wal: WalAccess, is_wanted: Callable[[bytes], bool], spool: Spool, window: Window | None = None
) -> AsyncIterator[WalWrites]:
    """Read the cluster's newest WAL and its ancestors, as far back as any copy reaches. Raises RefusedError.

    The writes before the ``window`` may be left out. If anything is irregular, such as a gap or a clock, none are.
    """
    if not wal.sources:
        raise RefusedError(
            f"no WAL was found: {wal.unread_note or 'the masters have no data'}", suggest_command("check")
        )
    peers = group_by_history(wal.sources)[0]
    if window is not None:
        with open_scratch(spool.path) as scratch:
            if recent := await _infer_recent(wal, peers, is_wanted, window, scratch, spool):
                yield recent
                return
    async with AsyncExitStack() as scratch_files:
        history = await scratch_files.enter_async_context(infer_history(wal, peers, is_wanted, spool))
        writes = history.writes
        for ancestor in wal.ancestors:
            if not (kept := wal.kept_by(ancestor.kept_by)):
                break
            wal = _without(wal, history.copies)
            try:
                _require_continued(ancestor, writes)
                history = await scratch_files.enter_async_context(infer_history(wal, kept, is_wanted, spool))
                writes = _prepend(ancestor, history.writes, writes)
            except RefusedError as error:
                note = f"the writes before run {ancestor.kept_by} were not read: {error.message}"
                writes = replace(writes, start_note="; ".join(filter(None, (writes.start_note, note))))
                break
        yield writes


def _without(wal: WalAccess, copies: Sequence[WalSource]) -> WalAccess:
    """Leave out the copies of one history, so that no note calls them unread."""
    others = []
    for source in wal.sources:
        is_redundant = source.kind is WalPlace.ARCHIVE and adds_nothing(source, copies, wal.sources)
        if source not in copies and not is_redundant:
            others.append(source)
    return replace(wal, sources=others)


def _require_continued(ancestor: Ancestor, later: WalWrites) -> None:
    """Raise RefusedError if writes are missing in between. They may have replaced any of the ancestor's values."""
    if later.gap or not ancestor.is_continued_at(later.log.first_revision):
        raise RefusedError("the later WAL does not reach back to its rollback; `--at` with a backup still reads them")


def _prepend(ancestor: Ancestor, earlier: WalWrites, later: WalWrites) -> WalWrites:
    """Raise RefusedError if the ancestor's WAL is incomplete."""
    if earlier.gap:
        raise RefusedError(earlier.gap)
    if not ancestor.is_complete_at(earlier.log.last_revision):
        raise RefusedError(f"their WAL ends at revision {earlier.log.last_revision}, not {ancestor.last_revision}")
    log = earlier.log.followed_by(later.log)
    return replace(later, log=log, sources=(*earlier.sources, *later.sources), start_note=earlier.start_note)


async def _infer_recent(
    wal: WalAccess,
    peers: Sequence[WalSource],
    is_wanted: Callable[[bytes], bool],
    window: Window,
    scratch: ScratchFile,
    spool: Spool,
) -> WalWrites | None:
    archives, notes = await find_archives(wal, peers)
    search, keys = SegmentSearch(wal, segments_in_order(peers[0], archives), spool), KeyCounter()
    with suppress(WalError, UsageError):
        since_s = await search.start_time_s(window)
        if since_s is None or not (index := await search.index_before(since_s)):
            return None
        inference = WriteInference(scratch, _counting(is_wanted, keys), index, _count_voters(wal))
        sequence = await wal.read(inference, [*peers, *archives], archives)
        log = inference.finish()
        if sequence.stop_reason or log.clock.was_set_back or (log.clock.first_time_s or math.inf) > since_s:
            return None
        directories: tuple[bytes, ...] = ()
        if isinstance(window, AroundRevisions):
            if not window.is_exact_in(log):
                return None
            directories = tuple(keys.prefix() + directory for directory in window.directories)
        wanted = keys_to_look_up(log, window)
        earlier = await search.earlier_values(wanted, directories, index + 1)
        beginning = await search.head(0)
        for ancestor in wal.ancestors:
            kept = wal.kept_by(ancestor.kept_by)
            if not (kept and ancestor.is_continued_at(beginning.first_revision)):
                break
            wal = _without(wal, [*peers, *archives])
            peers = kept
            archives, notes = await find_archives(wal, peers)
            search = SegmentSearch(wal, segments_in_order(peers[0], archives), spool)
            wanted = _still_wanted(wanted, earlier, ancestor)
            earlier = await search.earlier_values(wanted, directories, sys.maxsize) | earlier
            beginning = await search.head(0)
        used = tuple(dict.fromkeys(map(str, sequence.used)))
        if beginning.first_revision and beginning.clock.first_time_s:
            return WalWrites(log, keys.prefix(), used, "", sequence.end_note, "; ".join(notes), beginning, earlier)
    return None


def _still_wanted(wanted: Mapping[bytes, int], found: Container[bytes], ancestor: Ancestor) -> dict[bytes, int]:
    """Return the keys whose earlier values may be in the ancestor, with the revisions of those values."""
    missing = {key: revision for key, revision in wanted.items() if key not in found}
    return {key: revision for key, revision in missing.items() if revision <= ancestor.last_revision}


def _count_voters(wal: WalAccess) -> int:
    return len(wal.cluster.inventory.masters) if wal.cluster else _USUAL_VOTERS


def _counting(is_wanted: Callable[[bytes], bool], keys: KeyCounter) -> Callable[[bytes], bool]:
    @lru_cache(maxsize=1 << 15)  # few keys get most of the writes
    def count_and_select(key: bytes) -> bool:
        keys.add(key)
        return is_wanted(key)

    return count_and_select


@asynccontextmanager
async def infer_history(
    wal: WalAccess, peers: Sequence[WalSource], is_wanted: Callable[[bytes], bool], spool: Spool
) -> AsyncIterator[WalHistory]:
    """Read these copies of one history, and the archives that lead up to them. Raises RefusedError.

    An archive counts from after its last unreadable segment. If the peers together still leave a gap, only the first
    of them is read, and its gaps are skipped.
    """
    archives, notes = await find_archives(wal, peers)
    keys, gap, next_start = KeyCounter(), "", 0.0
    count_and_select, voters = _counting(is_wanted, keys), _count_voters(wal)
    # A member that joined late names its first segment for entry 0, but lacks the early entries. So try each start.
    starts = {peer.segments[0].first_index for peer in peers}
    starts |= {segment.first_index for archive in archives for segment in archive.segments}
    attempts = [*((start, False) for start in sorted(starts)), (peers[0].segments[0].first_index, True)]
    faults: dict[str, str] = {}
    for first_index, allows_gaps in attempts:
        if first_index < next_start and not allows_gaps:
            continue
        optional = [archive.starting_at(first_index) for archive in archives]
        with open_scratch(spool.path) as scratch:
            inference = WriteInference(scratch, count_and_select, max(0, first_index - 1), voters, allows_gaps)
            sequence = await wal.read(inference, peers[:1] if allows_gaps else [*peers, *optional], optional)
            if sequence.used and (allows_gaps or not sequence.stop_reason):
                if not (inference.has_gap or sequence.stop_reason):  # a late joiner's WAL starts later: no gap
                    gap = ""
                used, end_note = tuple(dict.fromkeys(map(str, sequence.used))), "" if gap else sequence.end_note
                notes += describe_unread_archives(archives, faults, None if allows_gaps else first_index)
                writes = WalWrites(inference.finish(), keys.prefix(), used, gap, end_note, "; ".join(notes))
                yield WalHistory(
                    writes, [*peers, *archives], inference.index if allows_gaps else max(0, first_index - 1)
                )
                return
            gap = sequence.stop_reason
            faults |= {str(source): problem for source, problem in sequence.problems.items()}
            next_start = math.inf if any(peer in sequence.used for peer in peers) else inference.index + 2
    raise RefusedError(f"no WAL can be read: {gap}")


async def find_archives(wal: WalAccess, copies: Sequence[WalSource]) -> tuple[list[WalSource], list[str]]:
    """Return the series that connect to these copies without a gap, and notes about all copies that are left out."""
    others = [source for source in wal.sources if source not in copies]
    unrelated = [source for source in others if source.kind is not WalPlace.ARCHIVE]
    archives: list[WalSource] = []
    notes = []
    for series in sorted(others, key=lambda source: source.segments[-1].first_index, reverse=True):
        if series in unrelated or adds_nothing(series, copies, wal.sources):
            continue
        try:
            is_connected = await _is_continued(wal, series, [*copies, *archives])
            if not is_connected and copies[0].kind is WalPlace.ARCHIVE:  # another master's archive may end later
                is_connected = await _is_continued(wal, copies[0], [series])
        except (WalError, UsageError) as error:
            notes.append(f"the WAL in {series} was not read ({error})")
        else:
            (archives if is_connected else unrelated).append(series)
    return archives, [*notes, *describe_other_histories(unrelated)]


async def _is_continued(wal: WalAccess, series: WalSource, copies: Sequence[WalSource]) -> bool:
    """Return whether a copy continues the series. Raises WalError or UsageError if its end cannot be read."""
    wal.reporter.note(f"reading the end of {series}")
    try:
        end = await asyncio.to_thread(SegmentEnd.read, await wal.fetch(series, series.segments[-1]))
    except WalError:
        if len(series.segments) == 1:
            raise
        end = await asyncio.to_thread(SegmentEnd.read, await wal.fetch(series, series.segments[-2]))
    for copy in copies:
        if segment := end.segment_to_compare(copy):
            with suppress(WalError):  # the reading of the history reports it
                if await asyncio.to_thread(end.is_continued_by, segment, await wal.fetch(copy, segment)):
                    return True
    return False
