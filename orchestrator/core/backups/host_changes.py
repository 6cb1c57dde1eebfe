"""What differs between an archive of the masters' files and the masters themselves. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256

from orchestrator.core.backups.host_files import About, HostFile, Kind
from orchestrator.core.text import join_names, pluralize, printable

_KINDS = {
    "regular file": Kind.FILE,
    "regular empty file": Kind.FILE,
    "directory": Kind.FOLDER,
    "symbolic link": Kind.LINK,
}


class FileState(StrEnum):
    """How a path of the archive is on its master."""

    MISSING = "missing"
    DIFFERENT = "different"
    SAME = "same"


@dataclass(frozen=True, slots=True)
class Found:
    """A path on a host. ``owners`` are its user and group, each by name and by number. ``content`` is the sha256 of a
    file, and the target of a link."""

    kind: Kind | None
    mode: int
    owners: tuple[frozenset[str], frozenset[str]]
    label: str
    content: str


@dataclass(frozen=True, slots=True)
class HostState:
    """What a host says of the archive's paths: those that exist, and the users and groups that it lacks."""

    found: Mapping[str, Found]
    lacks: tuple[str, ...] = ()


def parse_state(text: str) -> HostState:
    """Parse the output of `observe/files.sh`. A line that cannot be read counts as a missing path."""
    found, lacks = dict[str, Found](), list[str]()
    for line in text.splitlines():
        match line.split("\t"):
            case ["user" | "group" as what, name]:
                lacks.append(f"{what} {printable(name)}")
            case [kind, owner, label, content, path] if len(words := owner.split(" ")) == 5:
                mode, user, uid, group, gid = words
                owners = frozenset((user, uid)), frozenset((group, gid))
                bits = int(mode, 8) if mode.isdecimal() and not set(mode) & set("89") else -1
                found[path] = Found(_KINDS.get(kind), bits, owners, label, content)
    return HostState(found, tuple(lacks))


def compare(files: Sequence[HostFile], state: HostState) -> dict[str, FileState]:
    """The state of each path. A folder only has to exist: others may have files there."""
    return {file.path: _state(file, state.found.get(file.path)) for file in files}


def _state(file: HostFile, found: Found | None) -> FileState:
    if found is None:
        return FileState.MISSING
    if file.kind is Kind.FOLDER:
        return FileState.SAME if found.kind is Kind.FOLDER else FileState.DIFFERENT
    owners = file.user or str(file.uid), file.group or str(file.gid)
    content = file.target if file.kind is Kind.LINK else sha256(file.content).hexdigest()
    is_same = (
        found.kind is file.kind
        and (file.kind is Kind.LINK or found.mode == file.mode)
        and all(owner in names for owner, names in zip(owners, found.owners, strict=True))
        and (not file.label or found.label in ("", "?", file.label))
        and found.content == content
    )
    return FileState.SAME if is_same else FileState.DIFFERENT


def foreign_file(about: About, state: HostState) -> str:
    """A file that shows that a host belongs to another cluster; empty if none does. All masters of a cluster share
    authorities and keys, and not all of them are replaced at once."""
    here = {path: state.found[path].content for path in about.shared_files if path in state.found}
    if not here or set(here.values()) & set(about.shared_files.values()):
        return ""
    return min(here)


def in_the_way(files: Sequence[HostFile], state: HostState) -> str:
    """A file or link where the archive has a folder; empty if there is none."""
    folders = (file.path for file in files if file.kind is Kind.FOLDER and file.path in state.found)
    return next((path for path in folders if state.found[path].kind is not Kind.FOLDER), "")


def change_rows(states: Mapping[str, Mapping[str, FileState]], without: Sequence[str]) -> Iterator[tuple[str, ...]]:
    """The difference as a table: each path with its masters; of equal paths only the number. ``without`` are masters
    that the archive does not have."""
    yield "STATE", "PATH", "MASTERS"
    paths = sorted({path for of_host in states.values() for path in of_host})
    for state in (FileState.MISSING, FileState.DIFFERENT):
        for path in paths:
            if hosts := [host for host, of_host in states.items() if of_host.get(path) is state]:
                yield state, path, join_names(hosts)
    for host, of_host in states.items():
        if equal := list(of_host.values()).count(FileState.SAME):
            yield FileState.SAME, pluralize(equal, "path"), host
    yield from (("unknown", "not in the archive", host) for host in without)


def changed(states: Mapping[str, FileState]) -> tuple[str, ...]:
    """The paths to write, folders before what is in them."""
    return tuple(sorted(path for path, state in states.items() if state is not FileState.SAME))


def folder_of(address: str) -> str:
    """The folder of an archive, as `--snapshot` names it: the newest backup there is the one beside it."""
    return f"{posixpath.dirname(address)}/"
