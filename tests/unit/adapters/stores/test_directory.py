"""Backups on the laptop: whole or absent, readable by their owner only, and distinct from other files in the folder."""

from __future__ import annotations

import asyncio
import errno
from collections.abc import AsyncIterator
from hashlib import sha256
from pathlib import Path

import pytest

from orchestrator.adapters.stores.directory import BackupDirectory, LocalSnapshot
from orchestrator.core.backups.catalog import BackupMetadata, StoredBackup, describe_backup, make_backup_name
from orchestrator.errors import UsageError
from tests.support.builders import masters, snapshot_facts

CLUSTER, AT = "prod-1", "2026-11-23T03:00:07Z"
NAME = make_backup_name(CLUSTER, AT)
CONTENT = b"all that the cluster knows"


async def chunks(*pieces: bytes) -> AsyncIterator[bytes]:
    for piece in pieces:
        yield piece


def facts() -> BackupMetadata:
    view = masters(1, quorum=True)["master-1"]
    return describe_backup(CLUSTER, AT, view, snapshot_facts(1, size_bytes=len(CONTENT)))


def received(folder: BackupDirectory) -> str:
    return asyncio.run(folder.spool.receive(NAME, chunks(CONTENT[:5], CONTENT[5:]), lambda _: None))


def kept(folder: BackupDirectory) -> Path:
    return Path(asyncio.run(folder.store(NAME, folder.spool.part_path(NAME), facts(), lambda _: None)))


def found(folder: BackupDirectory, cluster: str = CLUSTER) -> tuple[StoredBackup, ...]:
    return asyncio.run(folder.list_backups(cluster))


def test_backup_exists_only_when_whole(tmp_path: Path) -> None:
    folder = BackupDirectory(tmp_path / "new" / "folder")
    assert received(folder) == sha256(CONTENT).hexdigest()
    assert found(folder) == ()
    path = kept(folder)
    assert path.read_bytes() == CONTENT
    assert [it.name for it in found(folder) if it.good] == [NAME]
    assert {file.stat().st_mode & 0o777 for file in folder.path.iterdir()} == {0o600}
    assert folder.path.stat().st_mode & 0o777 == 0o700
    assert found(folder, "prod") == ()
    asyncio.run(folder.remove(f"{NAME}.db"))
    assert list(folder.path.iterdir()) == []


def test_cut_backup_or_backup_without_facts_is_not_good(tmp_path: Path) -> None:
    folder = BackupDirectory(tmp_path)
    received(folder)
    path = kept(folder)
    path.write_bytes(CONTENT[:-1])
    assert [it.good for it in found(folder)] == [False]
    path.write_bytes(CONTENT)
    path.with_suffix(".json").unlink()
    assert [it.good for it in found(folder)] == [False]


def test_backup_from_a_private_folder_is_copied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A full disk leaves no part of it."""
    folder, private = BackupDirectory(tmp_path / "backups"), BackupDirectory(tmp_path / "private")
    received(private)

    def keep() -> str:
        return asyncio.run(folder.store(NAME, private.spool.part_path(NAME), facts(), lambda _: None))

    def fill(*_: object) -> None:
        raise OSError(errno.ENOSPC, "disk full")

    with monkeypatch.context() as patch:
        patch.setattr("shutil.copyfileobj", fill)
        with pytest.raises(UsageError, match="disk full"):
            keep()
    assert list(folder.path.iterdir()) == []
    assert Path(keep()).read_bytes() == CONTENT
    assert {path.stat().st_mode & 0o777 for path in folder.path.iterdir()} == {0o600}
    assert [it.good for it in found(folder)] == [True]


def test_discard_removes_part_file(tmp_path: Path) -> None:
    folder = BackupDirectory(tmp_path)
    received(folder)
    folder.spool.discard(NAME)
    folder.spool.discard(NAME)
    assert list(tmp_path.iterdir()) == []


def test_folder_that_cannot_be_created_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(UsageError, match=r"cannot write .*/file/folder: Not a directory"):
        BackupDirectory(tmp_path / "file" / "folder")


async def test_local_snapshot_is_read_with_its_facts(tmp_path: Path) -> None:
    path = tmp_path / "a.db"
    path.write_bytes(b"content")
    snapshot = LocalSnapshot(path)
    assert await snapshot.read_metadata() == b""
    (tmp_path / "a.json").write_bytes(b"{}")
    assert await snapshot.size_bytes() == 7
    assert b"".join([piece async for piece in snapshot.chunks()]) == b"content"
    assert await snapshot.read_metadata() == b"{}"


async def test_missing_local_snapshot_is_refused(tmp_path: Path) -> None:
    with pytest.raises(UsageError, match=r"cannot read .*: No such file"):
        await LocalSnapshot(tmp_path / "absent.db").size_bytes()
