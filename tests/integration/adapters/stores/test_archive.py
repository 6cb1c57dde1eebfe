"""Archives of hosts' files: what `tar` writes is read, and `tar` reads what is written."""

from __future__ import annotations

import io
import subprocess
import tarfile
from pathlib import Path

import pytest

from orchestrator.adapters.stores.archive import read_files, write_archive
from orchestrator.core.snapshots.host_files import About, HostFile, Kind

LABEL = "system_u:object_r:etc_t:s0"
FILES = (
    HostFile("/etc/kubernetes", Kind.FOLDER, 0o750, 0, 7, "root", "lp", LABEL, 5),
    HostFile("/etc/kubernetes/ca.key", Kind.FILE, 0o600, 998, 998, "etcd", "etcd", LABEL, 6, content=b"secret"),
    HostFile("/etc/kubernetes/link", Kind.LINK, 0o777, target="ca.key"),
)
ABOUT = About(cluster="prod-1", taken_at_utc="2026-11-23T03:00:07Z", folders={}, shared_files={})


def entry(name: str, kind: bytes, size: int = 0, **headers: str) -> bytes:
    made = io.BytesIO()
    with tarfile.open(fileobj=made, mode="w", format=tarfile.PAX_FORMAT) as archive:
        info = tarfile.TarInfo(name)
        info.type, info.size, info.pax_headers = kind, size, headers
        archive.addfile(info, io.BytesIO(bytes(size)))
    return made.getvalue()


def test_each_host_has_a_folder_with_owner_mode_and_label(tmp_path: Path) -> None:
    archive = tmp_path / "archive.tar"
    archive.write_bytes(write_archive(ABOUT, {"master-1": FILES, "master-2": FILES[:1]}))
    found = {it.path: it for it in read_files(archive.read_bytes())}
    assert About.model_validate_json(found.pop("/archive.json").content) == ABOUT
    assert [
        (path, it.mode, it.uid, it.gid, it.user, it.label, it.content, it.target) for path, it in found.items()
    ] == [
        (f"/master-{number}{it.path}", it.mode, it.uid, it.gid, it.user, it.label, it.content, it.target)
        for number, files in ((1, FILES), (2, FILES[:1]))
        for it in files
    ]
    listed = subprocess.run(["tar", "-tvf", archive], capture_output=True, text=True, check=True).stdout
    assert "-rw------- etcd/etcd" in listed


def test_second_name_of_a_file_becomes_a_copy(tmp_path: Path) -> None:
    (tmp_path / "a").write_text("text")
    (tmp_path / "b").hardlink_to(tmp_path / "a")
    made = subprocess.run(["tar", "-cf-", "-C", tmp_path, "a", "b"], capture_output=True, check=True).stdout
    assert [(it.path, it.kind, it.content) for it in read_files(made)] == [
        ("/a", Kind.FILE, b"text"),
        ("/b", Kind.FILE, b"text"),
    ]


@pytest.mark.parametrize("kind", [tarfile.CHRTYPE, tarfile.BLKTYPE, tarfile.FIFOTYPE])
def test_device_is_refused(kind: bytes) -> None:
    with pytest.raises(ValueError, match="neither a file nor a folder nor a link"):
        read_files(entry("etc/kubernetes/disk", kind))


def test_many_names_of_a_large_file_are_refused(tmp_path: Path) -> None:
    (tmp_path / "0").write_bytes(bytes(100_000))
    for number in range(1, 9):
        (tmp_path / str(number)).hardlink_to(tmp_path / "0")
    with pytest.raises(ValueError, match="more than twice its size"):
        read_files(subprocess.run(["tar", "-cf-", "-C", tmp_path, "."], capture_output=True, check=True).stdout)


def test_file_that_is_larger_than_its_archive_is_refused() -> None:
    """Some bytes can stand for a terabyte of zeros."""
    holes = {
        "GNU.sparse.major": "1",
        "GNU.sparse.minor": "0",
        "GNU.sparse.name": "x",
        "GNU.sparse.realsize": str(1 << 40),
    }
    with pytest.raises(ValueError, match="archive"):
        read_files(entry("etc/x", tarfile.REGTYPE, 512, **holes))


@pytest.mark.parametrize("cut", [100, 700])
def test_damaged_archive_is_refused(cut: int) -> None:
    with pytest.raises(ValueError, match="damaged archive"):
        read_files(write_archive(ABOUT, {"master-1": FILES})[:cut])
