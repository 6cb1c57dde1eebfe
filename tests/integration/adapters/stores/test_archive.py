"""Archives of hosts' files are compatible with `tar` in both directions."""

import io
import subprocess
import tarfile
from pathlib import Path

import pytest

from orchestrator.adapters.stores.archive import read_host_archive, write_archive
from orchestrator.core.backups.host_files import ArchiveMetadata, FileKind, HostFile

LABEL = "system_u:object_r:etc_t:s0"
FILES = (
    HostFile("/etc/kubernetes", FileKind.DIRECTORY, 0o750, 0, 7, "root", "lp", LABEL, 5),
    HostFile("/etc/kubernetes/ca.key", FileKind.FILE, 0o600, 998, 998, "etcd", "etcd", LABEL, 6, content=b"secret"),
    HostFile("/etc/kubernetes/link", FileKind.LINK, 0o777, target="ca.key"),
)
ABOUT = ArchiveMetadata(cluster="prod-1", taken_at_utc="2026-11-23T03:00:07Z", folders={}, shared_files={})


def single_entry_archive(name: str, kind: bytes, size: int = 0, **headers: str) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w", format=tarfile.PAX_FORMAT) as archive:
        info = tarfile.TarInfo(name)
        info.type, info.size, info.pax_headers = kind, size, headers
        archive.addfile(info, io.BytesIO(bytes(size)))
    return buffer.getvalue()


def test_each_host_has_directory_with_owner_mode_and_label(tmp_path: Path) -> None:
    archive = tmp_path / "archive.tar"
    archive.write_bytes(write_archive(ABOUT, {"master-1": FILES, "master-2": FILES[:1]}))
    files_by_path = {file.path: file for file in read_host_archive(archive.read_bytes())}
    assert ArchiveMetadata.model_validate_json(files_by_path.pop("/archive.json").content) == ABOUT
    assert [
        (path, file.mode, file.uid, file.gid, file.user, file.label, file.content, file.target)
        for path, file in files_by_path.items()
    ] == [
        (
            f"/master-{number}{file.path}",
            file.mode,
            file.uid,
            file.gid,
            file.user,
            file.label,
            file.content,
            file.target,
        )
        for number, files in ((1, FILES), (2, FILES[:1]))
        for file in files
    ]
    listing = subprocess.run(["tar", "-tvf", archive], capture_output=True, text=True, check=True).stdout
    assert "-rw------- etcd/etcd" in listing


def test_hard_link_becomes_copy(tmp_path: Path) -> None:
    (tmp_path / "a").write_text("text")
    (tmp_path / "b").hardlink_to(tmp_path / "a")
    archive = subprocess.run(["tar", "-cf-", "-C", tmp_path, "a", "b"], capture_output=True, check=True).stdout
    assert [(file.path, file.kind, file.content) for file in read_host_archive(archive)] == [
        ("/a", FileKind.FILE, b"text"),
        ("/b", FileKind.FILE, b"text"),
    ]


@pytest.mark.parametrize("kind", [tarfile.CHRTYPE, tarfile.BLKTYPE, tarfile.FIFOTYPE])
def test_device_is_refused(kind: bytes) -> None:
    with pytest.raises(ValueError, match="not a regular file, a directory or a link"):
        read_host_archive(single_entry_archive("etc/kubernetes/disk", kind))


def test_many_hard_links_to_large_file_are_refused(tmp_path: Path) -> None:
    (tmp_path / "0").write_bytes(bytes(100_000))
    for number in range(1, 9):
        (tmp_path / str(number)).hardlink_to(tmp_path / "0")
    with pytest.raises(ValueError, match="more than twice its size"):
        read_host_archive(subprocess.run(["tar", "-cf-", "-C", tmp_path, "."], capture_output=True, check=True).stdout)


def test_file_that_is_larger_than_its_archive_is_refused() -> None:
    """A sparse file of a few bytes can expand to a terabyte of zeros."""
    sparse_headers = {
        "GNU.sparse.major": "1",
        "GNU.sparse.minor": "0",
        "GNU.sparse.name": "x",
        "GNU.sparse.realsize": str(1 << 40),
    }
    with pytest.raises(ValueError, match="archive"):
        read_host_archive(single_entry_archive("etc/x", tarfile.REGTYPE, 512, **sparse_headers))


@pytest.mark.parametrize("cut", [100, 700])
def test_truncated_archive_is_refused(cut: int) -> None:
    with pytest.raises(ValueError, match="damaged archive"):
        read_host_archive(write_archive(ABOUT, {"master-1": FILES})[:cut])


def header(kind: bytes, size: int = 0, link: str = "") -> bytes:
    entry = tarfile.TarInfo("etc/x")
    entry.type = kind
    entry.size = size
    entry.linkname = link
    return entry.tobuf(tarfile.GNU_FORMAT)


@pytest.mark.parametrize(
    ("headers", "reason"),
    [
        (single_entry_archive("etc/x", tarfile.REGTYPE, comment="x" * 200_000), "is too long"),
        (tarfile.TarInfo.create_pax_global_header({"comment": "x" * 2000}), "global header is too long"),
        (header(tarfile.XHDTYPE) * 3000, "damaged archive"),
        (header(tarfile.REGTYPE) + header(tarfile.REGTYPE, -512), "damaged archive"),
        (header(tarfile.LNKTYPE, link="etc/missing"), "not a regular file"),
    ],
    ids=["long", "global", "chain", "backwards", "hard link to nothing"],
)
def test_crafted_headers_are_refused(headers: bytes, reason: str) -> None:
    with pytest.raises(ValueError, match=reason):
        read_host_archive(headers + single_entry_archive("etc/y", tarfile.REGTYPE))
