"""One suite for backups and snapshots in every kind of location, each behind a real server."""

import asyncio
import gzip
import hashlib
import json
import os
import stat
import subprocess
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import patch

import asyncssh
import pytest

from harness.snapshots import make_snapshot
from harness.sshd import Sshd, login_name, make_key
from harness.wal import base_buckets, snapshot_bytes
from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.stores.codec import compress_and_encrypt, make_codec_options
from orchestrator.adapters.stores.objects import ObjectStoreFiles
from orchestrator.adapters.stores.sftp import SftpFiles
from orchestrator.adapters.stores.spool import Spool
from orchestrator.adapters.templates import read_templates
from orchestrator.app.backups import take
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.local_snapshot import ReadableSnapshot
from orchestrator.app.session.session import Session
from orchestrator.app.snapshots import SnapshotRequest, load_snapshot
from orchestrator.app.sources.catalog import list_backups_at
from orchestrator.app.sources.locate import locate_snapshot
from orchestrator.app.sources.locations import open_backup_store, open_location
from orchestrator.core.backups.catalog import (
    BackupMetadata,
    FileFingerprint,
    describe_backup,
    format_metadata,
    make_backup_name,
    read_backup_metadata,
)
from orchestrator.core.backups.locations import (
    IDENTITY_FILE_VARIABLE,
    ObjectStoreLocation,
    parse_destination,
    parse_location,
    parse_snapshot,
)
from orchestrator.core.scripts import Scripts
from orchestrator.core.text import format_utc
from orchestrator.distros import KUBLR
from orchestrator.errors import LoginError, OrchestratorError, RefusedError, UnreachableError, UsageError
from orchestrator.ports import BackupStore
from tests.integration.ssh.conftest import host, inventory
from tests.integration.ssh.swift import Swift
from tests.support.age_keys import CORPUS, make_age_key
from tests.support.builders import masters, snapshot_facts

CLUSTER = "prod-1"
FIRST, SECOND = (make_backup_name(CLUSTER, f"2026-11-2{day}T03:00:07Z") for day in (2, 3))
CONTENT = bytes(range(256)) * 80_000  # 20 MB: several parts of an upload, and not a multiple of their size
KINDS = ("folder", "sftp", "s3")


@pytest.fixture
def home(tmp_path: Path, sshd: Sshd, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An operator's home directory, with an ssh_config entry for the server."""
    directory = tmp_path / "home"
    (directory / ".ssh").mkdir(parents=True)
    config = f"Host 127.0.0.1\n IdentityFile {sshd.key}\n UserKnownHostsFile {sshd.known_hosts}\n"
    (directory / ".ssh" / "config").write_text(config)
    monkeypatch.setenv("HOME", str(directory))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return directory


@dataclass
class BackupSite:
    """A backup location. ``files`` is its directory for direct inspection, or None for an object store."""

    address: str
    files: Path | None


@pytest.fixture(params=KINDS)
def site(request: pytest.FixtureRequest, tmp_path: Path, home: Path, monkeypatch: pytest.MonkeyPatch) -> BackupSite:
    files = tmp_path / "kept" / "here"
    if request.param == "folder":
        return BackupSite(str(files), files)
    if request.param == "sftp":
        return BackupSite(sftp_url(request.getfixturevalue("sshd"), files), files)
    server: Swift = request.getfixturevalue("swift")
    for name, value in server.environment.items():
        monkeypatch.setenv(name, value)
    return BackupSite(f"s3://backups/{tmp_path.name}/{os.getpid()}", None)


def sftp_url(server: Sshd, path: Path) -> str:
    return f"sftp://{login_name()}@127.0.0.1:{server.port}{path}"


def backup_metadata(content: bytes) -> BackupMetadata:
    view = masters(1, quorum=True)["master-1"]
    size_and_hash = {"size_bytes": len(content), "sha256": hashlib.sha256(content).hexdigest()}
    return describe_backup(CLUSTER, "2026-11-23T03:00:07Z", view, snapshot_facts(1).model_copy(update=size_and_hash))


async def chunks(content: bytes) -> AsyncIterator[bytes]:
    for start in range(0, len(content), 1 << 20):
        yield content[start : start + (1 << 20)]


async def store_backup(
    store: BackupStore, spool: Spool, name: str, content: bytes = CONTENT, *, described: bytes = CONTENT
) -> str:
    """Store ``content`` as a backup whose metadata describes ``described``."""
    await spool.receive(name, chunks(content), lambda _: None)
    return await store.store(name, spool.part_path(name), backup_metadata(described), lambda _: None)


async def test_backup_is_stored_listed_read_and_removed(site: BackupSite) -> None:
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        address = await store_backup(store, spool, FIRST)
        await store_backup(store, spool, SECOND)
        assert [(backup.name, backup.good) for backup in await store.list_backups(CLUSTER)] == [
            (FIRST, True),
            (SECOND, True),
        ]
        assert await store.list_backups("prod") == ()
        assert [backup.metadata for backup in await list_backups_at(parse_location(site.address), None)] == [
            backup_metadata(CONTENT)
        ] * 2
        assert address == f"{site.address}/{FIRST}.db"
        await store.remove(f"{SECOND}.db")
        await store.remove(f"{SECOND}.db")
        assert [backup.name for backup in await store.list_backups(CLUSTER)] == [FIRST]
    async with loaded(address) as snapshot:
        assert snapshot.path.read_bytes() == CONTENT
        assert snapshot.address == address
        assert read_backup_metadata(snapshot.metadata) == backup_metadata(CONTENT)
        assert stat.S_IMODE(snapshot.path.stat().st_mode) == 0o600
        local_path = snapshot.path
    assert local_path.exists() == (site.address == str(site.files)), "a downloaded copy is deleted afterwards"
    if site.files:
        assert sorted(path.name for path in site.files.iterdir()) == [f"{FIRST}.db", f"{FIRST}.json"]
        assert {stat.S_IMODE(path.stat().st_mode) for path in site.files.iterdir()} == {0o600}
        assert stat.S_IMODE(site.files.stat().st_mode) == 0o700


async def test_namesakes_that_begin_in_one_second_keep_their_backups(site: BackupSite) -> None:
    cluster = SimpleNamespace(reporter=QuietReporter())
    contents = [bytes([number]) * 6_000_000 for number in range(3)]

    async def back_up(number: int) -> str:
        async with open_backup_store(parse_destination(site.address)) as (store, spool):
            await spool.receive(str(number), chunks(contents[number]), lambda _: None)
            turn = (0, 1) if site.files else (number, 3)  # only a bucket cannot reserve a name
            metadata = backup_metadata(contents[number])
            address, _ = await take._store_snapshot(cluster, store, spool.part_path(str(number)), metadata, turn)
        return address

    addresses = await asyncio.gather(*map(back_up, (0, 1, 2)))
    addresses.append(await back_up(0))
    assert len(set(addresses)) == 4
    for address, content in zip(addresses, [*contents, contents[0]], strict=True):
        async with loaded(address) as snapshot:
            assert snapshot.path.read_bytes() == content


async def test_encrypted_backup_is_stored_listed_and_read_with_its_key(
    site: BackupSite, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    content = CORPUS.read_bytes()
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        await spool.receive(FIRST, chunks(content), lambda _: None)
        file_facts = compress_and_encrypt(spool.part_path(FIRST), make_codec_options("zstd", [recipient]))
        metadata = backup_metadata(content).model_copy(update={"packed": file_facts})
        address = await store.store(FIRST, spool.part_path(FIRST), metadata, lambda _: None)
        assert address == f"{site.address}/{FIRST}.db.zst.age"
        (stored,) = await store.list_backups(CLUSTER)
        assert (stored.name, stored.file, stored.good) == (FIRST, f"{FIRST}.db.zst.age", True)
    monkeypatch.setenv(IDENTITY_FILE_VARIABLE, str(key))
    async with loaded(address) as snapshot:
        assert snapshot.path.read_bytes() == content
        assert read_backup_metadata(snapshot.metadata) == metadata
    async with open_backup_store(parse_destination(site.address)) as (store, _):
        await store.remove(stored.file)
        assert await store.list_backups() == ()


async def test_extra_file_is_stored_and_removed_with_its_backup(site: BackupSite) -> None:
    name = f"{FIRST}.secrets.tar.age"
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        await store_backup(store, spool, FIRST)
        await spool.receive(name, chunks(b"encrypted"), lambda _: None)
        sent = FileFingerprint(size_bytes=9, sha256=hashlib.sha256(b"encrypted").hexdigest())
        address = await store.store_companion(name, spool.part_path(name), sent, lambda _: None)
        assert address == f"{site.address}/{name}"
        assert [backup.name for backup in await store.list_backups()] == [FIRST]
    async with open_location(parse_location(address)) as stored:
        assert b"".join([chunk async for chunk in stored.chunks()]) == b"encrypted"
    async with open_backup_store(parse_destination(site.address)) as (store, _):
        await store.remove(f"{FIRST}.db")
    with pytest.raises(OrchestratorError):
        async with open_location(parse_location(address)) as stored:
            await stored.size_bytes()


async def test_snapshot_without_metadata_is_read(site: BackupSite) -> None:
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        address = await store_backup(store, spool, FIRST)
    if site.files:
        (site.files / f"{FIRST}.json").unlink()
        async with loaded(address) as snapshot:
            assert snapshot.metadata == b""
    else:
        location = parse_location(f"{site.address}/none.db")
        assert isinstance(location, ObjectStoreLocation)
        assert await ObjectStoreFiles(location).read_metadata() == b""


@asynccontextmanager
async def loaded(typed: str, cluster: Cluster | None = None) -> AsyncIterator[ReadableSnapshot]:
    async with Session.on(cluster) if cluster else Session.for_files(None, quiet=True) as session:
        yield await load_snapshot(SnapshotRequest.parse(typed, None), session)


async def test_snapshot_on_master_is_read_with_its_metadata(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    """The directory looks as scheduled backups leave it, except that one snapshot has no metadata."""
    declared = inventory(host(sshd))
    for name in ("with facts.db", "without.db"):
        (tmp_path / name).write_bytes(CONTENT)
    (tmp_path / "with facts.json").write_text(format_metadata(backup_metadata(CONTENT)))
    async with ConnectionPool(declared, read_templates(), None) as pool:
        opened = await pool.open(["master-1"])
        cluster = Cluster(declared, KUBLR, Scripts(read_templates()), opened, SystemClock(), QuietReporter())
        for name, expected in (("with facts.db", backup_metadata(CONTENT)), ("without.db", None)):
            async with loaded(f"master-1:{tmp_path}/{name}", cluster) as snapshot:
                assert snapshot.path.read_bytes() == CONTENT
                assert (read_backup_metadata(snapshot.metadata) if snapshot.metadata else None) == expected
        (tmp_path / "without.db.sha256").write_text("0" * 64)
        with pytest.raises(RefusedError, match="does not match its checksum file"):
            async with loaded(f"master-1:{tmp_path}/without.db", cluster):
                pass


async def test_latest_is_found_among_thousands_of_backups(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    declared = inventory(host(sshd, state=tmp_path)).model_copy(update={"cluster": CLUSTER})
    directory = tmp_path / "backups"
    (tmp_path / f"backup-{CLUSTER}.sh").write_text(f"state='{tmp_path}' folder='{directory}'")
    directory.mkdir()
    metadata = format_metadata(backup_metadata(b"x"))
    names = [make_backup_name(CLUSTER, format_utc(1_700_000_000 + hour * 3600)) for hour in range(9000)]
    for name in names:
        (directory / f"{name}.db").write_bytes(b"x")
        (directory / f"{name}.json").write_text(metadata)
    (directory / f"{names[-1]}.json").unlink()  # it is still being written
    async with ConnectionPool(declared, read_templates(), None) as pool:
        opened = await pool.open(["master-1"])
        cluster = Cluster(declared, KUBLR, Scripts(read_templates()), opened, SystemClock(), QuietReporter())
        latest = await locate_snapshot(parse_snapshot("latest"), Session.on(cluster))
    assert str(latest) == f"master-1:{directory}/{names[-2]}.db"


async def test_newest_backup_in_master_directory_is_chosen(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    declared = inventory(host(sshd, state=tmp_path)).model_copy(update={"cluster": CLUSTER})
    directory = tmp_path / "backups"
    (tmp_path / f"backup-{CLUSTER}.sh").write_text(f"state='{tmp_path}' folder='{directory}'")  # the schedule's script
    directory.mkdir()
    for name in (FIRST, SECOND):
        (directory / f"{name}.db").write_bytes(CONTENT)
        (directory / f"{name}.json").write_text(format_metadata(backup_metadata(CONTENT)))
    (directory / "notes.db").write_text("no backup")
    async with ConnectionPool(declared, read_templates(), None) as pool:
        opened = await pool.open(["master-1"])
        cluster = Cluster(declared, KUBLR, Scripts(read_templates()), opened, SystemClock(), QuietReporter())
        for wanted in (f"master-1:{directory}/", "latest"):
            assert (
                str(await locate_snapshot(parse_snapshot(wanted), Session.on(cluster)))
                == f"master-1:{directory}/{SECOND}.db"
            )
        backups = await list_backups_at(parse_location(f"master-1:{directory}"), cluster)
        assert [(backup.name, backup.good) for backup in backups] == [("notes", False), (FIRST, True), (SECOND, True)]
        only_snapshot = tmp_path / "openshift/snapshot_2026-11-23_030007.db"
        only_snapshot.parent.mkdir()
        only_snapshot.write_bytes(CONTENT)
        assert str(await locate_snapshot(parse_snapshot(f"{only_snapshot.parent}/"), Session.on(cluster))) == str(
            only_snapshot
        )
        only_snapshot.rename(only_snapshot.with_name("notes"))
        only_snapshot.with_name("etcd monday").write_bytes(snapshot_bytes(base_buckets()))
        place = f"master-1:{only_snapshot.parent}/"
        assert str(await locate_snapshot(parse_snapshot(place), Session.on(cluster))) == f"{place}etcd monday"
        with pytest.raises(UsageError, match="master-1: cannot list /none"):
            await list_backups_at(parse_location("master-1:/none"), cluster)

        moved = directory.rename(tmp_path / "day 1")
        directory.mkdir()
        moved.rename(directory / moved.name)
        place = f"master-1:{directory}/"
        assert str(await locate_snapshot(parse_snapshot(place), Session.on(cluster))) == f"{place}day 1/{SECOND}.db"
        with (
            patch("orchestrator.app.sources.catalog._USUAL_HOST_DIRECTORY", str(tmp_path / "none")),
            pytest.raises(UsageError, match=f"skipped in master-1:.*day 1/{SECOND}") as raised,
        ):
            await locate_snapshot(parse_snapshot("latest"), Session.on(cluster))
        assert "not searched" not in raised.value.message


async def test_snapshots_of_other_tools_are_recognised_by_content(site: BackupSite) -> None:
    async def add_file(name: str, content: bytes) -> None:
        fingerprint = FileFingerprint(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest())
        async with open_backup_store(parse_destination(site.address)) as (store, spool):
            await spool.receive(name, chunks(content), lambda _: None)
            await store.store_companion(name, spool.part_path(name), fingerprint, lambda _: None)

    place = f"{site.address}/"
    snapshot = snapshot_bytes(base_buckets())
    await add_file("etcd-1", gzip.compress(snapshot))
    await add_file("log.gz", gzip.compress(b"saved"))
    assert str(await locate_snapshot(parse_snapshot(place), Session(None, needs_hosts=False))) == f"{place}etcd-1"
    await add_file("etcd-2.snap", snapshot)
    with pytest.raises(UsageError, match="several backups") as raised:
        await locate_snapshot(parse_snapshot(place), Session(None, needs_hosts=False))
    assert raised.value.next_step
    assert raised.value.next_step.replaced_value == (place, f"{place}etcd-2.snap")


async def test_subdirectories_are_searched_but_hidden_from_retention(site: BackupSite) -> None:
    for day, name in (("22", FIRST), ("23", SECOND)):
        async with open_backup_store(parse_destination(f"{site.address}/11/{day}")) as (store, spool):
            await store_backup(store, spool, name, b"data", described=b"data")
    found = await locate_snapshot(parse_snapshot(f"{site.address}/"), Session(None, needs_hosts=False))
    assert str(found) == f"{site.address}/11/23/{SECOND}.db"
    async with open_backup_store(parse_destination(site.address)) as (store, _):
        assert not await store.list_backups(CLUSTER)
        assert not await store.list_files()


async def test_altered_upload_is_discarded(site: BackupSite) -> None:
    """A local directory is exempt, because there the very file that was hashed and read is renamed."""
    if site.address == str(site.files):
        return
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        await store_backup(store, spool, FIRST)
        for wrong in (CONTENT[:-1], b"x" + CONTENT[1:]):
            with pytest.raises(OrchestratorError, match="differs from the sent one"):
                await store_backup(store, spool, SECOND, wrong)
        assert [backup.name for backup in await store.list_backups(CLUSTER)] == [FIRST]
    if site.files:
        assert not [path for path in site.files.iterdir() if path.suffix in (".part", ".db") and path.stem != FIRST]


async def test_missing_snapshot_is_reported(site: BackupSite) -> None:
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        await store_backup(store, spool, FIRST)
    if site.address == str(site.files):
        return  # a missing local file is reported when it is read
    with pytest.raises(UsageError, match="cannot read"):
        async with loaded(f"{site.address}/none.db"):
            pass


async def test_existing_backup_is_not_overwritten(site: BackupSite) -> None:
    if site.address == str(site.files):
        return  # locally there is one spool and one name, so the second call holds the newer content
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        await store_backup(store, spool, FIRST)
        with pytest.raises(OrchestratorError):
            await store_backup(store, spool, FIRST)
        assert [backup.good for backup in await store.list_backups(CLUSTER)] == [True]


def test_stored_snapshot_is_inspected(site: BackupSite, tmp_path: Path) -> None:
    """The real command reads the snapshot through its own temporary directory and leaves nothing there."""
    path = make_snapshot(tmp_path / "snapshots", keys=50, value_bytes=100)

    async def upload() -> str:
        async with open_backup_store(parse_destination(site.address)) as (store, spool):
            return await store_backup(store, spool, FIRST, path.read_bytes(), described=path.read_bytes())

    address = asyncio.run(upload())
    argv = [str(Path(sys.executable).with_name("orchestrator")), "snapshot", "inspect", address, "--json"]
    result = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stderr
    report = json.loads(result.stdout)
    assert (report["path"], report["snapshot"]["sha256"]) == (address, hashlib.sha256(path.read_bytes()).hexdigest())
    assert not list(tmp_path.glob("orchestrator/*"))


async def test_store_with_unknown_host_key_is_refused(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    config = home / ".ssh" / "config"
    config.write_text(f"{config.read_text()} StrictHostKeyChecking no\n".replace(str(sshd.known_hosts), "none"))
    with pytest.raises(UnreachableError, match="host key"):
        async with open_backup_store(parse_destination(sftp_url(sshd, tmp_path / "kept"))):
            pass
    assert not (tmp_path / "kept").exists()


async def test_refused_login_is_reported(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    make_key(home / "other")
    config = home / ".ssh" / "config"
    config.write_text(config.read_text().replace(str(sshd.key), str(home / "other")))
    with pytest.raises(LoginError, match="refused"):
        async with open_backup_store(parse_destination(sftp_url(sshd, tmp_path / "kept"))):
            pass


async def test_wrong_credentials_are_reported_but_not_printed(
    home: Path, swift: Swift, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in {**swift.environment, "AWS_SECRET_ACCESS_KEY": "another-secret"}.items():
        monkeypatch.setenv(name, value)
    async with open_backup_store(parse_destination("s3://backups/wrong")) as (store, spool):
        with pytest.raises(LoginError) as raised:
            await store_backup(store, spool, FIRST)
    assert "another-secret" not in f"{raised.value} {raised.value.next_step}"


async def test_plain_http_requires_aws_allow_http(home: Path, swift: Swift, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, value in swift.environment.items():
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("AWS_ALLOW_HTTP")
    with pytest.raises(OrchestratorError):
        async with loaded("s3://backups/any.db"):
            pass


async def test_checksum_file_is_verified(site: BackupSite) -> None:
    async with open_backup_store(parse_destination(site.address)) as (store, spool):
        for name, recorded in (("good.db", b"data"), ("bad.db", b"other")):
            line = f"{hashlib.sha256(recorded).hexdigest()}  {name}\n".encode()
            for file, content in ((name, b"data"), (f"{name}.sha256", line)):
                await spool.receive(file, chunks(content), lambda _: None)
                sent = FileFingerprint(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest())
                await store.store_companion(file, spool.part_path(file), sent, lambda _: None)
    async with loaded(f"{site.address}/good.db") as snapshot:
        assert snapshot.path.read_bytes() == b"data"
    with pytest.raises(RefusedError, match="does not match its checksum file"):
        async with loaded(f"{site.address}/bad.db"):
            pass


async def test_sftp_upload_is_kept_if_it_cannot_be_read_back(
    home: Path, sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreadable(*_: object) -> None:
        raise asyncssh.SFTPPermissionDenied("Permission denied")

    monkeypatch.setattr(SftpFiles, "_read_chunks", unreadable)
    async with open_backup_store(parse_destination(sftp_url(sshd, tmp_path / "kept"))) as (store, spool):
        with pytest.raises(OrchestratorError, match="cannot be read back: Permission denied"):
            await store_backup(store, spool, FIRST, b"data", described=b"data")
    assert (tmp_path / "kept" / f"{FIRST}.part").read_bytes() == b"data"
