"""Check each base of a salvage against the WALs, roll it forward, and collect the states that result."""

from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from orchestrator.adapters.replay.files import RequestRecorder, open_scratch
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.replay.checks import check_replay
from orchestrator.app.replay.real_etcd import find_real_etcd
from orchestrator.app.replay.request import Confirmation, ReplayRequest
from orchestrator.app.replay.snapshot import ReplayedWal, write_replayed
from orchestrator.app.replay.wal import WalAccess
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.core.model.replay import ReplayFacts
from orchestrator.core.replay.overlap import has_last_puts
from orchestrator.core.replay.point import AtEnd, AtRevision
from orchestrator.core.replay.salvage_bases import SalvageReplay, founding_entries
from orchestrator.core.replay.salvage_choice import (
    Ancestry,
    Choice,
    Reach,
    SalvageLoss,
    Standing,
    choose,
    last_index,
    measure_loss,
)
from orchestrator.core.replay.sources import WalPlace, WalSource, in_order_of_preference
from orchestrator.core.replay.state import locate
from orchestrator.core.times import to_unix_time
from orchestrator.errors import OrchestratorError, RefusedError, UsageError
from orchestrator.etcd.bbolt import CorruptError
from orchestrator.etcd.snapshot import ParsedSnapshot, SnapshotError
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import RaftEntry
from orchestrator.etcd.wire import WireError
from orchestrator.kubernetes.contents import ContentsReader


@dataclass(frozen=True, slots=True)
class Base:
    """A snapshot on the laptop that WALs may continue.

    Attributes:
        host: The master that it came from; empty for a backup from elsewhere.
        written_s: When it was written, in seconds since 1970; 0 if that is unknown.
        selector: The value of `--from` that makes its history the wanted one; empty if there is none.
        is_wanted: Whether it is a member's own database, or one that the operator has chosen with `--from`.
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
    """A verified snapshot in a spool, and how it was made. ``foreign_wals`` were found to belong to another history."""

    base: Base
    path: Path
    reach: Reach
    replay: ReplayFacts | None = None
    foreign_wals: frozenset[WalSource] = frozenset()

    @property
    def revision(self) -> int:
        return self.reach.snapshot.facts.revision


@dataclass(slots=True)
class Search:
    """The states that were reached so far.

    Attributes:
        wanted_wals: The members' own WALs, or those that the operator has chosen with `--from`.
        rejected: For each base that could not be used, the reason.
    """

    wal: WalAccess
    wanted_wals: Sequence[WalSource]
    etcd: Path | None
    rejected: dict[str, str] = field(default_factory=dict)
    choice: Choice = field(default_factory=Choice)
    _states: dict[Reach, Salvaged] = field(default_factory=dict)

    @property
    def best(self) -> Salvaged | None:
        return self._states[self.choice.best] if self.choice.best else None

    @property
    def other_histories(self) -> list[Salvaged]:
        return [self._states[reach] for reach in self.choice.other_histories]

    @property
    def unused(self) -> dict[str, str]:
        """Why each of the other bases was not chosen."""
        behind = {reach.base: _describe_behind(reach.index) for reach in self.choice.behind}
        others = {other.reach.base: _describe_other_history(other) for other in self.other_histories}
        return self.rejected | behind | others

    @property
    def is_complete(self) -> bool:
        """Whether the best state has the last entry of every wanted WAL."""
        end = last_index(self.wanted_wals)
        return end is not None and self.choice.reaches(end)

    def measure_loss(self) -> SalvageLoss:
        """Compare the best state with the WALs that are known to be of its history."""
        best = self.best
        assert best is not None
        used = best.replay.sources if best.replay else ()
        members = {member.id for member in best.reach.snapshot.facts.members}

        def is_related(source: WalSource) -> bool:
            is_later = (
                bool(source.owner and source.owner.member_id in members) and source.written_s >= best.reach.time_s
            )
            may_follow = is_later and not self.wanted_wals and source not in best.foreign_wals
            return source in self.wanted_wals or str(source) in used or may_follow

        wals = [source for source in self.wal.sources if source.kind is not WalPlace.ARCHIVE and is_related(source)]
        return measure_loss(best.reach, wals)

    async def read_founding(self, source: WalSource) -> Sequence[RaftEntry]:
        if source.segments[0].first_index <= 1:
            with suppress(WalError, UsageError):  # a replay from another base reports the damage or the missing key
                return founding_entries(await self.wal.fetch(source, source.segments[0]))
        return ()

    async def follows_a_restore(self) -> bool:
        """Return whether a wanted WAL has its first segment, and does not begin with an empty cluster."""
        whole = [source for source in self.wanted_wals if source.segments[0].first_index <= 1]
        return bool(whole) and not await self.read_founding(in_order_of_preference(whole)[0])

    def open(self, base: Base) -> ParsedSnapshot | None:
        """Verify a base. If it is damaged, record why and return None."""
        try:
            return _read(base.file.path, allow_unhashed=base.allow_unhashed)
        except (SnapshotError, CorruptError, WireError) as error:
            self.rejected[base.file.address] = error.without_path if isinstance(error, SnapshotError) else str(error)
            return None

    async def try_base(
        self, base: Base, snapshot: ParsedSnapshot, spool: Spool, sources: Sequence[WalSource] | None = None
    ) -> bool:
        """Replay the WALs onto a base. Return whether the base is intact and of the best state's history."""
        name = base.file.address
        try:
            async with self._replay(snapshot, sources or self.wal.sources, spool) as (replayed, mismatched):
                evidence = await self._gather_evidence(base, replayed, mismatched)
                if evidence.is_continued and self.choice.reaches(replayed.replay.index):
                    self.rejected[name] = _describe_behind(replayed.replay.index)
                    return True
                salvaged = await self._roll_forward(base, replayed, evidence, spool)
        except (SnapshotError, CorruptError, WireError) as error:
            self.rejected[name] = str(error)
            return False
        if salvaged.reach.index == snapshot.facts.consistent_index and not snapshot.keys.entries:
            self.rejected[name] = "it has no keys, and no WAL continues it"
            return False
        self._add(replace(salvaged, foreign_wals=frozenset(mismatched)))
        return salvaged.reach not in self.choice.other_histories

    async def find_mismatch(self, database: ParsedSnapshot, sources: Sequence[WalSource], spool: Spool) -> str:
        """Return why these WALs may not be applied to a database; empty if they pass every check."""
        try:
            with open_scratch(spool.path) as scratch:
                replay = SalvageReplay(database, scratch)
                sequence = await self.wal.read(replay, sources)
                await check_replay(replay, sequence, self.wal)
        except (RefusedError, CorruptError, WireError) as error:
            return str(error)
        return "" if replay.has_unknown_entry else sequence.stop_reason

    def add_replayed_by_etcd(self, base: Base, index: int) -> None:
        """Add the snapshot that etcd built from a member's database and WAL, which passed ``find_mismatch``."""
        if snapshot := self.open(base):
            reach = Reach(base.file.address, snapshot, index, base.written_s, Standing.WANTED)
            self._add(Salvaged(base, base.file.path, reach))

    def _add(self, salvaged: Salvaged) -> None:
        self._states[salvaged.reach] = salvaged
        self.choice = choose(list(self._states), self.wanted_wals)

    @asynccontextmanager
    async def _replay(
        self, snapshot: ParsedSnapshot, sources: Sequence[WalSource], spool: Spool
    ) -> AsyncIterator[tuple[ReplayedWal, set[WalSource]]]:
        """Yield the furthest replay, and the WALs that were found to be of another history than the snapshot.

        A WAL that contradicts the base before it has confirmed anything is left out, and the others are tried again.
        """
        mismatched: set[WalSource] = set()
        while True:
            with open_scratch(spool.path) as scratch, open_scratch(spool.path) as recorded:
                recorder = RequestRecorder(recorded)
                replay = SalvageReplay(snapshot, scratch, recorder.add)
                remaining = [source for source in sources if source not in mismatched]
                sequence = await self.wal.read(replay, remaining, optional=remaining)
                if replay.is_contradicted and replay.confirmed_revision == snapshot.facts.revision:
                    mismatched.update(sequence.used, sequence.problems)
                    continue
                mismatched.update(source for source, why in sequence.problems.items() if why in replay.mismatches)
                yield ReplayedWal(replay, sequence, recorder, sequence.stop_reason if remaining else ""), mismatched
                return

    async def _gather_evidence(self, base: Base, replayed: ReplayedWal, mismatched: set[WalSource]) -> Ancestry:
        owners = [source.owner for source in self.wanted_wals if source.owner]
        has_other_members = bool(owners) and not any(map(replayed.replay.accepts, owners))
        return Ancestry(
            is_continued=any(source in self.wanted_wals for source in replayed.sequence.used),
            is_contradicted=has_other_members or not mismatched.isdisjoint(self.wanted_wals),
            lacks_last_puts=base.is_wanted and await self._lacks_last_puts(replayed.replay.base),
            is_in_wanted_place=base.is_wanted,
            is_replaced=base.is_replaced,
        )

    async def _lacks_last_puts(self, database: ParsedSnapshot) -> bool:
        """Compare a database with the most advanced wanted WAL, if that ends too early for a replay to do so."""
        source = next(iter(in_order_of_preference(self.wanted_wals)), None)
        if source and source.end and source.end[1] < (database.facts.consistent_index or 0):
            with suppress(WalError):  # a damaged WAL says as little about the database as a missing one
                return not has_last_puts(database, await self.wal.fetch(source, source.segments[-1]))
        return False

    async def _roll_forward(self, base: Base, replayed: ReplayedWal, evidence: Ancestry, spool: Spool) -> Salvaged:
        replay = replayed.replay
        time_s = _seconds(replay.base.facts.newest_renewal_utc) or base.written_s
        reach = Reach(base.file.address, replay.base, replay.base_index, time_s, evidence.standing)
        alone = Salvaged(base, base.file.path, reach)
        if replayed.stop_reason:
            self.wal.reporter.note(f"{reach.base} stops at entry {replay.index}: {replayed.stop_reason}")
        is_up_to_date = base.is_wanted and evidence.is_continued and not replay.has_advanced
        if is_up_to_date or reach.standing is Standing.FOREIGN or not replayed.sequence.used:
            return alone
        return await self._write(alone, replayed, spool)

    async def _write(self, alone: Salvaged, replayed: ReplayedWal, spool: Spool) -> Salvaged:
        """Write the replay's last exact state. If a check fails, or no real etcd confirms it, return the base alone."""
        replay = replayed.replay
        base = alone.base
        point = AtRevision(replay.last_exact_revision) if replay.is_contradicted else AtEnd()
        position = locate(replay, point, b"", "")
        request = ReplayRequest(point, (), Confirmation.REQUIRED, self.etcd)
        contents = ContentsReader()
        try:
            if (real_etcd := find_real_etcd(replay.base, self.wal, self.etcd)) is None:
                raise RefusedError("no etcd can confirm the replay: put one on the PATH, or use `salvage --etcd FILE`")
            written, parsed = await write_replayed(
                base.file, replayed, position, request, real_etcd, self.wal, spool, contents
            )
        except OrchestratorError as error:
            self.rejected[f"the WAL after {alone.reach.base}, to entry {position.raft_index}"] = error.message
            return alone
        snapshot = _with_cluster_facts(parsed, contents)
        last = replayed.sequence.used[-1]
        is_at_end = last.end is not None and last.end[1] == position.raft_index
        time_s = last.written_s if is_at_end else replay.clock.time_at(position.revision) or base.written_s
        reach = replace(alone.reach, snapshot=snapshot, index=position.raft_index, time_s=time_s)
        if base.file.spool:  # a temporary copy, as large as the result
            base.file.path.unlink()
        return Salvaged(base, written.path, reach, written.replay)


def _read(path: Path, *, allow_unhashed: bool) -> ParsedSnapshot:
    reader = ContentsReader()
    return _with_cluster_facts(open_snapshot(path, reader, allow_unhashed=allow_unhashed), reader)


def _with_cluster_facts(snapshot: ParsedSnapshot, reader: ContentsReader) -> ParsedSnapshot:
    return replace(snapshot, facts=reader.result().with_cluster_facts(snapshot.facts))


def _seconds(time_utc: str | None) -> float:
    return to_unix_time(time_utc) if time_utc else 0


def _describe_behind(index: int) -> str:
    return f"it only reaches entry {index}"


def _describe_other_history(other: Salvaged) -> str:
    advice = f"; `salvage --from {other.base.selector}` selects it" if other.base.selector else ""
    return (
        "it is from another cluster, or from before or after a restore or an empty start "
        f"(revision {other.revision}){advice}"
    )
