"""A rehearsal on a host with real etcd: which binaries it uses and when it refuses to run."""

import shutil
from pathlib import Path

import pytest

from harness import snapshots
from harness.snapshots import Tools
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.rehearsal.result import read_rehearsal
from tests.integration.templates.host import FakeHost, ScriptResult

ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)


def prepare(
    host: FakeHost, *brought: str, disk_kb: int = 1, memory_kb: int = 1, member: Path | str = ""
) -> ScriptResult:
    return host.act("rehearse/prepare.sh", disk_kb=disk_kb, memory_kb=memory_kb, member=member, brought=brought)


def upload_binaries(host: FakeHost) -> tuple[str, ...]:
    """Copy etcd's binaries to where the laptop uploads them."""
    for program in (snapshots.ETCD, snapshots.ETCDUTL):
        shutil.copy(program, host.folder)
        (host.folder / program.name).chmod(0o600)
    return snapshots.ETCD.name, snapshots.ETCDUTL.name


@pytest.mark.parametrize("version", snapshots.EVERY_VERSION)
@ONE_SHELL
def test_master_uses_binaries_of_its_own_etcd(host: FakeHost, version: str, tmp_path: Path) -> None:
    tools, directory = snapshots.tools_of(version), tmp_path / "bin"
    directory.mkdir()
    for program in (tools.etcd, tools.status):  # in one directory, as in etcd's image
        shutil.copy(program, directory)
    snapshot = snapshots.make_snapshot(tmp_path, keys=300, value_bytes=2000)
    (member,) = snapshots.members("a")
    with snapshots.running(member, host.root / "data", tools=Tools(directory / "etcd")):
        ready = prepare(host, member=host.member)
        assert ready.returncode == 0, ready.stdout + ready.stderr
        shutil.copy(snapshot, host.folder / "snapshot.db")
        result = host.act("rehearse/serve.sh", member=host.member, unhashed="false", seconds=60)
    assert result.returncode == 0, result.stdout + result.stderr
    rehearsal = read_rehearsal(open_snapshot(snapshot).facts, "master-1", f"a warning\n{result.stdout}")
    assert rehearsal.is_good
    assert rehearsal.etcd_version == version
    assert {path.name for path in host.folder.iterdir()} == {"run"}


def test_uploaded_binaries_take_precedence(host: FakeHost) -> None:
    ready = prepare(host, *upload_binaries(host))
    assert (ready.returncode, ready.stdout) == (0, ""), ready.stderr


@ONE_SHELL
def test_binaries_for_another_platform_are_refused(host: FakeHost) -> None:
    names = upload_binaries(host)
    (host.folder / "etcd").write_bytes(b"\xcf\xfa\xed\xfe a program for a Mac")
    ready = prepare(host, *names)
    assert ready.returncode == 1
    assert ready.stdout.startswith("the binaries in --etcd do not run here: use binaries built for Linux ")


@ONE_SHELL
def test_binaries_of_earlier_rehearsal_are_not_used(host: FakeHost) -> None:
    upload_binaries(host)
    ready = prepare(host)
    assert (ready.returncode, ready.stdout.partition(":")[0]) == (
        1,
        "cannot find etcd and its restore tool on this host",
    )
    assert {path.name for path in host.folder.iterdir()} == {"run"}


@ONE_SHELL
def test_host_without_disk_space_or_memory_is_refused(host: FakeHost) -> None:
    names = upload_binaries(host)
    assert f"not enough free space in {host.state}: " in prepare(host, *names, disk_kb=1 << 40).stdout
    assert "not enough free memory: " in prepare(host, *names, memory_kb=1 << 40).stdout


@ONE_SHELL
def test_claimed_host_is_refused(host: FakeHost) -> None:
    (host.state / "claim").write_text('{"format":1,"run":"r1","attempt":"1-a","laptop":"ops@laptop"}\n')
    ready = prepare(host, *upload_binaries(host))
    assert (ready.returncode, ready.stdout) == (1, "this host is held by: run r1 of ops@laptop\n")


@ONE_SHELL
@pytest.mark.full
def test_file_that_etcd_refuses_leaves_nothing(host: FakeHost) -> None:
    upload_binaries(host)
    assert prepare(host, "etcd", "etcdutl").returncode == 0
    (host.folder / "snapshot.db").write_bytes(bytes(8192 + 32))
    result = host.act("rehearse/serve.sh", unhashed="false", seconds=60)
    assert result.returncode == 1
    assert "rror: " in result.stdout
    assert {path.name for path in host.folder.iterdir()} == {"run"}


@pytest.mark.full
def test_etcd_ignores_environment_settings(host: FakeHost, tmp_path: Path) -> None:
    assert prepare(host, *upload_binaries(host)).returncode == 0
    shutil.copy(snapshots.make_snapshot(tmp_path, keys=3, value_bytes=20), host.folder / "snapshot.db")
    host.environment["ETCD_CONFIG_FILE"] = str(tmp_path / "real.yml")
    result = host.act("rehearse/serve.sh", unhashed="false", seconds=60)
    assert result.returncode == 0, result.stdout + result.stderr
