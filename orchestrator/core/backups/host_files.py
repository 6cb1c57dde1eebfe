"""The archive with the masters' configuration, certificates and keys: its name, and what may be in it. Pure."""

from __future__ import annotations

import posixpath
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum

from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.text import printable
from orchestrator.frozen import Frozen

ABOUT = "archive.json"
"""The name of the archive's first file."""
BYTES_MAX = 32 << 20
"""One master's files: a hundred times those of a large cluster."""


class Kind(StrEnum):
    FILE = "file"
    FOLDER = "folder"
    LINK = "link"


@dataclass(frozen=True, slots=True)
class HostFile:
    """A file, folder or link of a host. ``user`` and ``group`` are names, or empty if only their numbers are known;
    ``label`` is SELinux's, or empty; ``target`` is a link's."""

    path: str
    kind: Kind
    mode: int
    uid: int = 0
    gid: int = 0
    user: str = ""
    group: str = ""
    label: str = ""
    modified_s: int = 0
    target: str = ""
    content: bytes = field(default=b"", repr=False)


class About(Frozen):
    """What an archive says of itself. ``folders`` are the files and folders that were asked for, by host.
    ``shared_files`` has the sha256 by path of files that all masters share: they tell one cluster from another."""

    format: int = 1
    cluster: str
    taken_at_utc: str
    folders: dict[str, tuple[str, ...]]
    shared_files: dict[str, str]


@dataclass(frozen=True, slots=True)
class Archived:
    """An archive that was stored: its address and size, the number of files by master, and the masters that are not in
    it, with the reason."""

    path: str
    size_bytes: int
    files: Mapping[str, int]
    failed: Mapping[str, str]


def about(cluster: str, at_utc: str, views: Iterable[HostFacts], asked: Mapping[str, tuple[str, ...]]) -> About:
    """The description of an archive of these hosts."""
    shared = {path: sum_ for view in views for path, sum_ in view.member.trust.files.items()}
    return About(cluster=cluster, taken_at_utc=at_utc, folders=dict(asked), shared_files=shared)


def faults(files: Sequence[HostFile], folders: Sequence[str]) -> Iterator[str]:
    """Why these files of a host cannot be kept or written: a path or a link leads out of what was asked for."""
    kinds = {file.path: file.kind for file in files}
    if len(kinds) < len(files):
        yield "a path occurs twice"
    for file in files:
        if printable(file.path) != file.path or posixpath.normpath(file.path) != file.path:
            yield f"invalid path {file.path!r}"
        elif not _is_within(file.path, folders):
            yield f"{file.path} is outside of what was asked for"
        elif kinds.get(posixpath.dirname(file.path), Kind.FOLDER) is not Kind.FOLDER:
            yield f"{file.path} is below a file or link"
        elif file.kind is Kind.LINK and not _is_within(_target(file), folders):
            yield f"{file.path} is a link to {printable(file.target)}, which is not part of the archive"


def _target(link: HostFile) -> str:
    return posixpath.normpath(posixpath.join(posixpath.dirname(link.path), link.target))


def _is_within(path: str, folders: Iterable[str]) -> bool:
    return any(path == folder or path.startswith(f"{folder}/") for folder in folders)
