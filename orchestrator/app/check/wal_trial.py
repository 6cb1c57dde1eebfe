"""Read the WALs before `check` promises the writes after a backup. An intact one needs no download of the backup."""

from dataclasses import replace
from pathlib import Path

from orchestrator.app.diagnosis.member_files import read_wal
from orchestrator.app.replay.copies import find_copy_beside
from orchestrator.app.replay.copy_offer import offer_copy
from orchestrator.app.replay.snapshot import try_replay
from orchestrator.app.replay.wal import open_wal
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.optional import Unavailable, optional
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.core.backups.catalog import BackupMetadata
from orchestrator.core.diagnosis.advice import Diagnosis
from orchestrator.core.diagnosis.observations.symptoms import FileReading, wal_directory
from orchestrator.core.diagnosis.observations.wal_trial import WalTrial, segments_after
from orchestrator.core.diagnosis.observed import Observations
from orchestrator.core.diagnosis.state import Data, Source
from orchestrator.core.timeouts import WAL_TRIAL_S, reading_s


async def with_wal_trial(
    observations: Observations,
    draft: Diagnosis,
    identity: Path | None,
    named: ReadableSnapshot | None,
    session: Session,
) -> Observations:
    """Add nothing if the WALs cannot be fetched."""
    backup = draft.backup_to_roll_forward
    assert backup is not None
    hosts = [member.host for member in draft.state.members if member.data is not Data.FOREIGN]
    raft_index = _last_entry(backup, observations)
    readings = await optional(_read_until_intact(observations, hosts, raft_index, session), WAL_TRIAL_S)
    if isinstance(readings, Unavailable):
        session.reporter.note(f"the WAL was not read: {readings.reason}")
        return observations
    if not readings:
        return observations
    if not readings[-1].wal_damage:
        return replace(observations, wal_trial=WalTrial(backup.address, is_intact=True, at="end"))

    # Only a replay shows the last revision, and whether one copy makes up for the damage in another.
    replaying = _find_last_point(backup, identity, named, session)
    at = await optional(replaying, reading_s(observations.membership.database_bytes))
    if isinstance(at, Unavailable):
        session.reporter.note(f"the damaged WALs were not replayed: {at.reason}")
        has_later_entries = any(reading.wal_index > raft_index for reading in readings)
        at = "end" if has_later_entries else None
    return replace(observations, wal_trial=WalTrial(backup.address, is_intact=False, at=at))


async def with_copy_offer(
    observations: Observations, named: ReadableSnapshot, identity: Path | None, session: Session
) -> Observations:
    """Try the WAL beside the typed snapshot, which no master's WAL continues."""
    copy = await find_copy_beside(named, session)
    if copy is None:
        return observations
    wal = await open_wal((), identity, session, await session.cluster(needs=()), named.address)
    limit_s = WAL_TRIAL_S + reading_s(observations.snapshot_facts.size_bytes if observations.snapshot_facts else 0)
    hosts = observations.facts.values()
    offer = await offer_copy(named, observations.snapshot_versions, hosts, wal.with_copy(copy), limit_s)
    return replace(observations, copy_offer=offer)


def _last_entry(backup: Source, observations: Observations) -> int:
    """Return the backup's last Raft entry, or 0 if that is unknown."""
    facts = observations.snapshot_facts if backup.address == observations.snapshot else None
    stored = observations.backups.get(backup.address)
    if stored and isinstance(stored.metadata, BackupMetadata):
        facts = stored.metadata.snapshot
    return (facts and facts.consistent_index) or 0


async def _read_until_intact(
    observations: Observations, hosts: list[str], raft_index: int, session: Session
) -> list[FileReading]:
    """Begin with the newest WAL. One that ends before the backup does not count."""
    cluster = await session.cluster(needs=())
    wals = {}
    for host in hosts:
        symptoms = observations.etcd_symptoms(host)
        if symptoms and symptoms.wal:
            wals[host] = symptoms.wal
    readings = []
    for host in sorted(wals, key=lambda host: -wals[host].written_s):
        etcd = observations.facts[host].member.config
        if etcd is None:
            continue
        session.reporter.note(f"reading the WAL of {host}")
        paths = [f"{wal_directory(etcd)}/{name}" for name in segments_after(wals[host], raft_index)]
        reading = await read_wal(cluster, host, paths, FileReading())
        if reading.wal_damage or reading.wal_index >= raft_index:
            readings.append(reading)
        if readings and not readings[-1].wal_damage:
            break
    return readings


async def _find_last_point(
    backup: Source, identity: Path | None, named: ReadableSnapshot | None, session: Session
) -> str | None:
    base = named
    if base is None or base.address != backup.address:
        base = await load_snapshot(SnapshotRequest.parse(backup.address, identity), session)
    wal = await open_wal((), identity, session, await session.cluster(needs=()), base.address)
    return (await try_replay(base, wal.with_copy(await find_copy_beside(base, session)))).at
