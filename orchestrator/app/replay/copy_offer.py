"""Try the replay of the copy beside a backup, before `check` or a plan offers it."""

from collections.abc import Collection
from dataclasses import replace
from pathlib import Path

from orchestrator.app.replay.copies import WalCopy, find_copy_beside
from orchestrator.app.replay.snapshot import try_replay
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.replay.copies import Caveat, CopyOffer, has_later_history
from orchestrator.core.settings.upgrade import Versions, has_upgrade_begun


async def offer_copy(
    backup: ReadableSnapshot,
    versions: Versions,
    hosts: Collection[HostFacts],
    identity: Path | None,
    limit_s: float,
    session: Session,
) -> CopyOffer | None:
    """Return None if there is no copy, or if a master's own WAL reaches further. ``versions`` are the backup's."""
    copy = await find_copy_beside(backup, session)
    if copy is None:
        return None
    wal = await open_wal((), identity, session, await session.cluster(needs=()), backup.address)
    trial = await optional(try_replay(backup, wal.with_copy(copy)), limit_s)
    if isinstance(trial, Unavailable):
        session.reporter.note(f"the WAL in {copy.directory} was not read: {trial.reason}")
        offer = _offer_by_names(copy)
    elif trial.used and not trial.used[-1].is_found:
        return None
    else:
        offer = CopyOffer(copy.directory, trial.at, trial.time_s, trial.stop_reason)
        if has_later_history(copy.sources, trial.used, trial.time_s or copy.taken_s):
            offer = replace(offer, caveat=Caveat.LATER_HISTORY)
    images = () if isinstance(trial, Unavailable) else trial.images
    return replace(offer, caveat=Caveat.UPGRADE) if has_upgrade_begun(versions, hosts, images) else offer


def _offer_by_names(copy: WalCopy) -> CopyOffer:
    running = [source for source in copy.sources if source.history_began_s <= copy.taken_s]
    until_s = max((source.newest_piece_s for source in running), default=0)
    caveat = Caveat.LATER_HISTORY if has_later_history(copy.sources, (), max(until_s, copy.taken_s)) else None
    return CopyOffer(copy.directory, "end", until_s, was_read=False, caveat=caveat)
