"""Detect the type of a snapshot file from its first bytes rather than from its name."""

from pathlib import Path

from orchestrator.adapters.file_status import exists, is_directory, is_file
from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.stores import age
from orchestrator.adapters.stores.skipped_content import EMPTY, UNKNOWN, SkippedMember, detect_content_type
from orchestrator.errors import UsageError, suggest_command
from orchestrator.etcd.bbolt import read_metas

STDIN = "-"
"""The path that stands for standard input."""
# The magic bytes that identify each compression format.
GZIP, ZSTANDARD, BZIP2, XZ = b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"BZh", b"\xfd7zXZ\x00"
ZSTANDARD_SKIPPABLE = tuple(bytes((first, 0x2A, 0x4D, 0x18)) for first in range(0x50, 0x60))
"""The magic bytes of zstd's skippable frames (RFC 8878, 3.1.2). Files that pzstd writes begin with such a frame."""
# The magic bytes that identify each archive format. Those of tar are at an offset, not at the start of the file.
ZIP, TAR, TAR_MAGIC_OFFSET = b"PK\x03\x04", b"ustar", 257
HEAD_BYTES = 64 << 10
"""How many bytes to inspect: enough for both meta pages of a bbolt database, which are 4 KiB each on most machines."""


def require_snapshot_file(path: Path) -> None:
    """Raise UsageError if the path cannot be found, or is a directory or a character device.

    Reading from a device such as a terminal might never finish.
    """
    try:
        is_missing = str(path) != STDIN and not exists(path)
    except OSError as error:
        raise UsageError(f"cannot read the snapshot {path}: {error.strerror}", suggest_listing(path)) from error
    if is_missing:
        raise UsageError(f"cannot read the snapshot {path}: no such file", suggest_listing(path))
    if is_directory(path):
        raise UsageError(f"{path} is a directory: specify a file in it", suggest_command("backup list", str(path)))
    if Path("/dev/stdin" if str(path) == STDIN else path).is_char_device():
        raise UsageError(f"{path} is a device: specify a file or a pipe")


def is_encrypted(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(HEAD_BYTES).startswith(age.MAGIC_PREFIXES)


def is_readable_in_place(path: str, name: str = "") -> bool:
    """Return whether the file can be read in place: it is not a pipe, and needs no unpacking or decryption.

    Raises UsageError for a format that is recognised but not supported, such as OpenPGP or SQLite. ``name`` is the
    original's location, if the file is a temporary copy.
    """
    file = Path(path)
    if path == STDIN or (exists(file) and not is_file(file)):
        return False
    try:
        with file.open("rb") as stream:
            head = stream.read(HEAD_BYTES)
    except OSError:
        return True  # the caller reports the error when it opens the file
    if needs_unpacking(head):
        return False
    name = name or path
    content_type = detect_content_type(head, name)
    if content_type in (UNKNOWN, EMPTY) or any(read_metas(memoryview(head))):
        return True
    advice, next_step = SkippedMember(content_type).remedy(file, name)
    raise UsageError("\n  ".join((f"{name} {content_type.description}", *advice)), next_step)


def needs_unpacking(head: bytes) -> bool:
    """Return whether a file that starts with these bytes is compressed, encrypted or an archive."""
    magics = (GZIP, ZSTANDARD, *ZSTANDARD_SKIPPABLE, BZIP2, XZ, ZIP, *age.MAGIC_PREFIXES)
    return head.startswith(magics) or head[TAR_MAGIC_OFFSET:].startswith(TAR)
