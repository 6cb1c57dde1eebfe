"""Infer the writes of a WAL without a base snapshot, and list them for the `changes` command."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass

from orchestrator.adapters.replay.files import open_scratch
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.wal import WalAccess
from orchestrator.core.replay.inference import InferredLog, WriteInference
from orchestrator.core.replay.sources import in_order_of_preference
from orchestrator.errors import RefusedError, suggest_command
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
    """

    log: InferredLog
    prefix: bytes
    sources: tuple[str, ...]
    gap: str
    end_note: str


@asynccontextmanager
async def infer_writes(wal: WalAccess, is_wanted: Callable[[bytes], bool], spool: Spool) -> AsyncIterator[WalWrites]:
    """Read the cluster's newest WAL, as far back as any member has it. Raises RefusedError if no WAL can be read.

    If the copies together still leave a gap, only the copy that ends last is read, and its gaps are skipped.
    """
    if not wal.sources:
        raise RefusedError(
            f"no WAL was found: {wal.unread_note or 'the masters have no data'}", suggest_command("check")
        )
    newest = in_order_of_preference(wal.sources)[0]
    peers = [source for source in wal.sources if source.is_peer_of(newest)]
    voters = len(wal.cluster.inventory.masters) if wal.cluster else _USUAL_VOTERS
    keys, gap = KeyCounter(), ""

    def count_and_select(key: bytes) -> bool:
        keys.add(key)
        return is_wanted(key)

    # A member that joined late names its first segment for entry 0, but lacks the early entries. So try each start.
    starts = sorted({source.segments[0].first_index for source in peers})
    attempts = [*((peers, start, False) for start in starts), ([newest], newest.segments[0].first_index, True)]
    has_begun = False
    for sources, first_index, allows_gaps in attempts:
        if has_begun and not allows_gaps:
            continue
        with open_scratch(spool.path) as scratch:
            inference = WriteInference(scratch, count_and_select, max(0, first_index - 1), voters, allows_gaps)
            sequence = await wal.read(inference, sources)
            if sequence.used and (allows_gaps or not sequence.stop_reason):
                if not (inference.has_gap or sequence.stop_reason):  # a late joiner's WAL starts later: no gap
                    gap = ""
                used = tuple(dict.fromkeys(map(str, sequence.used)))
                yield WalWrites(inference.finish(), keys.prefix(), used, gap, "" if gap else sequence.end_note)
                return
            gap, has_begun = sequence.stop_reason, bool(sequence.used)
    raise RefusedError(f"no WAL can be read: {gap}")
