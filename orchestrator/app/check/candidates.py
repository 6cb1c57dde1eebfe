"""Download the candidates for a restore, one at a time, and read what each holds."""

import asyncio
from collections.abc import Sequence
from pathlib import Path

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.diagnosis.data_summary import DataSummary, DataSummaryReader
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Flaw, Source, SourceKind
from orchestrator.core.hosts.queries import client_values
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable
from orchestrator.core.timeouts import COPY_S, reading_s
from orchestrator.etcd.snapshot import SnapshotError


async def read_candidates(
    candidates: Sequence[Source],
    observations: Observations,
    identity: Path | None,
    named: ReadableSnapshot | None,
    session: Session,
) -> dict[str, DataSummary | Flaw]:
    """Skip a candidate that cannot be fetched. A failed download does not mean that its data is unusable."""
    readings: dict[str, DataSummary | Flaw] = {}
    # The size of a copy is not known, and the members' databases may be empty.
    sizes = [observations.membership.database_bytes, *(backup.size_bytes for backup in observations.backups.values())]
    limit_s = reading_s(max(sizes))
    for source in candidates:
        has_no_database = source.flaw in (Flaw.ABSENT, Flaw.DAMAGED) or source.has_only_wal
        if has_no_database or (source.is_encrypted and not identity):
            continue
        session.reporter.note(f"reading {printable(source.address)}")
        if named and source.address == named.address:
            reading = await optional(_read_file(named.path, observations.etcd_prefix), limit_s)
        else:
            reading = await optional(_read(source, observations, identity, session), limit_s)
        if isinstance(reading, Unavailable):
            session.reporter.note(f"{printable(source.address)} was not read: {reading.reason}")
        else:
            readings[source.address] = reading
    return readings


async def _read(
    source: Source, observations: Observations, identity: Path | None, session: Session
) -> DataSummary | Flaw:
    prefix = observations.etcd_prefix
    if source.kind is SourceKind.BACKUP:
        backup = await load_snapshot(SnapshotRequest.parse(source.address, identity), session)
        return await _read_file(backup.path, prefix)
    cluster = await session.cluster(needs=())
    host, _, directory = source.address.partition(":")
    member = observations.facts[host].member
    assert member.config is not None
    if source.kind is SourceKind.MEMBER and member.has_quorum:  # its file would change during the download
        values = {"member": member.config.member_path, **client_values(member.config)}
        script = Script(file="observe/snapshot.sh", values=values, timeout_s=COPY_S)
        async with downloaded(cluster, host, script) as path:
            return await asyncio.to_thread(_summarize, path, prefix, allow_unhashed=False)
    async with downloaded(cluster, host, database_query(directory)) as path:
        return await _read_file(path, prefix)


async def _read_file(path: Path, prefix: str) -> DataSummary | Flaw:
    try:
        return await asyncio.to_thread(_summarize, path, prefix, allow_unhashed=True)
    except SnapshotError:
        return Flaw.DAMAGED


def _summarize(path: Path, prefix: str, *, allow_unhashed: bool) -> DataSummary:
    reader = DataSummaryReader(prefix)
    return reader.result(open_snapshot(path, reader, allow_unhashed=allow_unhashed).facts)
