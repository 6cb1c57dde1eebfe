"""Choose the adapter for a snapshot's location, and copy the snapshot to the laptop for reading.

Copies are kept in a spool: a directory for temporary files that only the operator can read.
"""

from __future__ import annotations

import contextlib
import os
import posixpath
from collections.abc import AsyncIterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import platformdirs

from orchestrator.adapters.stores.codec import decrypt, unpack
from orchestrator.adapters.stores.directory import BackupDirectory, LocalSnapshot
from orchestrator.adapters.stores.file_type import STDIN, is_encrypted, is_readable_in_place
from orchestrator.adapters.stores.master import MasterSnapshot
from orchestrator.adapters.stores.spool import Spool, temporary_spool
from orchestrator.app.session.local_snapshot import LAPTOP, ReadableSnapshot, readable_in_place
from orchestrator.app.sources.checksums import verify_checksum, verify_local_checksum
from orchestrator.core.backups.locations import (
    IDENTITY_FILE_VARIABLE,
    Destination,
    HostLocation,
    LocalLocation,
    Location,
    ObjectStoreLocation,
    SftpLocation,
)
from orchestrator.errors import OrchestratorError, UsageError, suggest_command, suggest_external
from orchestrator.ports import BackupStore, Remote, Reporter, StoredSnapshot

if TYPE_CHECKING:
    from orchestrator.adapters.stores.objects import ObjectStoreFiles
    from orchestrator.adapters.stores.sftp import SftpFiles
    from orchestrator.app.session.cluster import Cluster


@contextlib.asynccontextmanager
async def open_backup_store(
    destination: Destination, *, private: bool = False
) -> AsyncIterator[tuple[BackupStore, Spool]]:
    """Open a backup store, and yield the store and the local spool into which new snapshots are downloaded.

    With ``private``, the spool is never inside the store. Use this for data that must not reach the store before it is
    encrypted. Raises OrchestratorError.
    """
    if isinstance(destination, LocalLocation):
        directory = BackupDirectory(Path(destination.path))
        with private_spool() if private else contextlib.nullcontext(directory.spool) as spool:
            yield directory, spool
    else:
        async with open_external_storage(destination) as files:
            with private_spool() as spool:
                yield files, spool


@contextlib.asynccontextmanager
async def open_location(location: Location, cluster: Cluster | None = None) -> AsyncIterator[StoredSnapshot]:
    """Open the snapshot at a local or remote location. Raises OrchestratorError."""
    if isinstance(location, LocalLocation):
        yield LocalSnapshot(Path(location.path))
    else:
        async with _open_remote(location, cluster) as stored:
            yield stored


@contextlib.asynccontextmanager
async def _open_remote(
    location: HostLocation | SftpLocation | ObjectStoreLocation, cluster: Cluster | None
) -> AsyncIterator[MasterSnapshot | SftpFiles | ObjectStoreFiles]:
    if isinstance(location, HostLocation):
        yield MasterSnapshot(master_connection(location, cluster), location.path, cluster.scripts if cluster else {})
    else:
        async with open_external_storage(location) as files:
            yield files


@contextlib.asynccontextmanager
async def open_external_storage(
    location: SftpLocation | ObjectStoreLocation,
) -> AsyncIterator[SftpFiles | ObjectStoreFiles]:
    """Open a location on an SFTP server or in object storage. Raises OrchestratorError."""
    if isinstance(location, ObjectStoreLocation):
        yield _open_object_storage(location)
    else:
        from orchestrator.adapters.stores.sftp import open_sftp

        async with open_sftp(location) as files:
            yield files


@contextlib.asynccontextmanager
async def readable_snapshot(
    location: Location, reporter: Reporter, cluster: Cluster | None = None
) -> AsyncIterator[ReadableSnapshot]:
    """Yield a snapshot that is readable on the laptop. A remote one is copied to a private temporary file.

    Raises OrchestratorError.
    """
    with private_spool_for(location) as spool:
        yield await fetch_snapshot(location, spool, reporter, cluster)


async def fetch_snapshot(
    location: Location, spool: Spool | None, reporter: Reporter, cluster: Cluster | None = None
) -> ReadableSnapshot:
    """Make a snapshot readable on the laptop, downloading, decrypting and decompressing it into the spool as needed.

    ``spool`` may be None for a plain local file, which is read in place. Raises OrchestratorError.
    """
    if isinstance(location, LocalLocation):
        return await _fetch_local(location, spool, reporter)
    assert spool is not None
    reporter.note(f"reading {location}: copied to this laptop once, and deleted afterwards")
    async with _open_remote(location, cluster) as stored:
        name, size_bytes = posixpath.basename(str(location)), await stored.size_bytes()
        if reason := spool.disk_space_problem(size_bytes):
            raise UsageError(f"cannot copy {location}: {reason}; set TMPDIR to a directory on a larger disk")
        on_progress = partial(_report_progress, reporter, size_bytes)
        checksums = await stored.checksums()
        sha256 = await spool.receive(name, stored.chunks(), on_progress, size_bytes)
        metadata = await stored.read_metadata()
    verify_checksum(str(location), checksums, lambda: sha256, reporter)
    if is_readable_in_place(str(spool.part_path(name))):
        origin = location if isinstance(location, HostLocation) else None
        return ReadableSnapshot(spool.part_path(name), str(location), origin, metadata)
    path = _decrypt_and_decompress(spool.part_path(name), spool, str(location), reporter)
    spool.discard(name)
    return ReadableSnapshot(path, str(location), metadata=metadata)


def _report_progress(reporter: Reporter, size_bytes: int, done_bytes: int) -> None:
    reporter.transfer_progress(LAPTOP, done_bytes, size_bytes)


async def _fetch_local(location: LocalLocation, spool: Spool | None, reporter: Reporter) -> ReadableSnapshot:
    if location.path != STDIN and os.path.isfile(location.path):  # noqa: PTH113, ASYNC240 - a pipe is read only once
        verify_local_checksum(Path(location.path), reporter)
    if snapshot := readable_in_place(location):
        return replace(snapshot, metadata=await LocalSnapshot(snapshot.path).read_metadata())
    assert spool is not None
    source = Path("/dev/stdin" if location.path == STDIN else location.path)
    if not os.path.isfile(source):  # noqa: PTH113, ASYNC240 - a pipe is read only once
        reporter.note(f"reading {location.path}")
        await spool.receive("pipe", LocalSnapshot(source).chunks(), lambda _: None)
        source = spool.part_path("pipe")
        if is_readable_in_place(str(source)):
            return ReadableSnapshot(source, _absolute_address(location))
    metadata = await LocalSnapshot(Path(location.path)).read_metadata()
    return ReadableSnapshot(
        _decrypt_and_decompress(source, spool, location.path, reporter), _absolute_address(location), metadata=metadata
    )


def _decrypt_and_decompress(source: Path, spool: Spool, name: str, reporter: Reporter) -> Path:
    part = spool.part_path("unpacked")
    if is_encrypted(source):
        identity = os.environ.get(IDENTITY_FILE_VARIABLE)
        if not identity:
            raise UsageError(f"{name} is encrypted: name the file with your secret key, with --identity FILE")
        reporter.note(f"decrypting {name}")
        decrypted = spool.part_path("decrypted")
        decrypt(source, decrypted, Path(identity), name)
        if is_readable_in_place(str(decrypted)):
            return decrypted
        source = decrypted
    reporter.note(f"decompressing {name}")
    unpack(source, part, name)
    spool.discard("decrypted")
    return part


def _absolute_address(location: Location) -> str:
    return str(Path(str(location)).absolute())


def master_connection(location: HostLocation, cluster: Cluster | None) -> Remote:
    """Return the connection to the master that has the file. Raises OrchestratorError."""
    if cluster is None:
        raise UsageError(f"{location} is on a host: name the inventory with -i; for a local file, write ./NAME")
    names = [host.name for host in cluster.inventory.masters]
    if location.host not in names:
        raise UsageError(
            f"{location.host} is not a master of the inventory (expected one of {', '.join(names)}); "
            "for a local file, write ./NAME"
        )
    remote = cluster.remotes.get(location.host)
    if remote is None:
        cluster.require_masters_connected()
        raise OrchestratorError(f"{location.host} does not respond", suggest_command("check"))
    return remote


def private_spool_for(location: Location) -> contextlib.AbstractContextManager[Spool | None]:
    """Return a context that yields a private spool, or None if the snapshot can be read in place.

    Raises UsageError if the file is not a snapshot.
    """
    return contextlib.nullcontext() if readable_in_place(location) else private_spool()


def private_spool() -> contextlib.AbstractContextManager[Spool]:
    """Return a context that yields a private temporary spool.

    The spool is under TMPDIR if that is set. Otherwise it is in the user's cache directory, because /tmp is often held
    in memory.
    """
    tmpdir = os.environ.get("TMPDIR")
    parent = Path(tmpdir) / "orchestrator" if tmpdir else platformdirs.user_cache_path("orchestrator")
    return temporary_spool(parent)


def _open_object_storage(location: ObjectStoreLocation) -> ObjectStoreFiles:
    try:
        from orchestrator.adapters.stores.objects import ObjectStoreFiles
    except ModuleNotFoundError as error:
        raise UsageError(
            f"{location.scheme}:// needs a library that is not installed: {error.name}; "
            "without pipx: pip install obstore",
            suggest_external("pipx", "inject", "etcd-orchestrator", "obstore"),
        ) from error
    return ObjectStoreFiles(location)
