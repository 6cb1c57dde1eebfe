"""The archive of the masters' configuration, certificates and keys: its entries, its metadata, and its validation."""

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import printable
from orchestrator.frozen import Frozen

ARCHIVE_METADATA_FILE = "archive.json"
"""The name of the archive's first file, which holds its metadata."""
MAX_HOST_FILES_BYTES = 32 << 20
"""The size limit for one master's files. The limit is a hundred times what a master of a large cluster has."""


class FileKind(StrEnum):
    FILE = "file"
    DIRECTORY = "folder"
    LINK = "link"


@dataclass(frozen=True, slots=True)
class HostFile:
    """A file, directory or symbolic link from a host.

    Attributes:
        user: The owner's name. It is empty if only the numeric id is known.
        group: The group's name. It is empty if only the numeric id is known.
        label: The SELinux label, if any.
        modified_s: The modification time, in seconds since 1970.
    """

    path: str
    kind: FileKind
    mode: int
    uid: int = 0
    gid: int = 0
    user: str = ""
    group: str = ""
    label: str = ""
    modified_s: int = 0
    target: str = ""
    content: bytes = field(default=b"", repr=False)


class ArchiveMetadata(Frozen):
    """The metadata of an archive.

    Attributes:
        folders: The paths of the files and directories that were to be archived, by host.
        shared_files: The sha256 of each file that all masters share, by path. These hashes identify the cluster.
    """

    format: int = 1
    cluster: str
    taken_at_utc: str
    folders: dict[str, tuple[str, ...]]
    shared_files: dict[str, str]


class ScheduledArchiveMetadata(ArchiveMetadata):
    """The metadata of one host's archive, which that host writes with ``templates/units/secrets.sh``.

    Attributes:
        hosts: All hosts that save their files under the same schedule.
        changed_at_s: When any of the files last changed, in seconds since 1970.
    """

    format: int = 2
    hosts: tuple[str, ...]
    changed_at_s: int


@dataclass(frozen=True, slots=True)
class StoredArchive:
    """An archive that was stored.

    Attributes:
        path: The path or URL at which the archive was stored.
        files: The number of archived files, by master.
        failed: The masters that are not in the archive, each with the reason.
    """

    path: str
    size_bytes: int
    files: Mapping[str, int]
    failed: Mapping[str, str]


def describe_archive(
    cluster: str, at_utc: str, hosts: Iterable[HostFacts], requested: Mapping[str, tuple[str, ...]]
) -> ArchiveMetadata:
    """Build the metadata for an archive of these hosts. ``requested`` lists the paths to archive, by host."""
    shared = {path: digest for facts in hosts for path, digest in facts.member.trust.files.items()}
    return ArchiveMetadata(cluster=cluster, taken_at_utc=at_utc, folders=dict(requested), shared_files=shared)


def find_unsafe_paths(files: Sequence[HostFile], roots: Sequence[str]) -> Iterator[str]:
    """Yield the reasons why a host's files are unsafe to archive or to write back.

    Every path must be unique and normalized, and no path or link may lead outside the requested paths in ``roots``.
    """
    kinds = {file.path: file.kind for file in files}
    if len(kinds) < len(files):
        yield "a path occurs twice"
    for file in files:
        if printable(file.path) != file.path or posixpath.normpath(file.path) != file.path:
            yield f"invalid path {file.path!r}"
        elif not _is_within(file.path, roots):
            yield f"{file.path} is outside the requested paths"
        elif kinds.get(posixpath.dirname(file.path), FileKind.DIRECTORY) is not FileKind.DIRECTORY:
            yield f"{file.path} is below a file or link"
        elif file.kind is FileKind.LINK and not _is_within(link_target(file), roots):
            yield f"{file.path} is a link to {printable(file.target)}, which is not part of the archive"


def link_target(link: HostFile) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(link.path), link.target))


def _is_within(path: str, roots: Iterable[str]) -> bool:
    return any(path == root or path.startswith(f"{root}/") for root in roots)
