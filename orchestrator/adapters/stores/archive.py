"""Read and write tar archives of files from the hosts, such as their keys and certificates.

A host archive holds the files of one host. A backup's secrets archive combines the files of all masters with a metadata
file. Everything happens in memory, so no plaintext reaches the local disk.
"""

import io
import posixpath
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from orchestrator.adapters.stores.bounded_archives import walk_tar
from orchestrator.core.backups.host_files import (
    ARCHIVE_METADATA_FILE,
    ArchiveMetadata,
    FileKind,
    HostFile,
    ScheduledArchiveMetadata,
    find_unsafe_paths,
)
from orchestrator.formats import load_stored, validate_stored
from orchestrator.reasons import InvalidValueError, reason_for

_SELINUX_HEADER = "RHT.security.selinux"
"""The PAX header that holds a file's SELinux label (GNU tar, src/xheader.c)."""
_KINDS = {
    tarfile.REGTYPE: FileKind.FILE,
    tarfile.AREGTYPE: FileKind.FILE,
    tarfile.DIRTYPE: FileKind.DIRECTORY,
    tarfile.SYMTYPE: FileKind.LINK,
}
_TYPES = {FileKind.FILE: tarfile.REGTYPE, FileKind.DIRECTORY: tarfile.DIRTYPE, FileKind.LINK: tarfile.SYMTYPE}
_READ_ERRORS = (tarfile.TarError, OSError, EOFError, ValueError, OverflowError, RecursionError)


def read_host_archive(content: bytes) -> tuple[HostFile, ...]:
    """Return the files in one host's archive, sorted by path.

    Raises ValueError if the archive is damaged, or if it contains anything but files, directories and links.
    """
    try:
        return tuple(sorted(_extract_files(content), key=lambda file: file.path))
    except _READ_ERRORS as error:
        raise InvalidValueError(f"damaged archive: {reason_for(error, 'not a complete tar file')}") from error


def _extract_files(archive: bytes) -> Iterator[HostFile]:
    remaining_bytes = 2 * len(archive)
    earlier: dict[str, HostFile] = {}
    for entry, content in walk_tar(io.BytesIO(archive)):
        path = f"/{entry.name.lstrip('/')}"
        if entry.islnk() and entry.linkname in earlier:  # a hard link becomes a copy of its target
            file = replace(earlier[entry.linkname], path=path)
        elif entry.type in _KINDS and entry.size <= len(archive):  # a sparse file can be larger than its archive
            file = _host_file(path, entry, content.read() if content else b"")
        else:
            raise InvalidValueError(f"{path!r} is not a regular file, a directory or a link")
        remaining_bytes -= len(file.content)
        if remaining_bytes < 0:
            raise InvalidValueError("its hard links and sparse files expand to more than twice its size")
        earlier[entry.name] = file
        yield file


def _host_file(path: str, entry: tarfile.TarInfo, content: bytes) -> HostFile:
    kind = _KINDS[entry.type]
    return HostFile(
        path=path,
        kind=kind,
        mode=entry.mode & 0o7777,
        uid=entry.uid,
        gid=entry.gid,
        user=entry.uname,
        group=entry.gname,
        label=entry.pax_headers.get(_SELINUX_HEADER, ""),
        modified_s=int(entry.mtime),
        target=entry.linkname if kind is FileKind.LINK else "",
        content=content,
    )


def _add_files(archive: tarfile.TarFile, files: Iterable[HostFile], directory: str = "") -> None:
    for file in files:
        entry = tarfile.TarInfo(posixpath.join(directory, file.path.lstrip("/")))
        entry.type, entry.mode, entry.mtime = _TYPES[file.kind], file.mode, file.modified_s
        entry.uid, entry.gid, entry.uname, entry.gname = file.uid, file.gid, file.user, file.group
        entry.linkname, entry.size = file.target, len(file.content)
        entry.pax_headers = {_SELINUX_HEADER: file.label} if file.label else {}
        archive.addfile(entry, io.BytesIO(file.content))


def write_host_archive(files: Iterable[HostFile]) -> bytes:
    """Return an archive of one host's files. The same files always produce the same bytes."""
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as archive:
        _add_files(archive, files)
    return buffer.getvalue()


def read_archive(content: bytes) -> tuple[ArchiveMetadata, dict[str, tuple[HostFile, ...]]]:
    """Read a secrets archive of `write_archive` or of a schedule. Return its metadata and each host's files.

    Raises ValueError if this program did not write the archive, or if a path in it escapes the archived directories.
    """
    top_level, files_by_host = dict[str, HostFile](), dict[str, list[HostFile]]()
    for file in read_host_archive(content):
        host, _, path = file.path.removeprefix("/").partition("/")
        if path:
            files_by_host.setdefault(host, []).append(replace(file, path=f"/{path}"))
        else:
            top_level[host] = file
    if ARCHIVE_METADATA_FILE not in top_level:
        raise InvalidValueError(f"it has no {ARCHIVE_METADATA_FILE}")
    document = load_stored(top_level[ARCHIVE_METADATA_FILE].content, newest=2)
    model = ScheduledArchiveMetadata if document.get("format") == 2 else ArchiveMetadata
    about = validate_stored(model, document)
    for host, files in files_by_host.items():
        for fault in find_unsafe_paths(files, about.folders.get(host, ())):
            raise InvalidValueError(f"{host}: {fault}")
    return about, {host: tuple(files) for host, files in files_by_host.items()}


def write_archive(
    about: ArchiveMetadata, files_by_host: Mapping[str, Sequence[HostFile]], extra_files: Iterable[HostFile] = ()
) -> bytes:
    """Return a secrets archive. It starts with the metadata ``about`` and has one directory per host.

    ``extra_files`` are stored next to the metadata file, for people to read. They are never restored to a host.
    """
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as archive:
        text = f"{about.model_dump_json(indent=2)}\n".encode()
        _add_files(archive, [HostFile(f"/{ARCHIVE_METADATA_FILE}", FileKind.FILE, 0o600, content=text), *extra_files])
        for host, files in files_by_host.items():
            _add_files(archive, files, host)
    return buffer.getvalue()
