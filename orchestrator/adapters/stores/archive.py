"""Archives of hosts' files, as `tar` writes and reads them, in memory: no clear text gets on a disk of the laptop."""

from __future__ import annotations

import io
import posixpath
import tarfile
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from orchestrator.core.backups.host_files import ABOUT, About, HostFile, Kind, faults
from orchestrator.formats import load_stored, validate_stored

_LABEL = "RHT.security.selinux"
"""The name of SELinux's label in an archive (GNU tar, src/xheader.c)."""
_KINDS = {
    tarfile.REGTYPE: Kind.FILE,
    tarfile.AREGTYPE: Kind.FILE,
    tarfile.DIRTYPE: Kind.FOLDER,
    tarfile.SYMTYPE: Kind.LINK,
}
_TYPES = {Kind.FILE: tarfile.REGTYPE, Kind.FOLDER: tarfile.DIRTYPE, Kind.LINK: tarfile.SYMTYPE}
_BROKEN = (tarfile.TarError, OSError, EOFError, ValueError, OverflowError)


def read_files(content: bytes) -> tuple[HostFile, ...]:
    """The files in a host's archive, by path. Raises ValueError for a damaged one, and for what is no file, folder or
    link: a device, for example."""
    try:
        with tarfile.open(fileobj=io.BytesIO(content), mode="r:") as archive:
            return tuple(sorted(_files(archive, len(content)), key=lambda file: file.path))
    except _BROKEN as error:
        raise ValueError(f"damaged archive: {error}") from error


def _files(archive: tarfile.TarFile, most_bytes: int) -> Iterator[HostFile]:
    left_bytes = 2 * most_bytes
    for entry in archive:
        path = f"/{entry.name.lstrip('/')}"
        if archive.pax_headers:  # each entry would get a copy
            raise ValueError("it has a global header")
        if entry.islnk():  # a second name of a file: it gets a copy
            entry = archive.getmember(entry.linkname)
        kind = _KINDS.get(entry.type)
        if kind is None or entry.size > most_bytes:  # a file with holes can be larger than its archive
            raise ValueError(f"{path!r} is neither a file nor a folder nor a link")
        left_bytes -= entry.size
        if left_bytes < 0:
            raise ValueError("its links and holes stand for more than twice its size")
        content = archive.extractfile(entry) if kind is Kind.FILE else None
        yield HostFile(
            path=path,
            kind=kind,
            mode=entry.mode & 0o7777,
            uid=entry.uid,
            gid=entry.gid,
            user=entry.uname,
            group=entry.gname,
            label=entry.pax_headers.get(_LABEL, ""),
            modified_s=int(entry.mtime),
            target=entry.linkname if kind is Kind.LINK else "",
            content=content.read() if content else b"",
        )


def _add(archive: tarfile.TarFile, files: Iterable[HostFile], folder: str = "") -> None:
    for file in files:
        entry = tarfile.TarInfo(posixpath.join(folder, file.path.lstrip("/")))
        entry.type, entry.mode, entry.mtime = _TYPES[file.kind], file.mode, file.modified_s
        entry.uid, entry.gid, entry.uname, entry.gname = file.uid, file.gid, file.user, file.group
        entry.linkname, entry.size = file.target, len(file.content)
        entry.pax_headers = {_LABEL: file.label} if file.label else {}
        archive.addfile(entry, io.BytesIO(file.content))


def write_files(files: Iterable[HostFile]) -> bytes:
    """An archive of one host's files: the same bytes for the same files."""
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w", format=tarfile.PAX_FORMAT) as archive:
        _add(archive, files)
    return made.getvalue()


def read_archive(content: bytes) -> tuple[About, dict[str, tuple[HostFile, ...]]]:
    """What an archive says of itself, and the files of each host. Raises ValueError if it is not one of ours, or if a
    path in it leads out."""
    first, hosts = dict[str, HostFile](), dict[str, list[HostFile]]()
    for file in read_files(content):
        host, _, path = file.path.removeprefix("/").partition("/")
        if path:
            hosts.setdefault(host, []).append(replace(file, path=f"/{path}"))
        else:
            first[host] = file
    if ABOUT not in first:
        raise ValueError(f"it has no {ABOUT}")
    about = validate_stored(About, load_stored(first[ABOUT].content, newest=1))
    for host, files in hosts.items():
        for fault in faults(files, about.folders.get(host, ())):
            raise ValueError(f"{host}: {fault}")
    return about, {host: tuple(files) for host, files in hosts.items()}


def write_archive(about: About, hosts: Mapping[str, Sequence[HostFile]], to_read: Iterable[HostFile] = ()) -> bytes:
    """One archive of all hosts, with a folder for each. Its first file says what it is. ``to_read`` are files for
    people, beside that one: nothing puts them back."""
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w", format=tarfile.PAX_FORMAT) as archive:
        text = f"{about.model_dump_json(indent=2)}\n".encode()
        _add(archive, [HostFile(f"/{ABOUT}", Kind.FILE, 0o600, content=text), *to_read])
        for host, files in hosts.items():
            _add(archive, files, host)
    return made.getvalue()
