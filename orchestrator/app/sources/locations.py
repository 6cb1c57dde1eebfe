"""Choose the adapter for a location. SFTP and object stores are loaded on demand: their libraries are large."""

import contextlib
from collections.abc import AsyncIterator
from pathlib import Path

from orchestrator.adapters.stores.directory import BackupDirectory, LocalDirectory, LocalSnapshot
from orchestrator.adapters.stores.master import MasterDirectory, MasterSnapshot
from orchestrator.adapters.stores.spool import Spool, private_spool
from orchestrator.core.backups.locations import (
    Destination,
    HostLocation,
    LocalLocation,
    Location,
    ObjectStoreLocation,
    SftpLocation,
)
from orchestrator.errors import OrchestratorError, UsageError, suggest_command, suggest_external
from orchestrator.ports import BackupStore, ReadableDirectory, Remote, StoredSnapshot
lazy from orchestrator.adapters.stores.objects import ObjectStoreFiles
lazy from orchestrator.adapters.stores.sftp import SftpFiles, open_sftp
lazy from orchestrator.app.session.cluster import Cluster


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
        async with open_remote(location, cluster) as stored:
            yield stored


@contextlib.asynccontextmanager
async def open_remote(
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
        async with open_sftp(location) as files:
            yield files


@contextlib.asynccontextmanager
async def open_directory(location: Location, cluster: Cluster | None) -> AsyncIterator[ReadableDirectory]:
    if isinstance(location, LocalLocation):
        yield LocalDirectory(Path(location.path))
    elif isinstance(location, HostLocation):
        yield MasterDirectory(master_connection(location, cluster), location.path, cluster.scripts if cluster else {})
    else:
        async with open_external_storage(location) as files:
            yield files


def master_connection(location: HostLocation, cluster: Cluster | None) -> Remote:
    """Return the connection to the master that has the file. Raises OrchestratorError."""
    if cluster is None:
        raise UsageError(f"{location} is on a host: pass the inventory with -i; for a local file, write ./NAME")
    names = [host.name for host in cluster.inventory.hosts_to_stop]
    names += [host.name for host in cluster.inventory.left_out if host.name in cluster.remotes]  # as after a reset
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


def _open_object_storage(location: ObjectStoreLocation) -> ObjectStoreFiles:
    try:
        return ObjectStoreFiles(location)
    except ModuleNotFoundError as error:
        raise UsageError(
            f"{location.scheme}:// needs a library that is not installed: {error.name}; "
            "without pipx: pip install obstore",
            suggest_external("pipx", "inject", "etcd-orchestrator", "obstore"),
        ) from error
