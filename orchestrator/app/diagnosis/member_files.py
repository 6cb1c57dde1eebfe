"""Read the database and the WAL of an unhealthy member, to see whether they are damaged."""

import asyncio
from collections import deque
from dataclasses import replace
from pathlib import Path

from orchestrator.adapters.replay.segments import unpack_segment
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.verification import verify_snapshot
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.download import database_query, downloaded
from orchestrator.app.session.sudo_log import warn_of_sudo_log
from orchestrator.core.diagnosis.observations.symptoms import FileReading, WalFiles, wal_directory
from orchestrator.core.hosts.etcd_config import EtcdConfig
from orchestrator.core.model.call import Script
from orchestrator.core.text import printable
from orchestrator.core.timeouts import COPY_S
from orchestrator.errors import OrchestratorError
from orchestrator.etcd.wal import WalError
from orchestrator.etcd.wal_reader import MAX_SEGMENT_BYTES, WalReader
from orchestrator.ports import HostReadError


async def read_member_files(cluster: Cluster, host: str, etcd: EtcdConfig, wal: WalFiles) -> FileReading | None:
    """Return None if they cannot be fetched. The WAL comes last, so that it is never older than the database."""
    cluster.reporter.note(f"reading the database and the WAL of {host}")
    try:
        async with downloaded(cluster, host, database_query(etcd.member_path)) as path:
            reading = await asyncio.to_thread(_verify_database, path)
        if reading.database_damage:
            return reading
        paths = [f"{wal_directory(etcd)}/{name}" for name in wal.names]
        return await read_wal(cluster, host, paths, reading)
    except (HostReadError, OrchestratorError, WalError) as error:
        cluster.reporter.note(f"{host} was not fully examined: {printable(str(error))}")
        return None


def _verify_database(path: Path) -> FileReading:
    if damages := verify_snapshot(path, lambda _: None).damages:
        return FileReading(database_damage=printable(damages[0]))
    facts = open_snapshot(path, allow_unhashed=True).facts
    return FileReading(applied_index=facts.consistent_index or 0, revision=facts.revision)


async def read_wal(cluster: Cluster, host: str, paths: list[str], reading: FileReading) -> FileReading:
    """Add what these segments show. Raises HostReadError or WalError if they cannot be fetched."""
    with_wal = await _read_segments(cluster, host, paths, reading)
    if with_wal.wal_damage:  # a segment looks damaged if etcd writes while it is read
        return await _read_segments(cluster, host, paths, reading)
    return with_wal


async def _read_segments(cluster: Cluster, host: str, paths: list[str], reading: FileReading) -> FileReading:
    reader = WalReader()
    for path in paths:
        script = Script(file="observe/wal_segment.sh", values={"path": path}, timeout_s=COPY_S)
        await warn_of_sudo_log(cluster, host)
        output = await cluster.query(host, script, MAX_SEGMENT_BYTES)
        if output.exit_code != 0:
            raise HostReadError(f"cannot read {path}")
        entries = reader.read(unpack_segment(output.stdout, path, None), is_last=path == paths[-1])
        try:
            await asyncio.to_thread(deque, entries, 0)
        except WalError as error:
            return replace(reading, wal_damage=f"{Path(path).name}: {error}", wal_index=reader.newest_index)
    return replace(reading, wal_index=reader.newest_index)
