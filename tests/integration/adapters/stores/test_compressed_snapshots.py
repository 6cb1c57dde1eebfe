"""Snapshots that are compressed or inside an archive."""

import bz2
import gzip
import hashlib
import io
import lzma
import random
import subprocess
import sys
import tarfile
import tracemalloc
import zipfile
from collections.abc import Callable
from compression import zstd
from contextlib import suppress
from functools import reduce
from pathlib import Path

import pytest

from orchestrator.adapters.stores import codec
from orchestrator.adapters.stores.codec import compress_and_encrypt, make_codec_options, unpack
from orchestrator.adapters.stores.file_type import is_readable_in_place
from orchestrator.errors import RefusedError, UsageError

SNAPSHOT = (Path(__file__).parents[3] / "fuzz/corpus/kubernetes.db").read_bytes()


def make_tar(mode: str, **files: bytes) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode=mode) as archive:  # type: ignore[call-overload]
        for name, content in files.items():
            entry = tarfile.TarInfo(f"./{name}")
            entry.size = len(content)
            archive.addfile(entry, io.BytesIO(content))
    return buffer.getvalue()


def make_zip(**files: bytes) -> bytes:
    buffer = io.BytesIO()
    with zipfile.ZipFile(buffer, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return buffer.getvalue()


def with_password(archive: bytes) -> bytes:
    """Mark a zip archive as encrypted in both headers (PKWARE, APPNOTE.TXT, general purpose bit 0)."""
    marked = bytearray(archive)
    marked[6] |= 1
    marked[archive.rindex(b"PK\x01\x02") + 8] |= 1
    return bytes(marked)


def archive_with_long_name() -> bytes:
    """Return a small archive with one file name that takes 100 MB to read."""
    entry = tarfile.TarInfo("././@LongLink")
    entry.type, entry.size = tarfile.GNUTYPE_LONGNAME, 100 << 20
    return gzip.compress(entry.tobuf() + bytes(entry.size + 1024))


def compressors() -> dict[str, Callable[[bytes], bytes]]:
    return {
        "gzip": gzip.compress,
        "zstd": zstd.compress,
        "pzstd": lambda content: b"".join(
            b"\x50\x2a\x4d\x18\x04\0\0\0size" + zstd.compress(half) for half in (content[:999], content[999:])
        ),
        "zstd with a comment": lambda content: b"\x5f\x2a\x4d\x18\x02\0\0\0hi" + zstd.compress(content),
        "bzip2": bz2.compress,
        "xz": lzma.compress,
        "zip": lambda content: make_zip(snapshot=content, notes=b"of Tuesday"),
        "tar": lambda content: make_tar("w", facts=b"{}", snapshot=content),
        "tar.gz": lambda content: make_tar("w:gz", snapshot=content),
        "zip in gzip": lambda content: gzip.compress(make_zip(snapshot=content)),
        "gzip in gzip": lambda content: gzip.compress(gzip.compress(content)),
        "gzip in tar": lambda content: make_tar("w", snapshot=gzip.compress(content)),
    }


@pytest.mark.parametrize("kind", compressors())
def test_snapshot_is_extracted_from_every_format(kind: str, tmp_path: Path) -> None:
    file, part = tmp_path / "backup.db", tmp_path / "part"
    file.write_bytes(compressors()[kind](SNAPSHOT))
    assert not is_readable_in_place(str(file))
    unpack(file, part, "backup.db")
    assert part.read_bytes() == SNAPSHOT


def test_plain_snapshot_is_read_in_place(tmp_path: Path) -> None:
    file = tmp_path / "backup.zip"
    file.write_bytes(SNAPSHOT)
    assert is_readable_in_place(str(file))
    assert is_readable_in_place(str(tmp_path / "missing.db")), "the caller reports a missing file when opening it"


@pytest.mark.parametrize(
    ("content", "reason"),
    [
        (make_zip(notes=b"of Tuesday"), "contains no etcd snapshot:\n  notes is not an etcd snapshot"),
        (gzip.compress(SNAPSHOT)[:-100], "cannot be unpacked"),
        (zstd.compress(SNAPSHOT)[:-200], "cannot be unpacked"),
        (make_zip(a=SNAPSHOT)[:-300], "cannot be unpacked"),
        (make_zip(**{"a/../../b": SNAPSHOT}), "cannot be unpacked: the path 'a/../../b' points outside the archive"),
        (with_password(make_zip(a=SNAPSHOT)), "cannot be unpacked: .*password"),
        (reduce(lambda data, _: gzip.compress(data), range(9), SNAPSHOT), "cannot be unpacked: it has more than"),
        (archive_with_long_name(), "cannot be unpacked: a file name or the file list is too long"),
    ],
    ids=["none", "gzip", "zstd", "zip", "out", "password", "layers", "memory"],
)
def test_extraction_error_gives_reason(content: bytes, reason: str, tmp_path: Path) -> None:
    file = tmp_path / "backup"
    file.write_bytes(content)
    with pytest.raises(RefusedError, match=f"^x {reason}"):
        unpack(file, tmp_path / "part", "x")


@pytest.mark.parametrize("kind", [tarfile.GNUTYPE_LONGNAME, tarfile.GNUTYPE_LONGLINK])
def test_header_in_many_small_parts_is_refused(kind, tmp_path):
    part = tarfile.TarInfo("././@LongLink")
    part.type = kind
    part.size = 8 << 10
    header = (part.tobuf() + bytes(part.size)) * 17
    (tmp_path / "backup").write_bytes(tarfile.TarInfo("first").tobuf() + header + make_tar("w", a=SNAPSHOT))
    with pytest.raises(RefusedError, match="is too long"):
        unpack(tmp_path / "backup", tmp_path / "part", "x")


def test_memory_does_not_grow_with_the_number_of_entries(tmp_path: Path) -> None:
    (tmp_path / "backup").write_bytes(tarfile.TarInfo("empty").tobuf() * 3000)
    tracemalloc.start()
    try:
        with pytest.raises(RefusedError, match="contains no etcd snapshot"):
            unpack(tmp_path / "backup", tmp_path / "part", "x")
        assert tracemalloc.get_traced_memory()[1] < 300 << 10
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("kind", ["tar", "zip"])
def test_limit_for_headers_does_not_apply_to_the_snapshot(kind, tmp_path):
    large = SNAPSHOT + random.Random(0).randbytes(17 << 20)
    (tmp_path / "backup").write_bytes(compressors()[kind](large))
    unpack(tmp_path / "backup", tmp_path / "part", "x")
    assert (tmp_path / "part").stat().st_size == len(large)


def test_operator_must_choose_among_several_snapshots(tmp_path: Path) -> None:
    (tmp_path / "backup").write_bytes(make_zip(a=SNAPSHOT, b=SNAPSHOT))
    with pytest.raises(UsageError, match="contains several snapshots, such as b"):
        unpack(tmp_path / "backup", tmp_path / "part", "x")


@pytest.mark.parametrize("kind", ["gzip", "bzip2", "xz", "zip", "tar.gz"])
def test_damage_is_refused_unless_it_spares_the_snapshot(kind: str, tmp_path: Path) -> None:
    whole = compressors()[kind](SNAPSHOT)
    file = tmp_path / "backup"
    for position in (8, len(whole) // 2, *range(len(whole) - 6, len(whole))):
        file.write_bytes(whole[:position])
        with pytest.raises(RefusedError):
            unpack(file, tmp_path / "part", "x")
        altered = bytearray(whole)
        altered[position] ^= 0x40
        file.write_bytes(altered)
        with suppress(RefusedError):
            unpack(file, tmp_path / "part", "x")
            assert (tmp_path / "part").read_bytes() == SNAPSHOT


def test_decompression_bomb_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(codec, "_MAX_UNPACKED_BYTES", 4096)
    (tmp_path / "bomb").write_bytes(gzip.compress(SNAPSHOT))
    with pytest.raises(RefusedError, match="unpacks to more than"):
        unpack(tmp_path / "bomb", tmp_path / "part", "bomb")


@pytest.mark.parametrize(("compression", "suffix"), [("zstd", ".zst"), ("gzip", ".gz")])
def test_backup_is_compressed_in_place(compression: str, suffix: str, tmp_path: Path) -> None:
    part = tmp_path / "part"
    part.write_bytes(SNAPSHOT)
    compressed = compress_and_encrypt(part, make_codec_options(compression, []))
    assert (compressed.ending, compressed.size_bytes) == (suffix, part.stat().st_size)
    assert compressed.sha256 == hashlib.sha256(part.read_bytes()).hexdigest()
    assert (list(tmp_path.iterdir()), part.stat().st_mode & 0o777) == ([part], 0o600)
    unpack(part, tmp_path / "unpacked", "backup")
    assert (tmp_path / "unpacked").read_bytes() == SNAPSHOT
    with pytest.raises(UsageError, match=r"unknown compression 'lzw' \(expected zstd or gzip\)"):
        make_codec_options("lzw", [])


@pytest.mark.parametrize("magic", [b"-----BEGIN PGP MESSAGE-----", b"Salted__1234", b"SQLite format 3\0"])
def test_unsupported_file_type_is_identified(magic: bytes, tmp_path: Path) -> None:
    (tmp_path / "backup.db").write_bytes(magic + bytes(100))
    with pytest.raises(UsageError, match=r"is encrypted|is an SQLite database"):
        is_readable_in_place(str(tmp_path / "backup.db"))


@pytest.mark.parametrize("content", [SNAPSHOT, gzip.compress(SNAPSHOT)], ids=["plain", "packed"])
@pytest.mark.full
def test_snapshot_is_read_from_stdin(content: bytes) -> None:
    argv = [sys.executable, "-m", "orchestrator", "snapshot", "inspect", "-"]
    result = subprocess.run(argv, input=content, capture_output=True, check=False)
    assert result.returncode == 0, result.stderr.decode()
    assert b"revision" in result.stdout


def test_binary_openpgp_message_is_identified(tmp_path: Path) -> None:
    path = tmp_path / "backup.db.gpg"
    path.write_bytes(b"\x8c\x0d\x04\x09" + bytes(60))
    with pytest.raises(UsageError, match="gpg --decrypt"):
        is_readable_in_place(str(path))


@pytest.mark.parametrize("armor", [[], ["-a"]], ids=["binary", "base64"])
def test_suggested_command_decrypts_a_member(armor, tmp_path, monkeypatch):
    argv = ["openssl", "enc", "-aes-256-cbc", "-pbkdf2", "-k", "word", *armor]
    encrypted = subprocess.run(argv, input=SNAPSHOT, capture_output=True, check=True).stdout
    notes = {f"note{number}": b"text" for number in range(9)}
    monkeypatch.chdir(tmp_path)
    Path("decoded-1.db").write_text("mine")
    Path("-a b").write_bytes(make_tar("w:gz", **notes, key=b"Salted__1", **{"it's $x": encrypted}))
    with pytest.raises(RefusedError, match=r"it's \$x is encrypted.*openssl") as raised:
        unpack(Path("-a b"), Path("part"), "-a b")
    step = raised.value.next_step
    assert step
    script = step.arguments[1].replace("-pbkdf2", "-pbkdf2 -k word")  # in place of the prompt
    subprocess.run([step.command, step.arguments[0], script], check=True)
    assert Path("decoded-2.db").read_bytes() == SNAPSHOT
    assert Path("decoded-2.db").stat().st_mode & 0o777 == 0o600
    assert Path("decoded-1.db").read_text() == "mine"


@pytest.mark.parametrize(
    ("content", "reason"),
    [(b"age-encryption.org/v1\n", "--identity"), (b"\x8c\x0d\x04", "gpg --decrypt"), (b"SQLite format 3\0", "SQLite")],
)
def test_member_is_identified_without_a_command_for_a_temporary_copy(content, reason, tmp_path):
    (tmp_path / "copy").write_bytes(make_zip(inner=make_tar("w", **{"a.gpg": content})))
    with pytest.raises(RefusedError, match=rf"(?s)a\.gpg in inner .*{reason}") as raised:
        unpack(tmp_path / "copy", tmp_path / "part", "master-1:/a.zip")
    assert raised.value.next_step is None


def test_encrypted_member_beside_a_snapshot_is_reported(tmp_path):
    (tmp_path / "backup").write_bytes(make_zip(old=SNAPSHOT, new=b"Salted__1", notes=b"text"))
    (member,) = unpack(tmp_path / "backup", tmp_path / "part", "x")
    assert str(member).startswith("new is encrypted")
