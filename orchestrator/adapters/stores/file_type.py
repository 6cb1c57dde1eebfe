"""Detect the type of a snapshot file from its first bytes rather than from its name."""

from __future__ import annotations

from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.adapters.stores import age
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
_UNSUPPORTED_FORMATS = {
    b"-----BEGIN PGP": "is encrypted: decrypt it first, with `gpg --decrypt`",
    b"Salted__": "is encrypted: decrypt it first, with `openssl enc -d`",
    b"SQLite format 3": "is an SQLite database, not an etcd snapshot: k3s uses SQLite if it runs without etcd",
}


_OPENPGP_PACKET_TAGS = (b"\x84", b"\x85", b"\x8c", b"\xc1", b"\xc3")
"""The possible first bytes of a binary OpenPGP message, which starts with a session key packet (RFC 4880, 4.3)."""


def require_snapshot_file(path: Path) -> None:
    """Raise UsageError if the path does not exist, or is a directory or a character device.

    Reading from a device such as a terminal might never finish.
    """
    if path.is_dir():
        raise UsageError(f"{path} is a directory: name a file in it", suggest_command("backup list", str(path)))
    if str(path) != STDIN and not path.exists():
        raise UsageError(f"cannot read the snapshot {path}: no such file", suggest_listing(path))
    if Path("/dev/stdin" if str(path) == STDIN else path).is_char_device():
        raise UsageError(f"{path} is a device: name a file or a pipe")


def is_encrypted(path: Path) -> bool:
    with path.open("rb") as file:
        return file.read(HEAD_BYTES).startswith(age.MAGIC_PREFIXES)


def is_readable_in_place(path: str) -> bool:
    """Return whether the file can be read in place: it is not a pipe, and needs no unpacking or decryption.

    Raises UsageError for a format that is recognised but not supported, such as OpenPGP or SQLite.
    """
    file = Path(path)
    if path == STDIN or (file.exists() and not file.is_file()):
        return False
    try:
        with file.open("rb") as stream:
            head = stream.read(HEAD_BYTES)
    except OSError:
        return True  # the caller reports the error when it opens the file
    for magic, problem in _UNSUPPORTED_FORMATS.items():
        if head.startswith(magic):
            raise UsageError(f"{path} {problem}")
    if (
        head.startswith(_OPENPGP_PACKET_TAGS)
        and not any(read_metas(memoryview(head)))
        and path.endswith((".gpg", ".pgp"))
    ):
        raise UsageError(f"{path} {_UNSUPPORTED_FORMATS[b'-----BEGIN PGP']}")
    return not needs_unpacking(head)


def needs_unpacking(head: bytes) -> bool:
    """Return whether a file that starts with these bytes is compressed, encrypted or an archive."""
    magics = (GZIP, ZSTANDARD, *ZSTANDARD_SKIPPABLE, BZIP2, XZ, ZIP, *age.MAGIC_PREFIXES)
    return head.startswith(magics) or head[TAR_MAGIC_OFFSET:].startswith(TAR)
