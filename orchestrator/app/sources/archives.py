"""Read an archive of `backup --with-secrets` into the laptop's memory, without ever writing it to disk."""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.archive import read_archive, write_host_archive
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.sources.locations import open_location
from orchestrator.core.backups.host_files import MAX_HOST_FILES_BYTES, ArchiveMetadata, HostFile
from orchestrator.core.backups.locations import LocalLocation, Location, parse_location
from orchestrator.errors import UsageError
from orchestrator.formats import NewerFormatError
from orchestrator.reasons import reason_for


@dataclass(frozen=True, slots=True)
class Archive:
    """A decrypted archive of the masters' files.

    Attributes:
        address: The archive's location. A local path is absolute.
        about: The metadata in the archive, which describes the archive and its cluster.
        files: The archived files, by host.
    """

    address: str
    about: ArchiveMetadata
    files: Mapping[str, tuple[HostFile, ...]]


async def open_archive(address: str, identity: Path | None, cluster: Cluster) -> Archive:
    """Read and decrypt a local or remote archive. Raises OrchestratorError."""
    location = parse_location(address)
    cluster.reporter.note(f"reading {location}")
    content, max_bytes = bytearray(), MAX_HOST_FILES_BYTES * len(cluster.inventory.hosts)
    async with open_location(location, cluster) as stored:
        async for chunk in stored.chunks():
            content += chunk
            if len(content) > max_bytes:
                raise UsageError(f"{location} is too large for an archive of `backup --with-secrets`")
    try:
        about, files = read_archive(_decrypt_if_needed(bytes(content), str(location), identity))
    except NewerFormatError as error:
        raise UsageError(f"the archive {location} is {error}") from error
    except (ValueError, OSError) as error:
        reason = reason_for(error, "its content is damaged")
        raise UsageError(f"{location} is not an archive of `backup --with-secrets`: {reason}") from error
    return Archive(_absolute_address(location), about, files)


def _decrypt_if_needed(content: bytes, name: str, identity: Path | None) -> bytes:
    if not content.startswith(age.MAGIC_PREFIXES):
        return content
    return age.decrypt_bytes(content, age.require_identity(identity, name), name)


def _absolute_address(location: Location) -> str:
    return str(Path(location.path).absolute()) if isinstance(location, LocalLocation) else str(location)


async def archive_push_sources(address: str, identity: Path | None, cluster: Cluster) -> dict[str, BytesSource]:
    """Return the bundle of files to upload to each master, keyed by the bundle's sha256. Raises OrchestratorError."""
    archive = await open_archive(address, identity, cluster)
    contents = [write_host_archive(files) for files in archive.files.values()]
    return {hashlib.sha256(content).hexdigest(): BytesSource(content) for content in contents}
