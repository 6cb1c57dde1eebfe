"""Compare an archive of the masters' configuration, certificates and keys with the current files on the masters."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from hashlib import sha256

from orchestrator.core.backups.host_files import ArchiveMetadata, FileKind, HostFile
from orchestrator.core.text import printable, to_int

_KINDS = {
    "regular file": FileKind.FILE,
    "regular empty file": FileKind.FILE,
    "directory": FileKind.DIRECTORY,
    "symbolic link": FileKind.LINK,
}


class FileState(StrEnum):
    """How a path on a master compares with the same path in the archive."""

    MISSING = "missing"
    DIFFERENT = "different"
    SAME = "same"


@dataclass(frozen=True, slots=True)
class ExistingPath:
    """A path that exists on a host.

    Attributes:
        kind: The type of the path, or None if an archive cannot contain that type.
        mode: The permission bits, or -1 if the host's output was invalid.
        owners: Two sets: the user's name and numeric id, and the group's name and numeric id.
        label: The SELinux label.
        content: The sha256 of a file, or the target of a link.
        modified_s: The modification time, in seconds since 1970.
    """

    kind: FileKind | None
    mode: int
    owners: tuple[frozenset[str], frozenset[str]]
    label: str
    content: str
    modified_s: int


@dataclass(frozen=True, slots=True)
class HostPaths:
    """What a host reports about the archive's paths.

    Attributes:
        missing_owners: The archive's users and groups that do not exist on the host.
    """

    existing: Mapping[str, ExistingPath]
    missing_owners: tuple[str, ...] = ()


def parse_host_paths(text: str) -> HostPaths:
    """Parse the output of `observe/files.sh`. A line that cannot be read counts as a missing path."""
    existing, missing_owners = dict[str, ExistingPath](), list[str]()
    for line in text.splitlines():
        match line.split("\t"):
            case ["user" | "group" as owner_kind, name]:
                missing_owners.append(f"{owner_kind} {printable(name)}")
            case [kind, owner, label, content, path] if len(fields := owner.split(" ")) == 6:
                mode, user, uid, group, gid, modified = fields
                owners = frozenset((user, uid)), frozenset((group, gid))
                bits = int(mode, 8) if mode.isdecimal() and not set(mode) & set("89") else -1
                existing[path] = ExistingPath(_KINDS.get(kind), bits, owners, label, content, to_int(modified))
    return HostPaths(existing, tuple(missing_owners))


def compare_with_host(files: Sequence[HostFile], state: HostPaths) -> dict[str, FileState]:
    """Return the state of each archived path on a host.

    A directory only has to exist; its content is not compared, because other software may keep files there.
    """
    return {file.path: _file_state(file, state.existing.get(file.path)) for file in files}


def _file_state(file: HostFile, existing: ExistingPath | None) -> FileState:
    if existing is None:
        return FileState.MISSING
    if file.kind is FileKind.DIRECTORY:
        return FileState.SAME if existing.kind is FileKind.DIRECTORY else FileState.DIFFERENT
    owners = file.user or str(file.uid), file.group or str(file.gid)
    content = file.target if file.kind is FileKind.LINK else sha256(file.content).hexdigest()
    is_same = (
        existing.kind is file.kind
        and (file.kind is FileKind.LINK or existing.mode == file.mode)
        and all(owner in names for owner, names in zip(owners, existing.owners, strict=True))
        and (not file.label or existing.label in ("", "?", file.label))
        and existing.content == content
    )
    return FileState.SAME if is_same else FileState.DIFFERENT


def find_foreign_file(metadata: ArchiveMetadata, state: HostPaths, broken: Collection[str] = ()) -> str:
    """Return the path of a CA or key file if the host belongs to another cluster, or else an empty string.

    All masters of a cluster share their CAs and keys, and these are never all replaced at once. A host therefore
    belongs to another cluster if it has such files, apart from ``broken`` ones, and none of them matches the archive.
    """
    intact = state.existing.keys() - set(broken)
    on_host = {path: state.existing[path].content for path in metadata.shared_files if path in intact}
    if not on_host or set(on_host.values()) & set(metadata.shared_files.values()):
        return ""
    return min(on_host)


def find_directory_conflict(files: Sequence[HostFile], state: HostPaths) -> str:
    """Return a path that is a directory in the archive but not on the host, or an empty string if there is none."""
    directories = (file.path for file in files if file.kind is FileKind.DIRECTORY and file.path in state.existing)
    return next((path for path in directories if state.existing[path].kind is not FileKind.DIRECTORY), "")


def paths_to_write(states: Mapping[str, FileState]) -> tuple[str, ...]:
    """Return the paths that must be written, each directory before its content."""
    return tuple(sorted(path for path, state in states.items() if state is not FileState.SAME))
