"""Backups and snapshots in every kind of place, each behind a real server: one suite for all."""

from __future__ import annotations

import asyncio
import hashlib
import json
import os
import stat
import subprocess
import sys
from collections.abc import AsyncIterator
from dataclasses import dataclass
from pathlib import Path

import asyncssh
import pytest

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.ssh.fleet import Fleet
from orchestrator.adapters.stores.objects import ObjectFiles
from orchestrator.adapters.stores.packed import pack, packing_of
from orchestrator.adapters.stores.sftp import SftpFiles
from orchestrator.adapters.stores.spool import Spool
from orchestrator.adapters.templates import read_templates
from orchestrator.app.catalog import backups_at, choose
from orchestrator.app.cluster import Cluster
from orchestrator.app.snapshot_locations import located, open_location, open_store
from orchestrator.core.scripts import Scripts
from orchestrator.core.snapshots.backups import (
    BackupFacts,
    FileFacts,
    describe_backup,
    facts_text,
    name_of,
    read_facts,
)
from orchestrator.core.snapshots.locations import IDENTITY, Objects, parse_destination, parse_location, parse_snapshot
from orchestrator.distros import KUBLR
from orchestrator.errors import LoginError, OrchestratorError, RefusedError, UnreachableError, UsageError
from orchestrator.ports import BackupStore, Connections
from tests.integration.ssh.conftest import host, inventory
from tests.integration.ssh.sshd import Sshd, login_name, make_key
from tests.integration.ssh.swift import Swift
from tests.support.age_keys import CORPUS, make_age_key
from tests.support.builders import masters, snapshot_facts
from tests.support.snapshots import make_snapshot

CLUSTER = "prod-1"
FIRST, SECOND = (name_of(CLUSTER, f"2026-11-2{day}T03:00:07Z") for day in (2, 3))
CONTENT = bytes(range(256)) * 80_000  # 20 MB: several parts of an upload, and not a multiple of their size
KINDS = ("folder", "sftp", "s3")


@pytest.fixture
def home(tmp_path: Path, sshd: Sshd, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An operator's home folder, whose ssh_config knows the server."""
    folder = tmp_path / "home"
    (folder / ".ssh").mkdir(parents=True)
    config = f"Host 127.0.0.1\n IdentityFile {sshd.key}\n UserKnownHostsFile {sshd.known_hosts}\n"
    (folder / ".ssh" / "config").write_text(config)
    monkeypatch.setenv("HOME", str(folder))
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    return folder


@dataclass
class Site:
    """A place by its address, with its files for inspection: ``files`` is None for an object store."""

    address: str
    files: Path | None


@pytest.fixture(params=KINDS)
def site(request: pytest.FixtureRequest, tmp_path: Path, home: Path, monkeypatch: pytest.MonkeyPatch) -> Site:
    files = tmp_path / "kept" / "here"
    if request.param == "folder":
        return Site(str(files), files)
    if request.param == "sftp":
        return Site(sftp(request.getfixturevalue("sshd"), files), files)
    server: Swift = request.getfixturevalue("swift")
    for name, value in server.environment.items():
        monkeypatch.setenv(name, value)
    return Site(f"s3://backups/{tmp_path.name}/{os.getpid()}", None)


def sftp(server: Sshd, path: Path) -> str:
    return f"sftp://{login_name()}@127.0.0.1:{server.port}{path}"


def facts(content: bytes) -> BackupFacts:
    view = masters(1, quorum=True)["master-1"]
    sums = {"size_bytes": len(content), "sha256": hashlib.sha256(content).hexdigest()}
    return describe_backup(CLUSTER, "2026-11-23T03:00:07Z", view, snapshot_facts(1).model_copy(update=sums))


async def chunks(content: bytes) -> AsyncIterator[bytes]:
    for start in range(0, len(content), 1 << 20):
        yield content[start : start + (1 << 20)]


async def keep(store: BackupStore, spool: Spool, name: str, content: bytes = CONTENT, *, told: bytes = CONTENT) -> str:
    """Keep ``content`` as a backup whose facts describe ``told``."""
    await spool.receive(name, chunks(content), lambda _: None)
    return await store.keep(name, spool.part(name), facts(told), lambda _: None)


async def test_backup_is_kept_listed_read_and_removed(site: Site) -> None:
    async with open_store(parse_destination(site.address)) as (store, spool):
        address = await keep(store, spool, FIRST)
        await keep(store, spool, SECOND)
        assert [(it.name, it.good) for it in await store.backups(CLUSTER)] == [(FIRST, True), (SECOND, True)]
        assert await store.backups("prod") == ()
        assert [it.facts for it in await backups_at(parse_location(site.address), None)] == [facts(CONTENT)] * 2
        assert address == f"{site.address}/{FIRST}.db"
        await store.remove(f"{SECOND}.db")
        await store.remove(f"{SECOND}.db")
        assert [it.name for it in await store.backups(CLUSTER)] == [FIRST]
    async with located(parse_location(address), QuietReporter()) as found:
        assert found.path.read_bytes() == CONTENT
        assert found.address == address
        assert read_facts(found.facts) == facts(CONTENT)
        assert stat.S_IMODE(found.path.stat().st_mode) == 0o600
        here = found.path
    assert here.exists() == (site.address == str(site.files)), "what was brought here is gone with the command"
    if site.files:
        assert sorted(it.name for it in site.files.iterdir()) == [f"{FIRST}.db", f"{FIRST}.json"]
        assert {stat.S_IMODE(it.stat().st_mode) for it in site.files.iterdir()} == {0o600}
        assert stat.S_IMODE(site.files.stat().st_mode) == 0o700


async def test_packed_backup_is_kept_listed_and_read_with_its_key(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    snapshot = CORPUS.read_bytes()
    async with open_store(parse_destination(site.address)) as (store, spool):
        await spool.receive(FIRST, chunks(snapshot), lambda _: None)
        packed = pack(spool.part(FIRST), packing_of("zstd", [recipient]))
        told = facts(snapshot).model_copy(update={"packed": packed})
        address = await store.keep(FIRST, spool.part(FIRST), told, lambda _: None)
        assert address == f"{site.address}/{FIRST}.db.zst.age"
        (kept,) = await store.backups(CLUSTER)
        assert (kept.name, kept.file, kept.good) == (FIRST, f"{FIRST}.db.zst.age", True)
    monkeypatch.setenv(IDENTITY, str(key))
    async with located(parse_location(address), QuietReporter()) as found:
        assert found.path.read_bytes() == snapshot
        assert read_facts(found.facts) == told
    async with open_store(parse_destination(site.address)) as (store, _):
        await store.remove(kept.file)
        assert await store.backups() == ()


async def test_another_file_of_a_backup_is_kept_and_removed_with_it(site: Site) -> None:
    name = f"{FIRST}.secrets.tar.age"
    async with open_store(parse_destination(site.address)) as (store, spool):
        await keep(store, spool, FIRST)
        await spool.receive(name, chunks(b"encrypted"), lambda _: None)
        sent = FileFacts(size_bytes=9, sha256=hashlib.sha256(b"encrypted").hexdigest())
        address = await store.add(name, spool.part(name), sent, lambda _: None)
        assert address == f"{site.address}/{name}"
        assert [it.name for it in await store.backups()] == [FIRST]
    async with open_location(parse_location(address)) as stored:
        assert b"".join([chunk async for chunk in stored.chunks()]) == b"encrypted"
    async with open_store(parse_destination(site.address)) as (store, _):
        await store.remove(f"{FIRST}.db")
    with pytest.raises(OrchestratorError):
        async with open_location(parse_location(address)) as stored:
            await stored.size_bytes()


async def test_snapshot_without_facts(site: Site) -> None:
    async with open_store(parse_destination(site.address)) as (store, spool):
        address = await keep(store, spool, FIRST)
    if site.files:
        (site.files / f"{FIRST}.json").unlink()
        async with located(parse_location(address), QuietReporter()) as found:
            assert found.facts == b""
    else:
        place = parse_location(f"{site.address}/none.db")
        assert isinstance(place, Objects)
        assert await ObjectFiles(place).facts() == b""


async def test_snapshot_on_master_is_read_with_its_facts(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    """A master's folder as scheduled backups leave it; one snapshot there has no facts."""
    declared = inventory(host(sshd))
    for name in ("with facts.db", "without.db"):
        (tmp_path / name).write_bytes(CONTENT)
    (tmp_path / "with facts.json").write_text(facts_text(facts(CONTENT)))
    async with Fleet(declared, read_templates(), None) as fleet:
        opened = await fleet.open(["master-1"])
        cluster = Cluster(
            declared, KUBLR, Scripts(read_templates()), Connections.of(opened), SystemClock(), QuietReporter()
        )
        for name, expected in (("with facts.db", facts(CONTENT)), ("without.db", None)):
            async with located(parse_location(f"master-1:{tmp_path}/{name}"), QuietReporter(), cluster) as found:
                assert found.path.read_bytes() == CONTENT
                assert (read_facts(found.facts) if found.facts else None) == expected
        (tmp_path / "without.db.sha256").write_text("0" * 64)
        with pytest.raises(RefusedError, match="does not match its checksum file"):
            async with located(parse_location(f"master-1:{tmp_path}/without.db"), QuietReporter(), cluster):
                pass


async def test_the_newest_backup_in_a_folder_of_a_master_is_found(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    declared = inventory(host(sshd, state=tmp_path)).model_copy(update={"cluster": CLUSTER})
    folder = tmp_path / "backups"
    (tmp_path / f"backup-{CLUSTER}.sh").write_text(f"state='{tmp_path}' folder='{folder}'")  # its schedule
    folder.mkdir()
    for name in (FIRST, SECOND):
        (folder / f"{name}.db").write_bytes(CONTENT)
        (folder / f"{name}.json").write_text(facts_text(facts(CONTENT)))
    (folder / "notes.db").write_text("no backup")
    async with Fleet(declared, read_templates(), None) as fleet:
        opened = await fleet.open(["master-1"])
        cluster = Cluster(
            declared, KUBLR, Scripts(read_templates()), Connections.of(opened), SystemClock(), QuietReporter()
        )
        for wanted in (f"master-1:{folder}/", "latest"):
            assert str(await choose(parse_snapshot(wanted), cluster)) == f"master-1:{folder}/{SECOND}.db"
        found = await backups_at(parse_location(f"master-1:{folder}"), cluster)
        assert [(it.name, it.good) for it in found] == [("notes", False), (FIRST, True), (SECOND, True)]
        lone = tmp_path / "openshift/snapshot_2026-11-23_030007.db"
        lone.parent.mkdir()
        lone.write_bytes(CONTENT)
        assert str(await choose(parse_snapshot(str(lone.parent)), cluster)) == str(lone)
        with pytest.raises(UsageError, match="master-1: cannot list /none"):
            await backups_at(parse_location("master-1:/none"), cluster)


async def test_altered_upload_is_not_kept(site: Site) -> None:
    """The folder is exempt: there the same file that was hashed and read is renamed."""
    if site.address == str(site.files):
        return
    async with open_store(parse_destination(site.address)) as (store, spool):
        await keep(store, spool, FIRST)
        for wrong in (CONTENT[:-1], b"x" + CONTENT[1:]):
            with pytest.raises(OrchestratorError, match="differs from the sent one"):
                await keep(store, spool, SECOND, wrong)
        assert [it.name for it in await store.backups(CLUSTER)] == [FIRST]
    if site.files:
        assert not [it for it in site.files.iterdir() if it.suffix in (".part", ".db") and it.stem != FIRST]


async def test_missing_snapshot_is_reported(site: Site) -> None:
    async with open_store(parse_destination(site.address)) as (store, spool):
        await keep(store, spool, FIRST)
    if site.address == str(site.files):
        return  # the reader of a local file reports that
    with pytest.raises(UsageError, match="cannot read"):
        async with located(parse_location(f"{site.address}/none.db"), QuietReporter()):
            pass


async def test_existing_backup_is_not_overwritten(site: Site) -> None:
    if site.address == str(site.files):
        return  # there is one spool and one name, so the second call has the newer content
    async with open_store(parse_destination(site.address)) as (store, spool):
        await keep(store, spool, FIRST)
        with pytest.raises(OrchestratorError):
            await keep(store, spool, FIRST)
        assert [it.good for it in await store.backups(CLUSTER)] == [True]


def test_stored_snapshot_is_inspected(site: Site, tmp_path: Path) -> None:
    """The program itself reads it, with its own temporary folder, and leaves nothing there."""
    path = make_snapshot(tmp_path / "snapshots", keys=50, value_bytes=100)

    async def bring() -> str:
        async with open_store(parse_destination(site.address)) as (store, spool):
            return await keep(store, spool, FIRST, path.read_bytes(), told=path.read_bytes())

    address = asyncio.run(bring())
    argv = [str(Path(sys.executable).with_name("orchestrator")), "snapshot", "inspect", address, "--json"]
    ended = subprocess.run(argv, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    told = json.loads(ended.stdout)
    assert (told["path"], told["snapshot"]["sha256"]) == (address, hashlib.sha256(path.read_bytes()).hexdigest())
    assert not list(tmp_path.glob("orchestrator/*"))


async def test_unknown_host_key_refuses_store(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    config = home / ".ssh" / "config"
    config.write_text(f"{config.read_text()} StrictHostKeyChecking no\n".replace(str(sshd.known_hosts), "none"))
    with pytest.raises(UnreachableError, match="host key"):
        async with open_store(parse_destination(sftp(sshd, tmp_path / "kept"))):
            pass
    assert not (tmp_path / "kept").exists()


async def test_refused_login_is_reported(home: Path, sshd: Sshd, tmp_path: Path) -> None:
    make_key(home / "other")
    config = home / ".ssh" / "config"
    config.write_text(config.read_text().replace(str(sshd.key), str(home / "other")))
    with pytest.raises(LoginError, match="refused"):
        async with open_store(parse_destination(sftp(sshd, tmp_path / "kept"))):
            pass


async def test_wrong_credentials_are_reported_but_not_printed(
    home: Path, swift: Swift, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in {**swift.environment, "AWS_SECRET_ACCESS_KEY": "another-secret"}.items():
        monkeypatch.setenv(name, value)
    async with open_store(parse_destination("s3://backups/wrong")) as (store, spool):
        with pytest.raises(LoginError) as told:
            await keep(store, spool, FIRST)
    assert "another-secret" not in f"{told.value} {told.value.next_step}"


async def test_plain_http_needs_permission_of_environment(
    home: Path, swift: Swift, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in swift.environment.items():
        monkeypatch.setenv(name, value)
    monkeypatch.delenv("AWS_ALLOW_HTTP")
    with pytest.raises(OrchestratorError):
        async with located(parse_location("s3://backups/any.db"), QuietReporter()):
            pass


async def test_checksum_file_is_verified(site: Site) -> None:
    async with open_store(parse_destination(site.address)) as (store, spool):
        for name, recorded in (("good.db", b"data"), ("bad.db", b"other")):
            line = f"{hashlib.sha256(recorded).hexdigest()}  {name}\n".encode()
            for file, content in ((name, b"data"), (f"{name}.sha256", line)):
                sha256 = await spool.receive(file, chunks(content), lambda _: None)
                sent = FileFacts(size_bytes=len(content), sha256=sha256)
                await store.add(file, spool.part(file), sent, lambda _: None)
    async with located(parse_location(f"{site.address}/good.db"), QuietReporter()) as found:
        assert found.path.read_bytes() == b"data"
    with pytest.raises(RefusedError, match="does not match its checksum file"):
        async with located(parse_location(f"{site.address}/bad.db"), QuietReporter()):
            pass


async def test_sftp_upload_stays_if_it_cannot_be_read_back(
    home: Path, sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    def unreadable(*_: object) -> None:
        raise asyncssh.SFTPPermissionDenied("Permission denied")

    monkeypatch.setattr(SftpFiles, "_pieces", unreadable)
    async with open_store(parse_destination(sftp(sshd, tmp_path / "kept"))) as (store, spool):
        with pytest.raises(OrchestratorError, match="cannot be read back: Permission denied"):
            await keep(store, spool, FIRST, b"data", told=b"data")
    assert (tmp_path / "kept" / f"{FIRST}.part").read_bytes() == b"data"
