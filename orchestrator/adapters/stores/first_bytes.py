"""What kind of file a snapshot is: its first bytes say so, not its name."""

from __future__ import annotations

from pathlib import Path

from orchestrator.adapters.stores import age
from orchestrator.errors import UsageError, suggest_external
from orchestrator.etcd.bbolt import read_metas

STDIN = "-"
GZIP, ZSTANDARD, BZIP2, XZ = b"\x1f\x8b", b"\x28\xb5\x2f\xfd", b"BZh", b"\xfd7zXZ\x00"
ZSTANDARD_SKIPPABLE = tuple(bytes((first, 0x2A, 0x4D, 0x18)) for first in range(0x50, 0x60))
"""A zstd file may begin with a skippable frame, as those of pzstd do (RFC 8878, 3.1.2)."""
ZIP, TAR, TAR_AT = b"PK\x03\x04", b"ustar", 257
HEAD_BYTES = 64 << 10
"""Enough for both meta pages of a database, which are 4 KiB each on most machines."""
_FOREIGN = {
    b"-----BEGIN PGP": "is encrypted: decrypt it first, with `gpg --decrypt`",
    b"Salted__": "is encrypted: decrypt it first, with `openssl enc -d`",
    b"SQLite format 3": "is an SQLite database, not etcd's: k3s uses one if it runs without etcd",
}


_GPG = (b"\x84", b"\x85", b"\x8c", b"\xc1", b"\xc3")
"""How an encrypted message of OpenPGP begins, if it is not text: with a packet of a session key (RFC 4880, 4.3)."""


def refuse_missing(path: Path) -> None:
    """Raises UsageError if there is no such file, if it is a folder, or a device such as a terminal, which may never
    end."""
    if path.is_dir():
        raise UsageError(
            f"{path} is a folder: name a file in it", suggest_external("orchestrator", "backup", "list", str(path))
        )
    if str(path) != STDIN and not path.exists():
        raise UsageError(f"cannot read the snapshot {path}: no such file", suggest_external("ls", "-l", str(path)))
    if Path("/dev/stdin" if str(path) == STDIN else path).is_char_device():
        raise UsageError(f"{path} is a device: name a file or a pipe")


def is_encrypted(path: Path) -> bool:
    """Whether the file is encrypted by age."""
    with path.open("rb") as file:
        return file.read(HEAD_BYTES).startswith(age.MARKS)


def is_plain(path: str) -> bool:
    """Return whether the file can be read where it is. Raises UsageError for what is no snapshot at all."""
    file = Path(path)
    if path == STDIN or (file.exists() and not file.is_file()):
        return False
    try:
        with file.open("rb") as opened:
            head = opened.read(HEAD_BYTES)
    except OSError:
        return True  # whoever reads it says why it cannot be read
    for mark, what in _FOREIGN.items():
        if head.startswith(mark):
            raise UsageError(f"{path} {what}")
    if head.startswith(_GPG) and not any(read_metas(memoryview(head))) and path.endswith((".gpg", ".pgp")):
        raise UsageError(f"{path} {_FOREIGN[b'-----BEGIN PGP']}")
    return not is_packed(head)


def is_packed(head: bytes) -> bool:
    """Whether a file that begins like this is compressed, encrypted or an archive."""
    marks = (GZIP, ZSTANDARD, *ZSTANDARD_SKIPPABLE, BZIP2, XZ, ZIP, *age.MARKS)
    return head.startswith(marks) or head[TAR_AT:].startswith(TAR)
