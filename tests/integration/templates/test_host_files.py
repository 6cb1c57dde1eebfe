"""The archive of a master's files, written by a real shell and tar."""

import os
from pathlib import Path

import pytest

from orchestrator.adapters.stores.archive import read_host_archive
from orchestrator.core.backups.host_files import FileKind
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost


@pytest.fixture
def kubernetes(host: FakeHost) -> Path:
    """A master's configuration directory, with shell metacharacters in a file name."""
    directory = host.root / "etc/kubernetes"
    (directory / "pki").mkdir(parents=True)
    (directory / "pki/ca.key").write_text("key")
    (directory / "pki/ca.key").chmod(0o600)
    (directory / "a b$(c)'\\*").write_text("odd")
    (directory / "link").symlink_to("pki/ca.key")
    return directory


@WITHOUT_APPLETS
def test_archive_has_modes_and_content(host: FakeHost, kubernetes: Path) -> None:
    single = host.root / "etcd.env"
    single.write_text("A=b")
    files = read_host_archive(host.look_bytes("backup/files.sh", paths=(kubernetes, single, host.root / "missing")))
    assert {(file.path, file.kind, file.content, file.target) for file in files} == {
        (str(kubernetes), FileKind.DIRECTORY, b"", ""),
        (f"{kubernetes}/pki", FileKind.DIRECTORY, b"", ""),
        (f"{kubernetes}/pki/ca.key", FileKind.FILE, b"key", ""),
        (f"{kubernetes}/a b$(c)'\\*", FileKind.FILE, b"odd", ""),
        (f"{kubernetes}/link", FileKind.LINK, b"", "pki/ca.key"),
        (str(single), FileKind.FILE, b"A=b", ""),
    }
    assert {file.mode for file in files if file.path.endswith("ca.key")} == {0o600}
    assert {file.uid for file in files} == {os.getuid()}


@WITHOUT_APPLETS
def test_data_pipes_and_large_files_are_left_out(host: FakeHost, kubernetes: Path) -> None:
    for name in ("tmp/kubeadm-backup-etcd/db", "manifests.kr-1/etcd.yaml", ".kr-1.ca.key"):
        (kubernetes / name).parent.mkdir(parents=True, exist_ok=True)
        (kubernetes / name).write_text("old")
    os.mkfifo(kubernetes / "pipe")
    (kubernetes / "core").write_bytes(bytes(3 << 20))
    (linked := host.root / "etcd.service").symlink_to("/dev/null")
    result = host.look("backup/files.sh", paths=(kubernetes, linked))
    assert result.stderr.splitlines() == [
        f"left out: {linked} is a link",
        f"left out: {kubernetes}/core is larger than 2 MiB",
    ]
    names = {Path(file.path).name for file in read_host_archive(result.stdout.encode())}
    assert names == {"kubernetes", "pki", "ca.key", "a b$(c)'\\*", "link"}


@WITHOUT_APPLETS
def test_host_without_files_fails(host: FakeHost) -> None:
    result = host.look("backup/files.sh", paths=(host.root / "missing",))
    assert (result.returncode, result.stderr) == (1, "none of the expected files exists\n")
