"""Backups in a local directory are stored atomically, private to their owner, and told apart from other files."""

import asyncio
import errno
from collections.abc import AsyncIterator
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


def metadata() -> BackupMetadata:
    host_facts = masters(1, quorum=True)["master-1"]
    return describe_backup(CLUSTER, AT, host_facts, snapshot_facts(1, size_bytes=len(CONTENT)))


def receive(directory: BackupDirectory) -> None:
    asyncio.run(directory.spool.receive(NAME, chunks(CONTENT[:5], CONTENT[5:]), lambda _: None))


def store(directory: BackupDirectory) -> Path:
    return Path(asyncio.run(directory.store(NAME, directory.spool.part_path(NAME), metadata(), lambda _: None)))


def list_backups(directory: BackupDirectory, cluster: str = CLUSTER) -> tuple[StoredBackup, ...]:
    return asyncio.run(directory.list_backups(cluster))


def test_backup_is_listed_only_when_complete(tmp_path: Path) -> None:
    directory = BackupDirectory(tmp_path / "new" / "backups")
    receive(directory)
    assert list_backups(directory) == ()
    path = store(directory)
    assert path.read_bytes() == CONTENT
    assert [backup.name for backup in list_backups(directory) if backup.good] == [NAME]
    assert {file.stat().st_mode & 0o777 for file in directory.path.iterdir()} == {0o600}
    assert directory.path.stat().st_mode & 0o777 == 0o700
    assert list_backups(directory, "prod") == ()
    asyncio.run(directory.remove(f"{NAME}.db"))
    assert list(directory.path.iterdir()) == []


def test_truncated_backup_or_missing_metadata_is_not_good(tmp_path: Path) -> None:
    directory = BackupDirectory(tmp_path)
    receive(directory)
    path = store(directory)
    path.write_bytes(CONTENT[:-1])
    assert [backup.good for backup in list_backups(directory)] == [False]
    path.write_bytes(CONTENT)
    path.with_suffix(".json").unlink()
    assert [backup.good for backup in list_backups(directory)] == [False]


def test_backup_from_private_directory_is_copied(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A full disk leaves no partial file behind."""
    directory, private = BackupDirectory(tmp_path / "backups"), BackupDirectory(tmp_path / "private")
    receive(private)

    def keep() -> str:
        return asyncio.run(directory.store(NAME, private.spool.part_path(NAME), metadata(), lambda _: None))

    def fill(*_: object) -> None:
        raise OSError(errno.ENOSPC, "disk full")

    with monkeypatch.context() as patch:
        patch.setattr("shutil.copyfileobj", fill)
        with pytest.raises(UsageError, match="disk full"):
            keep()
    assert list(directory.path.iterdir()) == []
    assert Path(keep()).read_bytes() == CONTENT
    assert {path.stat().st_mode & 0o777 for path in directory.path.iterdir()} == {0o600}
    assert [backup.good for backup in list_backups(directory)] == [True]


def test_discard_removes_part_file(tmp_path: Path) -> None:
    directory = BackupDirectory(tmp_path)
    receive(directory)
    directory.spool.discard(NAME)
    directory.spool.discard(NAME)
    assert list(tmp_path.iterdir()) == []


def test_directory_that_cannot_be_created_is_refused(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with pytest.raises(UsageError, match=r"cannot write .*/file/backups: Not a directory"):
        BackupDirectory(tmp_path / "file" / "backups")


async def test_local_snapshot_is_read_with_its_metadata(tmp_path: Path) -> None:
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
