"""A rehearsal on a host, with real etcd: whose programs it takes, and when it refuses."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.rehearsal.result import read_rehearsal
from tests.integration.templates.host import Ended, FakeHost
from tests.support import snapshots
from tests.support.snapshots import Tools

ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)


def prepare(host: FakeHost, *brought: str, disk_kb: int = 1, memory_kb: int = 1, member: Path | str = "") -> Ended:
    return host.act("rehearse/prepare.sh", disk_kb=disk_kb, memory_kb=memory_kb, member=member, brought=brought)


def bring(host: FakeHost) -> tuple[str, ...]:
    """Put etcd's programs where the laptop puts them."""
    for program in (snapshots.ETCD, snapshots.ETCDUTL):
        shutil.copy(program, host.folder)
        (host.folder / program.name).chmod(0o600)
    return snapshots.ETCD.name, snapshots.ETCDUTL.name


@pytest.mark.parametrize("version", [snapshots.INSTALLED_VERSION, *snapshots.VERSIONS])
@ONE_SHELL
def test_master_takes_the_programs_of_its_own_etcd(host: FakeHost, version: str, tmp_path: Path) -> None:
    tools, folder = snapshots.tools_of(version), tmp_path / "bin"
    folder.mkdir()
    for program in (tools.etcd, tools.status):  # in one folder, as in etcd's image
        shutil.copy(program, folder)
    snapshot = snapshots.make_snapshot(tmp_path, keys=300, value_bytes=2000)
    (member,) = snapshots.members("a")
    with snapshots.running(member, host.root / "data", tools=Tools(folder / "etcd")):
        ready = prepare(host, member=host.member)
        assert ready.returncode == 0, ready.stdout + ready.stderr
        shutil.copy(snapshot, host.folder / "snapshot.db")
        ended = host.act("rehearse/serve.sh", member=host.member, unhashed="false", seconds=60)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    found = read_rehearsal(open_snapshot(snapshot).facts, "master-1", f"a warning\n{ended.stdout}")
    assert found.is_good
    assert found.etcd_version == version
    assert {path.name for path in host.folder.iterdir()} == {"run"}


def test_programs_from_the_laptop_come_first(host: FakeHost) -> None:
    ready = prepare(host, *bring(host))
    assert (ready.returncode, ready.stdout) == (0, ""), ready.stderr


@ONE_SHELL
def test_programs_for_another_machine_are_refused(host: FakeHost) -> None:
    names = bring(host)
    (host.folder / "etcd").write_bytes(b"\xcf\xfa\xed\xfe a program for a Mac")
    ready = prepare(host, *names)
    assert ready.returncode == 1
    assert ready.stdout.startswith("the programs in --etcd do not run here: take those for Linux ")


@ONE_SHELL
def test_programs_of_an_earlier_rehearsal_are_not_used(host: FakeHost) -> None:
    bring(host)
    ready = prepare(host)
    assert (ready.returncode, ready.stdout.partition(":")[0]) == (1, "there is no etcd with its restore tool here")
    assert {path.name for path in host.folder.iterdir()} == {"run"}


@ONE_SHELL
def test_host_without_room_is_refused(host: FakeHost) -> None:
    names = bring(host)
    assert f"not enough free space in {host.state}: " in prepare(host, *names, disk_kb=1 << 40).stdout
    assert "not enough free memory: " in prepare(host, *names, memory_kb=1 << 40).stdout


@ONE_SHELL
def test_host_of_a_restore_is_refused(host: FakeHost) -> None:
    (host.state / "claim").write_text('{"format":1,"run":"r1","attempt":"1-a","laptop":"ops@laptop"}\n')
    ready = prepare(host, *bring(host))
    assert (ready.returncode, ready.stdout) == (1, "this host is held by: run r1 of ops@laptop\n")


@ONE_SHELL
def test_file_that_etcd_refuses_leaves_nothing(host: FakeHost) -> None:
    bring(host)
    assert prepare(host, "etcd", "etcdutl").returncode == 0
    (host.folder / "snapshot.db").write_bytes(bytes(8192 + 32))
    ended = host.act("rehearse/serve.sh", unhashed="false", seconds=60)
    assert ended.returncode == 1
    assert "rror: " in ended.stdout
    assert {path.name for path in host.folder.iterdir()} == {"run"}


def test_etcd_takes_no_settings_from_the_environment(host: FakeHost, tmp_path: Path) -> None:
    assert prepare(host, *bring(host)).returncode == 0
    shutil.copy(snapshots.make_snapshot(tmp_path, keys=3, value_bytes=20), host.folder / "snapshot.db")
    host.environment["ETCD_CONFIG_FILE"] = str(tmp_path / "real.yml")
    ended = host.act("rehearse/serve.sh", unhashed="false", seconds=60)
    assert ended.returncode == 0, ended.stdout + ended.stderr
