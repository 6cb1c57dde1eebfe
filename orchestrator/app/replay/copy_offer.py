"""Try the replay of the copy beside a backup, before `check` or a plan offers it."""

from collections.abc import Collection
from dataclasses import replace

from orchestrator.app.replay.copies import WalCopy
from orchestrator.app.replay.snapshot import try_replay
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.replay.copies import Caveat, CopyOffer, has_later_history
from orchestrator.core.settings.upgrade import Versions, has_upgrade_begun


async def offer_copy(
    backup: ReadableSnapshot, versions: Versions, hosts: Collection[HostFacts], wal: WalAccess, limit_s: float
) -> CopyOffer | None:
    """Return None if a master's own WAL reaches further than ``wal.found``. ``versions`` are the backup's."""
    copy = wal.found
    assert copy is not None
    trial = await optional(try_replay(backup, wal), limit_s)
    if isinstance(trial, Unavailable):
        wal.reporter.note(f"the WAL in {copy.directory} was not read: {trial.reason}")
        return _offer_by_names(copy)
    if trial.used and not trial.used[-1].is_found:
        return None
    offer = CopyOffer(copy.directory, trial.at, trial.time_s, trial.stop_reason)
    if has_later_history(copy.sources, trial.used, trial.unrelated, max(trial.time_s, copy.taken_s)):
        return replace(offer, caveat=Caveat.LATER_HISTORY)
    if has_upgrade_begun(versions, hosts, trial.images):
        return replace(offer, caveat=Caveat.UPGRADE)
    return offer


def _offer_by_names(copy: WalCopy) -> CopyOffer:
    running = [source for source in copy.sources if source.history_began_s <= copy.taken_s]
    until_s = max((source.newest_piece_s for source in running if source.newest_piece_s > copy.taken_s), default=0)
    caveat = Caveat.LATER_HISTORY if has_later_history(copy.sources, (), (), max(until_s, copy.taken_s)) else None
    return CopyOffer(copy.directory, "end", until_s, was_read=False, caveat=caveat)
