"""Salvaging a snapshot from the data of a stopped member, with real etcd."""

from pathlib import Path

import pytest

from harness import snapshots
from harness.snapshots import Tools
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.stores.verification import verify_snapshot
from orchestrator.etcd.wal import WalError, read_wal_end
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost
from tests.integration.templates.salvage import MEMBER, salvage

ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)
KEYS = 40


def write_survivor_data(host: FakeHost, tools: Tools, *flags: str, flush: bool = False) -> int:
    """Write the data of the only survivor of three members, and return its last revision."""
    cluster = snapshots.members(MEMBER, "b", "c")
    survivor = cluster[0]
    with (
        snapshots.running(survivor, host.root / "data", *flags, cluster=cluster, tools=tools),
        snapshots.running(cluster[1], host.root / "b", cluster=cluster, tools=tools),
    ):
        for number in range(KEYS):
            snapshots.put(survivor, f"/registry/pods/{number}", b"x" * 100)
        if flush:
            snapshots.commit(survivor)
        return int(snapshots.call(survivor, "maintenance/status", {})["header"]["revision"])


def fingerprints(directory: Path) -> dict[str, tuple[int, int, int, bytes]]:
    """Return inode, size, time of the last change and content of every file."""
    files = sorted(path for path in directory.rglob("*") if path.is_file())
    return {
        str(path): (*((stat := path.stat()).st_ino, stat.st_size, stat.st_mtime_ns), path.read_bytes())
        for path in files
    }


@pytest.mark.parametrize("version", snapshots.EVERY_VERSION)
@ONE_SHELL
def test_salvage_has_every_acknowledged_write(host: FakeHost, version: str) -> None:
    tools = snapshots.tools_of(version)
    revision = write_survivor_data(host, tools)
    before = fingerprints(host.member)
    result = salvage(host, tools)
    assert result.returncode == 0, result.stdout + result.stderr
    assert fingerprints(host.member) == before
    assert verify_snapshot(host.folder / "safety.db", lambda _: None).damages == ()
    facts = open_snapshot(host.folder / "safety.db").facts
    assert (facts.revision, facts.live_keys, facts.hashed) == (revision, KEYS, True)
    assert [member.name for member in facts.members] == [MEMBER]  # a restore compares them with the masters
    assert {path.name for path in host.folder.iterdir()} <= {"run", "safety.db"}


@WITHOUT_APPLETS
@pytest.mark.full
def test_separate_wal_directory_wins_over_a_stale_one(host: FakeHost) -> None:
    wal = host.root / "wal"
    revision = write_survivor_data(host, Tools(), f"--wal-dir={wal}")
    (host.member / "wal").mkdir()
    (host.member / "wal/0000000000000007-0000000000000009.wal").write_bytes(b"stale")
    result = salvage(host, Tools(), wal)
    assert result.returncode == 0, result.stdout + result.stderr
    assert open_snapshot(host.folder / "safety.db").facts.revision == revision


@ONE_SHELL
@pytest.mark.full
def test_symlinked_wal_is_copied(host: FakeHost) -> None:
    """Otherwise the temporary etcd would write to the original."""
    revision = write_survivor_data(host, Tools())
    (host.member / "wal").rename(host.root / "faster disk")
    (host.member / "wal").symlink_to(host.root / "faster disk")
    before = fingerprints(host.root / "faster disk")
    result = salvage(host, Tools())
    assert fingerprints(host.root / "faster disk") == before
    assert result.returncode == 0, result.stdout + result.stderr
    assert open_snapshot(host.folder / "safety.db").facts.revision == revision


@ONE_SHELL
def test_data_that_etcd_cannot_open_leaves_nothing(host: FakeHost) -> None:
    write_survivor_data(host, Tools(), flush=True)
    with (host.member / "snap/db").open("r+b") as database:
        database.write(bytes(8192))
    result = salvage(host, Tools())
    assert result.returncode == 1
    assert result.stdout.splitlines()[-1].startswith(f"etcd cannot open a copy of {host.member}: ")
    assert "invalid database" in result.stdout.splitlines()[-1]
    assert {path.name for path in host.folder.iterdir()} == {"run"}


@ONE_SHELL
def test_binary_writable_by_others_does_not_run(host: FakeHost) -> None:
    write_survivor_data(host, Tools())
    copy = host.root / "etcd"
    copy.write_bytes(Tools().etcd.read_bytes())
    copy.chmod(0o777)
    result = salvage(host, Tools(copy))
    assert (result.returncode, result.stdout) == (1, f"others than root can change {copy}: it does not run as root\n")


def last_wal(host):
    path = max((host.member / "wal").glob("*.wal"))
    return path, read_wal_end(path.name, [path.read_bytes()]).offset


@ONE_SHELL
@pytest.mark.full
def test_torn_last_record_is_dropped_as_etcd_does(host):
    revision = write_survivor_data(host, Tools())
    path, end = last_wal(host)
    with path.open("r+b") as file:
        file.seek(end)
        file.write((4000).to_bytes(8, "little") + b"half a record")
    result = salvage(host, Tools())
    assert result.returncode == 0, result.stdout + result.stderr
    assert open_snapshot(host.folder / "safety.db").facts.revision == revision


def test_database_without_a_header_is_not_sent_to_a_reader_that_needs_one(host):
    database = host.root / "db"
    database.write_bytes(b"damage" * 20_000)
    assert host.look_bytes("observe/database.sh", database=database)
    refused = host.look("observe/database.sh", database=database, needs_header="yes")
    assert refused.returncode == 1
    assert not refused.stdout
    database.write_bytes(bytes(4112) + bytes.fromhex("edda0ced"))  # the second meta page is enough
    assert host.look_bytes("observe/database.sh", database=database, needs_header="yes")


@ONE_SHELL
def test_damaged_wal_is_reported_and_database_alone_gives_snapshot(host):
    revision = write_survivor_data(host, Tools(), flush=True)
    path, end = last_wal(host)
    with path.open("r+b") as file:
        file.seek(end // 4)
        file.write(b"damage" * 4)
    with pytest.raises(WalError, match="is damaged at byte"):
        salvage(host, Tools())
    assert host.act("backup/database.sh", database=host.member / "snap/db").returncode == 0
    facts = open_snapshot(host.folder / "safety.db").facts
    assert (facts.hashed, revision // 2 < facts.revision <= revision) == (True, True)
