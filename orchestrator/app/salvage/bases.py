"""Fetch the bases of a salvage, and pass each to the search."""

import posixpath
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from orchestrator.adapters.replay.files import write_snapshot
from orchestrator.adapters.stores.spool import Spool
from orchestrator.app.salvage.request import SalvageRequest
from orchestrator.app.salvage.search import Base, Search
from orchestrator.app.salvage.surviving_data import SurvivingData
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.ids import new_run_id
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.rollbacks import find_rollbacks
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import find_local_backups
from orchestrator.app.sources.locate import locate_snapshot
from orchestrator.app.sources.remote_snapshot import SnapshotJobError, remote_snapshot_job, take_snapshot
from orchestrator.core import timeouts
from orchestrator.core.backups.locations import HostLocation, LatestScheduled, LocalLocation, NewestInDirectory
from orchestrator.core.backups.salvage import (
    SalvageCandidate,
    salvage_values,
)
from orchestrator.core.checks.volume import WAL_SEGMENT_BYTES
from orchestrator.core.model.call import Script
from orchestrator.core.model.replay import UNCONFIRMED_TRANSACTION
from orchestrator.core.plans.steps import step_script
from orchestrator.core.replay.bases import BaseChoice
from orchestrator.core.replay.point import AtEnd
from orchestrator.core.replay.salvage_bases import StoredDatabase, empty_database
from orchestrator.core.replay.salvage_choice import may_have_newer_backup
from orchestrator.core.replay.sources import WalPlace, WalSource, in_order_of_preference, is_within
from orchestrator.core.text import format_size
from orchestrator.errors import OrchestratorError, UsageError
from orchestrator.etcd.snapshot import ParsedSnapshot
from orchestrator.etcd.wal import WalError

SALVAGE_STEP = "backup.salvage"
DATABASE_STEP = "backup.database"
_MAX_BACKUPS = 5
_PAGE_BYTES = 4096


@dataclass(frozen=True, slots=True)
class Bases:
    """Fetches the bases, cheapest and most certain first, and skips those that cannot get further."""

    request: SalvageRequest
    session: Session
    cluster: Cluster
    surviving_data: SurvivingData
    search: Search
    spool: Spool

    async def try_all(self) -> None:
        if self.request.backup:  # a mistyped name should not cost a whole salvage
            await locate_snapshot(self.request.backup.location, self.session)
        await self.try_wanted_databases()
        for source in in_order_of_preference(self.search.wanted_wals):
            await self._try_empty_database(source)
        await self._try_other_data()
        if self.request.backup:
            await self._try_backups(self.request.backup, is_named=True)
        for backups in self._usual_backups():
            if self.surviving_data.masters and self._needs_more_backups():
                await self._try_backups(backups, is_named=False)

    def _usual_backups(self) -> Iterator[SnapshotRequest]:
        """Yield the places where `check` finds backups, first those that need no download."""
        local = find_local_backups(self.cluster.inventory.cluster)
        for directory in dict.fromkeys(path.parent for path in local):
            location = NewestInDirectory(LocalLocation(str(directory)))
            yield SnapshotRequest(location, self.request.identity, typed=f"{directory}/")
        yield SnapshotRequest(LatestScheduled(), self.request.identity)

    async def try_wanted_databases(self) -> None:
        for database in self.surviving_data.databases:
            if self._is_wanted(database):
                await self._try_database(database)

    async def _try_other_data(self) -> None:
        for database in self.surviving_data.databases:
            if not self._is_wanted(database):
                await self._try_database(database)
        if self.search.is_complete or await self.search.follows_a_restore():
            return
        for source in in_order_of_preference(self.surviving_data.wals):
            if not (self.request.wants(source) or source.kept_by):
                await self._try_empty_database(source)

    def _needs_more_backups(self) -> bool:
        if not self.search.is_complete:
            return True
        has_majority = self.cluster.inventory.is_majority(len(self.surviving_data.candidates))
        return not self.request.only_host and may_have_newer_backup(self.search.wanted_wals, has_majority=has_majority)

    def _is_wanted(self, database: StoredDatabase) -> bool:
        if self.request.kept_by:
            return f".kr-{self.request.kept_by}/" in database.path
        if self.request.directory:
            return is_within(database.path, self.request.directory)
        return self.surviving_data.is_own(database)

    def _may_get_further(self, database: StoredDatabase) -> bool:
        """Avoid needless downloads: a database is never ahead of its own intact WAL."""
        if not (self.search.is_complete and self.search.best):
            return True
        if self.request.directory:
            return False
        if self.surviving_data.is_own(database):
            return self.surviving_data.candidate_on(database.host) is None
        own_wal = database.own_wal(self.surviving_data.wals)
        is_behind = bool(own_wal and own_wal.end and own_wal.end[1] <= self.search.best.reach.index)
        return not (database.is_kept_by_run or is_behind)

    async def _try_database(self, database: StoredDatabase) -> None:
        if not self._may_get_further(database):
            return
        spool = self.session.new_spool()
        base = await self._download(database, spool)
        snapshot = self.search.open(base) if base else None
        if base and snapshot:
            await self.search.try_base(base, snapshot, spool)
        candidate = self.surviving_data.candidate_on(database.host) if self.surviving_data.is_own(database) else None
        if candidate and snapshot:
            await self._try_with_etcd(candidate, snapshot, spool)
        elif candidate:
            self.surviving_data.failed[candidate.host] = "its database cannot be read"

    async def _download(self, database: StoredDatabase, spool: Spool) -> Base | None:
        self.cluster.reporter.note(f"reading {database} ({format_size(database.size_bytes)})")
        try:
            await self._fetch(database, spool)
        except SnapshotJobError as error:
            self.search.rejected[str(database)] = error.reason
            return None
        is_wanted = self._is_wanted(database)
        is_alone = is_wanted or self.surviving_data.is_own(database) or posixpath.basename(database.path) != "db"
        return Base(
            ReadableSnapshot(spool.part_path("base"), str(database), spool=spool),
            database.host,
            database.written_s,
            selector=str(database) if is_alone else f"{database.host}:{database.member_path}",
            is_wanted=is_wanted,
            is_replaced=database.is_kept_by_run,
        )

    async def _fetch(self, database: StoredDatabase, spool: Spool) -> None:
        facts = self.surviving_data.masters[database.host]
        # A busy member changes a large file faster than it can be copied.
        if self.surviving_data.is_own(database) and facts.member.has_quorum and not facts.volume.is_unused:
            with suppress(SnapshotJobError):  # a copy may still work, as it does not need etcd credentials
                await take_snapshot(self.cluster, facts, spool, "base", new_run_id(self.cluster.clock))
                return
        script = Script(file=step_script(DATABASE_STEP), values={"database": database.path}, timeout_s=timeouts.COPY_S)
        async with remote_snapshot_job(self.cluster, facts, new_run_id(self.cluster.clock), database.size_bytes) as job:
            await job.run_step(DATABASE_STEP, script)
            await job.download(spool, "base")

    async def _try_empty_database(self, source: WalSource) -> None:
        """Continue only with WALs that begin later: a restored cluster's WAL can begin with the same entries."""
        if self.search.is_complete or not (founding := await self.search.read_founding(source)):
            return
        spool = self.session.new_spool()
        name = f"an empty database, where {source} begins"
        try:
            buckets = empty_database(founding, self.surviving_data.masters[source.host].member.version)
        except WalError as error:
            self.search.rejected[name] = str(error)
            return
        write_snapshot(spool.part_path("base"), buckets, _PAGE_BYTES, UNCONFIRMED_TRANSACTION)
        file = ReadableSnapshot(spool.part_path("base"), name, spool=spool)
        selector = "" if source.kind is WalPlace.ARCHIVE else str(source)
        later = [other for other in self.surviving_data.wals if other.segments[0].first_index > len(founding)]
        base = Base(file, source.host, selector=selector)
        if (snapshot := self.search.open(base)) is None:
            return
        await self.search.try_base(base, snapshot, spool, [source, *later])
        if source.kind is WalPlace.LIVE and (candidate := self.surviving_data.candidate_on(source.host)):
            await self._try_with_etcd(replace(candidate, starts_empty=True), snapshot, spool)

    async def _try_with_etcd(self, candidate: SalvageCandidate, database: ParsedSnapshot, spool: Spool) -> None:
        """Let an etcd on the master apply what the replay could not, such as a change of etcd's users.

        etcd would apply its WAL to any database, so the two must first pass the replay's checks.
        """
        host = candidate.host
        if self.search.is_complete or self.search.choice.reaches(candidate.end.index):
            return
        own_wal = [source for source in self.search.wanted_wals if source.host == host]
        if reason := await self.search.find_mismatch(database, own_wal, spool):
            self.surviving_data.failed.setdefault(host, f"its WAL does not continue its database ({reason})")
            return
        self.cluster.reporter.note(f"salvaging the data of {host}: {candidate.description}")
        try:
            path = await self._open_on_master(candidate)
        except SnapshotJobError as error:
            self.surviving_data.failed[host] = error.reason
            self.cluster.reporter.note(f"{host}: {error}")
            return
        start = "an empty database" if candidate.starts_empty else "the database"
        file = ReadableSnapshot(path, f"{start} and the WAL of {host}")
        self.search.add_replayed_by_etcd(Base(file, host, candidate.written_s, host), candidate.end.index)

    async def _open_on_master(self, candidate: SalvageCandidate) -> Path:
        """Return the snapshot that etcd makes from a copy of the member's data. Raises SnapshotJobError."""
        facts = self.surviving_data.masters[candidate.host]
        etcd = facts.member.config
        assert etcd is not None
        name = f"{self.request.path.stem}-{candidate.host}"
        size_bytes = facts.volume.data_bytes
        if etcd.wal_dir and not etcd.wal_dir.startswith(f"{etcd.data}/"):
            wals = [wal for wal in self.search.wanted_wals if wal.host == candidate.host]
            size_bytes += WAL_SEGMENT_BYTES * sum(len(wal.segments) for wal in wals)
        async with remote_snapshot_job(self.cluster, facts, new_run_id(self.cluster.clock), size_bytes) as job:
            binary = await job.stage_etcd(etcd, facts.kubelet.runtime, self.request.etcd)
            values = salvage_values(candidate, etcd, binary)
            script = Script(file=step_script(SALVAGE_STEP), values=values, timeout_s=timeouts.COPY_S)
            await job.run_step(SALVAGE_STEP, script)
            await job.download(self.spool, name)
        return self.spool.part_path(name)

    async def _try_backups(self, backups: SnapshotRequest, *, is_named: bool) -> None:
        """Try the newest backup, and older ones while the last was damaged or of another history."""
        choice = BaseChoice(AtEnd(), await find_rollbacks(self.cluster, self.surviving_data.masters))
        name = backups.typed or "the scheduled backups"
        for _ in range(_MAX_BACKUPS):
            previous = choice.chosen
            try:
                location = await locate_snapshot(backups.location, self.session, choice.pick)
                name = str(location)
                file = await load_snapshot(replace(backups, location=location), self.session)
            except OrchestratorError as error:
                if is_named and isinstance(error, UsageError):
                    raise
                self.search.rejected[name] = error.message
            else:
                if self.search.best and self.search.best.reach.base == file.address:  # both named and found
                    return
                host = location.host if isinstance(location, HostLocation) else ""
                taken_s = choice.chosen.taken_at_s if choice.chosen else 0
                base = Base(file, host, taken_s, is_backup=True, allow_unhashed=self.request.allow_unhashed)
                snapshot = self.search.open(base)
                if snapshot and await self.search.try_base(base, snapshot, self.session.new_spool()):
                    return
            choice.rule_out_chosen()
            if choice.chosen is previous or not choice.has_candidate or self.search.is_complete:
                return
