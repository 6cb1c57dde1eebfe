"""Look for a point in the histories of the WAL, without a backup. `core.replay.histories` explains histories."""

import math
from collections.abc import Sequence
from dataclasses import dataclass, replace

from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.changes import WalHistory, infer_history
from orchestrator.app.replay.wal import WalAccess
from orchestrator.core.replay.histories import group_by_history, later_copies
from orchestrator.core.replay.point import AtRevision, BeforeDeletion
from orchestrator.core.replay.reading import WalSequence
from orchestrator.core.replay.replay import Replay
from orchestrator.core.replay.sources import WalPlace, WalSource
from orchestrator.core.replay.state import concerns_deletion, find_deletion, find_replayed_deletion
from orchestrator.core.replay.timeline import RevisionClock
from orchestrator.errors import RefusedError, suggest_command, suggest_point
from orchestrator.kubernetes.fields import Decrypt

_SEGMENTS_OF_COPY = 20
"""How far back a copy is searched. It may have years of segments; these span ten days of a small cluster."""


@dataclass(frozen=True, slots=True)
class _Search:
    """The result of searching one history for a point.

    Attributes:
        revision: The point's revision, or the one at which its deletion began; None if it was not seen.
        blind_spot: Why the history may contain the point although it was not seen; empty if it cannot.
    """

    copies: Sequence[WalSource]
    revision: int | None
    blind_spot: str
    clock: RevisionClock


async def find_latest_time(point: AtRevision | BeforeDeletion, wal: WalAccess, spool: Spool) -> float | None:
    """Return a time by which the point had passed: infinity if that is unknown, and None if no WAL has the point."""
    searches = await _search(point, wal.without_copy().sources, wal, spool)
    if wal.found and not any(search.revision is not None for search in searches):
        recent = [replace(source, segments=source.segments[-_SEGMENTS_OF_COPY:]) for source in wal.found.sources]
        searches += await _search(point, recent, wal, spool)
    if searches and (revision := searches[-1].revision) is not None:
        return searches[-1].clock.time_after(revision) or math.inf
    return math.inf if isinstance(point, AtRevision) and any(search.blind_spot for search in searches) else None


async def require_newest_history(
    point: AtRevision | BeforeDeletion,
    replay: Replay,
    sequence: WalSequence,
    prefix: bytes,
    wal: WalAccess,
    spool: Spool,
) -> None:
    """Raise RefusedError if the point may also be in a history after the replayed one, which no replay can enter."""
    if not sequence.used:
        return
    revision = (
        point.revision if isinstance(point, AtRevision) else find_replayed_deletion(replay, point, prefix, wal.decrypt)
    )
    time_s = replay.clock.time_at(revision or replay.machine.revision)
    looks_live = sequence.used[-1].kind is WalPlace.LIVE
    has_live_wal = any(source.kind is WalPlace.LIVE for source in wal.sources)
    if revision and wal.unread and not has_live_wal:
        raise _unsure_error(point, revision, wal.unread_note)
    sources = list(wal.without_copy().sources)
    if wal.found and sequence.used[-1].is_found:  # each master's series has a name of its own, even in one history
        sources += [source for source in wal.found.sources if source.history_began_s > wal.found.taken_s]
    for search in await _search(point, later_copies(sources, sequence.used, sequence.problems), wal, spool):
        seen_s = search.clock.first_time_s if search.revision is None else search.clock.time_at(search.revision)
        is_same_write = (search.revision, seen_s) == (revision, time_s)
        if seen_s and time_s and (is_same_write or (looks_live and seen_s < time_s)):
            continue
        if search.revision is not None:
            raise _later_history_error(point, revision, search.copies[0])
        if revision and search.blind_spot:
            raise _unsure_error(point, revision, search.blind_spot)


def _later_history_error(point: AtRevision | BeforeDeletion, revision: int | None, copy: WalSource) -> RefusedError:
    if isinstance(point, AtRevision):
        return RefusedError(
            f"revision {point.revision} is in {copy}, after a restore, but all earlier backups predate that "
            "restore; use `recover` without --snapshot, or specify a backup file to use its own revisions"
        )
    earlier = (
        f"; the deletion before the restore needs this backup's file name and --at {revision - 1}" if revision else ""
    )
    return RefusedError(
        f"the latest deletion that matches {point} is in {copy}, after a restore, and this backup is from before that "
        f"restore; use a backup from between the two, or `recover` without --snapshot{earlier}",
        suggest_command("changes", deleted=True),
    )


def _unsure_error(point: AtRevision | BeforeDeletion, revision: int, reason: str) -> RefusedError:
    subject, nearest = (f"revision {revision}", revision) if isinstance(point, AtRevision) else (point, revision - 1)
    return RefusedError(
        f"{subject} may also mean a moment after this backup's WAL ends, as after a restore: {reason}; "
        f"in this backup's own history, it is revision {nearest}",
        suggest_point(nearest),
    )


async def _search(
    point: AtRevision | BeforeDeletion, sources: Sequence[WalSource], wal: WalAccess, spool: Spool
) -> list[_Search]:
    """Read the histories of these copies from the newest, up to the first that has the point."""
    searches: list[_Search] = []

    def is_wanted(key: bytes) -> bool:
        return isinstance(point, BeforeDeletion) and concerns_deletion(point, key)

    for copies in group_by_history(sources):
        if any(copies[0] in search.copies for search in searches):
            continue
        try:
            async with infer_history(wal, copies, is_wanted, spool) as history:
                searches.append(_search_history(point, history, wal.decrypt))
        except RefusedError as error:
            searches.append(_Search(copies, None, error.message, RevisionClock()))
        if searches[-1].revision is not None:
            break
    return searches


def _search_history(point: AtRevision | BeforeDeletion, history: WalHistory, decrypt: Decrypt) -> _Search:
    log, missing = history.writes.log, history.writes.gap
    if history.skipped_entries and not missing:
        missing = f"the WAL in {history.copies[0]} does not reach back to its beginning"
    if isinstance(point, BeforeDeletion):
        writes = ((write.key, write.value, write.revision) for write in log.writes())
        return _Search(history.copies, find_deletion(writes, point, history.writes.prefix, decrypt), missing, log.clock)
    if log.first_revision <= point.revision <= log.last_revision:
        return _Search(history.copies, point.revision, "", log.clock)
    # An entry creates at most one revision, so the skipped entries cannot span a revision bump.
    may_be_skipped = log.first_revision - history.skipped_entries <= point.revision < log.first_revision
    is_hidden = may_be_skipped or bool(history.writes.gap and point.revision > log.last_revision)
    return _Search(history.copies, None, missing if is_hidden else "", log.clock)
