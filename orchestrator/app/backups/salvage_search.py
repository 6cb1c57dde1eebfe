"""Try the bases of a salvage one by one, each with every WAL, and keep the best state."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime
from pathlib import Path

from orchestrator.adapters.replay.files import RequestRecorder, open_scratch
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.real_etcd import find_real_etcd
from orchestrator.app.replay.snapshot import Confirmation, ReplayedWal, ReplayRequest, write_replayed
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.replay.point import AtEnd, AtRevision
from orchestrator.core.replay.salvage_bases import SalvageReplay
from orchestrator.core.replay.salvage_choice import (
    Reach,
    SalvageLoss,
    is_better,
    is_same_history,
    last_index,
    measure_loss,
    was_abandoned,
)
from orchestrator.core.replay.sources import SourceKind, WalSource
from orchestrator.core.replay.state import locate
from orchestrator.errors import OrchestratorError, RefusedError
from orchestrator.etcd.bbolt import CorruptError
from orchestrator.etcd.snapshot import ParsedSnapshot, SnapshotError
from orchestrator.etcd.wire import WireError
from orchestrator.kubernetes.contents import ContentsReader


@dataclass(frozen=True, slots=True)
class Base:
    """A snapshot on the laptop that WALs may continue.

    Attributes:
        host: The master that it came from; empty for a backup from elsewhere.
        written_s: When it was written, in seconds since 1970; 0 if that is unknown.
        selector: The value of `--from` that makes its history the wanted one; empty if there is none.
        is_wanted: Whether it is a member's own database, or one that the operator has named with `--from`.
        is_replaced: Whether a run has replaced it on purpose, so that it counts only as part of the wanted history.
    """

    file: ReadableSnapshot
    host: str = ""
    written_s: float = 0
    selector: str = ""
    is_wanted: bool = False
    is_replaced: bool = False
    is_backup: bool = False
    allow_unhashed: bool = False


@dataclass(frozen=True, slots=True)
class Salvaged:
    """A verified snapshot in a spool, and how it was made."""

    base: Base
    path: Path
    reach: Reach
    replay: ReplayFacts | None = None

    @property
    def revision(self) -> int:
        return self.reach.snapshot.facts.revision


@dataclass(slots=True)
class Search:
    """The best state so far.

    Attributes:
        wanted_wals: The members' own WALs, or those that the operator has named with `--from`.
        unused: Why each of the other bases was not taken.
        other_histories: The intact states that were not taken because they are of another history.
        needs_etcd: The bases whose replay has stopped at an entry that only a real etcd can apply.
    """

    wal: WalAccess
    wanted_wals: Sequence[WalSource]
    etcd: Path | None
    best: Salvaged | None = None
    unused: dict[str, str] = field(default_factory=dict)
    other_histories: list[Salvaged] = field(default_factory=list)
    needs_etcd: set[str] = field(default_factory=set)

    @property
    def is_complete(self) -> bool:
        """Whether the best state has the last entry of every wanted WAL."""
        end = last_index(self.wanted_wals)
        return self.best is not None and self.best.reach.is_wanted and end is not None and self.best.reach.index >= end

    def measure_loss(self) -> SalvageLoss:
        """Compare the best state with the WALs that are known to be of its history."""
        assert self.best is not None
        best, used = self.best, self.best.replay.sources if self.best.replay else ()
        members = {member.id for member in best.reach.snapshot.facts.members}

        def is_related(source: WalSource) -> bool:
            is_later = (
                bool(source.owner and source.owner.member_id in members) and source.written_s >= best.reach.time_s
            )
            return source in self.wanted_wals or str(source) in used or (is_later and not self.wanted_wals)

        wals = [source for source in self.wal.sources if source.kind is not SourceKind.ARCHIVE and is_related(source)]
        return measure_loss(best.reach, wals)

    async def try_base(self, base: Base, spool: Spool, sources: Sequence[WalSource] | None = None) -> bool:
        """Replay the WALs onto a base. Return whether the base is intact and of the best state's history."""
        try:
            snapshot = _read(base.file.path, allow_unhashed=base.allow_unhashed)
            salvaged, is_foreign = await self._roll_forward(base, snapshot, spool, sources or self.wal.sources)
        except (SnapshotError, CorruptError, WireError) as error:
            self.unused[base.file.address] = str(error).replace(f"snapshot {base.file.path}: ", "")
            return False
        if salvaged.reach.index == snapshot.facts.consistent_index and not snapshot.keys.entries:
            self.unused[base.file.address] = "it has no keys, and no WAL continues it"
            return False
        if is_foreign:
            self._set_aside(salvaged)
            return False
        return self.offer(salvaged)

    def offer_replayed_by_etcd(self, base: Base, index: int) -> None:
        snapshot = _read(base.file.path)
        self.offer(Salvaged(base, base.file.path, Reach(base.file.address, snapshot, index, base.written_s, True)))

    def offer(self, new: Salvaged) -> bool:
        """Keep the better of this state and the best so far. Return False if it is of another history and loses."""
        old = self.best
        may_lead = new.reach.is_wanted or not (new.base.is_replaced or was_abandoned(new.reach, self.wanted_wals))
        if old is None and may_lead:
            self.best = new
            return True
        if old and new.reach.is_wanted and old.reach.is_wanted:
            _require_one_cluster(new.reach, old.reach)
        if old and is_same_history(new.reach, old.reach):
            winner, loser = (new, old) if is_better(new.reach, old.reach) else (old, new)
            is_wanted = new.reach.is_wanted or old.reach.is_wanted
            self.best = replace(winner, reach=replace(winner.reach, is_wanted=is_wanted))
            self.unused.setdefault(loser.reach.base, f"it gets no further than entry {loser.reach.index}")
            return True
        if old and is_better(new.reach, old.reach) and may_lead:
            self.best = new
            self._set_aside(old)
            return True
        self._set_aside(new)
        return False

    def _set_aside(self, salvaged: Salvaged) -> None:
        self.other_histories.append(salvaged)
        advice = f"; `--from {salvaged.base.selector}` takes it" if salvaged.base.selector else ""
        self.unused[salvaged.reach.base] = (
            f"it is of another cluster, or from before or after a restore or an empty start "
            f"(revision {salvaged.revision}){advice}"
        )

    async def _roll_forward(
        self, base: Base, snapshot: ParsedSnapshot, spool: Spool, sources: Sequence[WalSource]
    ) -> tuple[Salvaged, bool]:
        """Return the furthest verified state from a base, and whether the wanted WALs show it to be of another history.

        A WAL that contradicts the base before it has confirmed anything is left out, and the others are tried again.
        """
        has_mismatch = False
        while True:
            with open_scratch(spool.path) as scratch, open_scratch(spool.path) as recorded:
                recorder = RequestRecorder(recorded)
                replay = SalvageReplay(snapshot, scratch, recorder.add)
                sequence = await self.wal.read(replay, sources, optional=sources)
                if replay.is_contradicted and replay.confirmed_revision == snapshot.facts.revision:
                    left_out = {*sequence.used, *sequence.problems}
                    has_mismatch |= not left_out.isdisjoint(self.wanted_wals)
                    sources = [source for source in sources if source not in left_out]
                    continue
                has_mismatch |= any(sequence.problems.get(source) in replay.mismatches for source in self.wanted_wals)
                owners = [source.owner for source in self.wanted_wals if source.owner]
                has_mismatch |= bool(owners) and not any(map(replay.accepts, owners))
                is_continued = any(source in self.wanted_wals for source in sequence.used)
                is_wanted = is_continued or (base.is_wanted and not has_mismatch)
                time_s = _seconds(snapshot.facts.newest_renewal_utc) or base.written_s
                reach = Reach(base.file.address, snapshot, replay.base_index, time_s, is_wanted)
                salvaged, is_foreign = Salvaged(base, base.file.path, reach), has_mismatch and not is_wanted
                is_behind = (
                    self.best and is_wanted and self.best.reach.is_wanted and replay.index <= self.best.reach.index
                )
                if is_behind:
                    salvaged = replace(salvaged, reach=replace(reach, index=replay.index))
                elif sequence.used and not is_foreign:
                    replayed = ReplayedWal(replay, sequence, recorder, sequence.stop_reason)
                    salvaged = await self._write(salvaged, replayed, spool)
                if replay.has_unknown_entry:
                    self.needs_etcd.add(reach.base)
                if sequence.stop_reason and sources and not is_behind:
                    self.wal.reporter.note(f"{reach.base} stops at entry {replay.index}: {sequence.stop_reason}")
                return salvaged, is_foreign

    async def _write(self, alone: Salvaged, replayed: ReplayedWal, spool: Spool) -> Salvaged:
        """Write the replay's last exact state. If a check fails, or no real etcd confirms it, return the base alone."""
        replay, base = replayed.replay, alone.base
        point = AtRevision(replay.last_exact_revision) if replay.is_contradicted else AtEnd()
        position, request = locate(replay, point, b"", ""), ReplayRequest(point, (), Confirmation.REQUIRED, self.etcd)
        try:
            if (real_etcd := find_real_etcd(replay.base, self.wal, self.etcd)) is None:
                raise RefusedError("no real etcd can confirm the replay: name a binary with --etcd FILE")
            written = await write_replayed(base.file, replayed, position, request, real_etcd, self.wal, spool)
        except OrchestratorError as error:
            self.unused[f"the WAL after {alone.reach.base}, to entry {position.raft_index}"] = error.message
            return alone
        snapshot, last = _read(written.path), replayed.sequence.used[-1]
        is_at_end = last.end is not None and last.end[1] == position.raft_index
        time_s = last.written_s if is_at_end else replay.clock.time_at(position.revision) or base.written_s
        reach = replace(alone.reach, snapshot=snapshot, index=position.raft_index, time_s=time_s)
        if base.file.spool:  # a temporary copy, as large as the result
            base.file.path.unlink()
        return Salvaged(base, written.path, reach, written.replay)


def _read(path: Path, *, allow_unhashed: bool = False) -> ParsedSnapshot:
    reader = ContentsReader()
    snapshot = open_snapshot(path, reader, allow_unhashed=allow_unhashed)
    return replace(snapshot, facts=snapshot.facts.model_copy(update=reader.result().cluster_facts))


def _seconds(time_utc: str | None) -> float:
    return datetime.fromisoformat(time_utc).timestamp() if time_utc else 0


def _require_one_cluster(one: Reach, other: Reach) -> None:
    if len({reach.snapshot.facts.kube_system_uid for reach in (one, other)} - {None}) > 1:
        raise RefusedError(
            f"the masters hold data of different clusters ({one.base}; {other.base}): choose a master with --from"
        )
