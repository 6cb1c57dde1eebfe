"""Snapshots that are compressed or in an archive."""

from __future__ import annotations

import bz2
import gzip
import hashlib
import io
import lzma
import subprocess
import sys
import tarfile
import zipfile
from collections.abc import Callable
from functools import reduce
from pathlib import Path

import pytest

from orchestrator.adapters.stores import packed
from orchestrator.adapters.stores.first_bytes import is_plain
from orchestrator.adapters.stores.packed import pack, packing_of, unpack
from orchestrator.adapters.zstandard import zstd
from orchestrator.errors import UsageError

SNAPSHOT = (Path(__file__).parents[2] / "fuzz/corpus/kubernetes.db").read_bytes()


def tar(mode: str, **files: bytes) -> bytes:
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode=mode) as archive:  # type: ignore[call-overload]
        for name, content in files.items():
            entry = tarfile.TarInfo(f"./{name}")
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return made.getvalue()


def zipped(**files: bytes) -> bytes:
    made = io.BytesIO()
    with zipfile.ZipFile(made, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return made.getvalue()


def with_password(archive: bytes) -> bytes:
    """The same, marked as encrypted in both places (PKWARE, APPNOTE.TXT, general purpose bit 0)."""
    marked = bytearray(archive)
    marked[6] |= 1
    marked[archive.rindex(b"PK\x01\x02") + 8] |= 1
    return bytes(marked)


def long_name() -> bytes:
    """An archive of a few kilobytes, whose reader needs 100 MB for one name."""
    entry = tarfile.TarInfo("././@LongLink")
    entry.type, entry.size = tarfile.GNUTYPE_LONGNAME, 100 << 20
    return gzip.compress(entry.tobuf() + bytes(entry.size + 1024))


def packings() -> dict[str, Callable[[bytes], bytes]]:
    return {
        "gzip": gzip.compress,
        "zstd": zstd.compress,
        "pzstd": lambda content: b"".join(
            b"\x50\x2a\x4d\x18\x04\0\0\0size" + zstd.compress(half) for half in (content[:999], content[999:])
        ),
        "zstd with a comment": lambda content: b"\x5f\x2a\x4d\x18\x02\0\0\0hi" + zstd.compress(content),
        "bzip2": bz2.compress,
        "xz": lzma.compress,
        "zip": lambda content: zipped(snapshot=content, notes=b"of Tuesday"),
        "tar": lambda content: tar("w", facts=b"{}", snapshot=content),
        "tar.gz": lambda content: tar("w:gz", snapshot=content),
        "zip in gzip": lambda content: gzip.compress(zipped(snapshot=content)),
        "gzip in gzip": lambda content: gzip.compress(gzip.compress(content)),
        "gzip in tar": lambda content: tar("w", snapshot=gzip.compress(content)),
    }


@pytest.mark.parametrize("kind", packings())
def test_snapshot_is_found_however_it_is_packed(kind: str, tmp_path: Path) -> None:
    file, part = tmp_path / "backup.db", tmp_path / "part"
    file.write_bytes(packings()[kind](SNAPSHOT))
    assert not is_plain(str(file))
    unpack(file, part, "backup.db")
    assert part.read_bytes() == SNAPSHOT


def test_plain_snapshot_is_read_where_it_is(tmp_path: Path) -> None:
    file = tmp_path / "backup.zip"
    file.write_bytes(SNAPSHOT)
    assert is_plain(str(file))
    assert is_plain(str(tmp_path / "missing.db")), "whoever opens it says that it is missing"


@pytest.mark.parametrize(
    ("content", "why"),
    [
        (zipped(a=SNAPSHOT, b=SNAPSHOT), "contains several snapshots, among them b"),
        (zipped(notes=b"of Tuesday"), "contains no etcd snapshot"),
        (gzip.compress(SNAPSHOT)[:-100], "cannot be unpacked"),
        (zstd.compress(SNAPSHOT)[:-200], "cannot be unpacked"),
        (zipped(a=SNAPSHOT)[:-300], "cannot be unpacked"),
        (zipped(**{"a/../../b": SNAPSHOT}), "cannot be unpacked: the path 'a/../../b' in it leads out of it"),
        (with_password(zipped(a=SNAPSHOT)), "cannot be unpacked: .*password"),
        (reduce(lambda made, _: gzip.compress(made), range(9), SNAPSHOT), "cannot be unpacked: it is packed more than"),
        (long_name(), "cannot be unpacked: a name in it, or its list of files, is too long"),
    ],
    ids=["two", "none", "gzip", "zstd", "zip", "out", "password", "layers", "memory"],
)
def test_what_cannot_be_unpacked_is_named(content: bytes, why: str, tmp_path: Path) -> None:
    file = tmp_path / "backup"
    file.write_bytes(content)
    with pytest.raises(UsageError, match=f"^x {why}"):
        unpack(file, tmp_path / "part", "x")


def test_archive_that_unpacks_to_too_much_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(packed, "_BYTES_MAX", 4096)
    (tmp_path / "bomb").write_bytes(gzip.compress(SNAPSHOT))
    with pytest.raises(UsageError, match="unpacks to more than"):
        unpack(tmp_path / "bomb", tmp_path / "part", "bomb")


@pytest.mark.parametrize(("compression", "ending"), [("zstd", ".zst"), ("gzip", ".gz")])
def test_backup_is_compressed_in_place(compression: str, ending: str, tmp_path: Path) -> None:
    part = tmp_path / "part"
    part.write_bytes(SNAPSHOT)
    made = pack(part, packing_of(compression, []))
    assert (made.ending, made.size_bytes) == (ending, part.stat().st_size)
    assert made.sha256 == hashlib.sha256(part.read_bytes()).hexdigest()
    assert (list(tmp_path.iterdir()), part.stat().st_mode & 0o777) == ([part], 0o600)
    unpack(part, tmp_path / "unpacked", "backup")
    assert (tmp_path / "unpacked").read_bytes() == SNAPSHOT
    with pytest.raises(UsageError, match=r"unknown compression 'lzw' \(expected zstd or gzip\)"):
        packing_of("lzw", [])


@pytest.mark.parametrize("start", [b"-----BEGIN PGP MESSAGE-----", b"Salted__1234", b"SQLite format 3\0"])
def test_other_files_are_named_for_what_they_are(start: bytes, tmp_path: Path) -> None:
    (tmp_path / "backup.db").write_bytes(start + bytes(100))
    with pytest.raises(UsageError, match=r"is encrypted|is an SQLite database"):
        is_plain(str(tmp_path / "backup.db"))


@pytest.mark.parametrize("content", [SNAPSHOT, gzip.compress(SNAPSHOT)], ids=["plain", "packed"])
def test_snapshot_comes_from_standard_input(content: bytes) -> None:
    argv = [sys.executable, "-m", "orchestrator", "snapshot", "inspect", "-"]
    ended = subprocess.run(argv, input=content, capture_output=True, check=False)
    assert ended.returncode == 0, ended.stderr.decode()
    assert b"revision" in ended.stdout


def test_binary_openpgp_message_is_named(tmp_path: Path) -> None:
    path = tmp_path / "backup.db.gpg"
    path.write_bytes(b"\x8c\x0d\x04\x09" + bytes(60))
    with pytest.raises(UsageError, match="gpg --decrypt"):
        is_plain(str(path))
