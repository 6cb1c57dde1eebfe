"""The archive that a master writes of its own files, by a real shell and a real tar."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from orchestrator.adapters.stores.archive import read_host_archive
from orchestrator.core.backups.host_files import FileKind
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost


@pytest.fixture
def kubernetes(host: FakeHost) -> Path:
    """A master's folder, with names that are hard for shells."""
    folder = host.root / "etc/kubernetes"
    (folder / "pki").mkdir(parents=True)
    (folder / "pki/ca.key").write_text("key")
    (folder / "pki/ca.key").chmod(0o600)
    (folder / "a b$(c)'\\*").write_text("odd")
    (folder / "link").symlink_to("pki/ca.key")
    return folder


@WITHOUT_APPLETS
def test_files_come_with_mode_and_content(host: FakeHost, kubernetes: Path) -> None:
    single = host.root / "etcd.env"
    single.write_text("A=b")
    files = read_host_archive(host.look_bytes("backup/files.sh", paths=(kubernetes, single, host.root / "missing")))
    assert {(it.path, it.kind, it.content, it.target) for it in files} == {
        (str(kubernetes), FileKind.DIRECTORY, b"", ""),
        (f"{kubernetes}/pki", FileKind.DIRECTORY, b"", ""),
        (f"{kubernetes}/pki/ca.key", FileKind.FILE, b"key", ""),
        (f"{kubernetes}/a b$(c)'\\*", FileKind.FILE, b"odd", ""),
        (f"{kubernetes}/link", FileKind.LINK, b"", "pki/ca.key"),
        (str(single), FileKind.FILE, b"A=b", ""),
    }
    assert {it.mode for it in files if it.path.endswith("ca.key")} == {0o600}
    assert {it.uid for it in files} == {os.getuid()}


@WITHOUT_APPLETS
def test_data_pipes_and_large_files_are_left_out(host: FakeHost, kubernetes: Path) -> None:
    for name in ("tmp/kubeadm-backup-etcd/db", "manifests.kr-1/etcd.yaml", ".kr-1.ca.key"):
        (kubernetes / name).parent.mkdir(parents=True, exist_ok=True)
        (kubernetes / name).write_text("old")
    os.mkfifo(kubernetes / "pipe")
    (kubernetes / "core").write_bytes(bytes(3 << 20))
    (linked := host.root / "etcd.service").symlink_to("/dev/null")
    ended = host.look("backup/files.sh", paths=(kubernetes, linked))
    assert ended.stderr.splitlines() == [
        f"left out: {linked} is a link",
        f"left out: {kubernetes}/core is larger than 2 MiB",
    ]
    names = {Path(it.path).name for it in read_host_archive(ended.stdout.encode())}
    assert names == {"kubernetes", "pki", "ca.key", "a b$(c)'\\*", "link"}


@WITHOUT_APPLETS
def test_host_without_files_says_so(host: FakeHost) -> None:
    ended = host.look("backup/files.sh", paths=(host.root / "missing",))
    assert (ended.returncode, ended.stderr) == (1, "none of the expected files exists\n")
