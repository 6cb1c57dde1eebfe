"""A snapshot from the data of a member that does not serve, with real etcd."""

from __future__ import annotations

from pathlib import Path

import pytest

from orchestrator.adapters.stores.snapshot_file import open_snapshot, verify_snapshot
from orchestrator.etcd.wal import WalError, read_wal_end
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost
from tests.integration.templates.salvage import MEMBER, salvage
from tests.support import snapshots
from tests.support.snapshots import Tools

ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)
KEYS = 40


def left_of(host: FakeHost, tools: Tools, *flags: str) -> int:
    """Leave what one member of three holds after the others are gone for good. Return its last revision."""
    cluster = snapshots.members(MEMBER, "b", "c")
    survivor = cluster[0]
    with (
        snapshots.running(survivor, host.root / "data", *flags, cluster=cluster, tools=tools),
        snapshots.running(cluster[1], host.root / "b", cluster=cluster, tools=tools),
    ):
        for number in range(KEYS):
            snapshots.put(survivor, f"/registry/pods/{number}", b"x" * 100)
        return int(snapshots.call(survivor, "maintenance/status", {})["header"]["revision"])


def marks(folder: Path) -> dict[str, tuple[int, int, int, bytes]]:
    """Return inode, size, time of the last change and content of every file."""
    files = sorted(path for path in folder.rglob("*") if path.is_file())
    return {
        str(path): (*((found := path.stat()).st_ino, found.st_size, found.st_mtime_ns), path.read_bytes())
        for path in files
    }


@pytest.mark.parametrize("version", [snapshots.INSTALLED_VERSION, *snapshots.VERSIONS])
@ONE_SHELL
def test_survivor_gives_every_acknowledged_write(host: FakeHost, version: str) -> None:
    tools = snapshots.tools_of(version)
    revision = left_of(host, tools)
    before = marks(host.member)
    ended = salvage(host, tools)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert marks(host.member) == before
    assert verify_snapshot(host.folder / "safety.db", lambda _: None).damages == ()
    facts = open_snapshot(host.folder / "safety.db").facts
    assert (facts.revision, facts.live_keys, facts.hashed) == (revision, KEYS, True)
    assert [member.name for member in facts.members] == [MEMBER]  # a restore compares them with the masters
    assert {path.name for path in host.folder.iterdir()} <= {"run", "safety.db"}


@WITHOUT_APPLETS
def test_log_in_a_folder_of_its_own(host: FakeHost) -> None:
    wal = host.root / "wal"
    revision = left_of(host, Tools(), f"--wal-dir={wal}")
    ended = salvage(host, Tools(), wal)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert open_snapshot(host.folder / "safety.db").facts.revision == revision


@ONE_SHELL
def test_log_behind_a_link_is_copied_too(host: FakeHost) -> None:
    """Otherwise the throw-away etcd writes to the original."""
    revision = left_of(host, Tools())
    (host.member / "wal").rename(host.root / "faster disk")
    (host.member / "wal").symlink_to(host.root / "faster disk")
    before = marks(host.root / "faster disk")
    ended = salvage(host, Tools())
    assert marks(host.root / "faster disk") == before
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert open_snapshot(host.folder / "safety.db").facts.revision == revision


@ONE_SHELL
def test_data_that_etcd_cannot_open_leaves_nothing(host: FakeHost) -> None:
    left_of(host, Tools())
    (host.member / "snap/db").write_bytes(bytes(8192))
    ended = salvage(host, Tools())
    assert ended.returncode == 1
    assert ended.stdout.splitlines()[-1].startswith(f"etcd cannot open a copy of {host.member}: ")
    assert "invalid database" in ended.stdout.splitlines()[-1]
    assert {path.name for path in host.folder.iterdir()} == {"run"}


@ONE_SHELL
def test_program_that_others_can_change_does_not_run(host: FakeHost) -> None:
    left_of(host, Tools())
    copy = host.root / "etcd"
    copy.write_bytes(Tools().etcd.read_bytes())
    copy.chmod(0o777)
    ended = salvage(host, Tools(copy))
    assert (ended.returncode, ended.stdout) == (1, f"others than root can change {copy}: it does not run as root\n")


def last_log(host):
    path = max((host.member / "wal").glob("*.wal"))
    return path, read_wal_end(path.name, [path.read_bytes()]).offset


@ONE_SHELL
def test_torn_last_record_is_dropped_as_etcd_does(host):
    revision = left_of(host, Tools())
    path, end = last_log(host)
    with path.open("r+b") as file:
        file.seek(end)
        file.write((4000).to_bytes(8, "little") + b"half a record")
    ended = salvage(host, Tools())
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert open_snapshot(host.folder / "safety.db").facts.revision == revision


@ONE_SHELL
def test_damaged_log_is_named_and_the_database_alone_gives_a_snapshot(host):
    revision = left_of(host, Tools())
    path, end = last_log(host)
    with path.open("r+b") as file:
        file.seek(end // 4)
        file.write(b"damage" * 4)
    with pytest.raises(WalError, match="is damaged at byte"):
        salvage(host, Tools())
    assert host.act("backup/database.sh", member=host.member).returncode == 0
    facts = open_snapshot(host.folder / "safety.db").facts
    assert (facts.hashed, revision // 2 < facts.revision <= revision) == (True, True)
