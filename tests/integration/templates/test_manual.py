"""The manual strategy's scripts with etcd's real tools: staging, placing and undoing."""

import fcntl
import os
import shutil
import threading
import time
from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.core.hosts.etcd_tools import ToolLocation, parse_tools
from orchestrator.etcd.details import predict_bump
from orchestrator.etcd.ids import predict_ids
from orchestrator.etcd.members import parse_hash_kv
from orchestrator.etcd.snapshot import SnapshotFacts
from tests.integration.templates.host import RUN, WITHOUT_APPLETS, FakeHost, ScriptResult, tree, volume_values
from tests.integration.templates.manual_master import TOKEN, ManualMaster

ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)


@pytest.fixture(scope="module")
def facts(snapshot: Path) -> SnapshotFacts:
    return open_snapshot(snapshot).facts


@ONE_SHELL
@pytest.mark.parametrize("version", snapshots.EVERY_VERSION)
def test_placed_data_serves_snapshot_with_predicted_id(
    host: FakeHost, snapshot: Path, facts: SnapshotFacts, version: str
) -> None:
    master, tools = ManualMaster(host, snapshot), snapshots.tools_of(version)
    host.write_member()
    master.install_tool(tools)
    restored = master.restore()
    assert restored.returncode == 0, restored.stdout + restored.stderr
    assert master.is_staged()
    assert not master.is_placed()
    assert master.aside().returncode == 0
    assert master.place().returncode == 0
    assert master.is_placed()
    with snapshots.running(master.member, host.member.parent, tools=tools):
        response = snapshots.hash_kv(master.member, facts.revision)
    ids = predict_ids({"etcd0": (master.member.peer_url,), "etcd1": ("http://10.0.0.2:2380",)}, TOKEN)
    assert response.cluster_id == ids.cluster
    assert f'"hash":{facts.hash_kv}' in response.body


@ONE_SHELL
@pytest.mark.parametrize("server", snapshots.VERSIONS[1:])
def test_bumped_restores_have_predicted_hash(host: FakeHost, snapshot: Path, tmp_path: Path, server: str) -> None:
    """Two restores from one file, the second with a larger bump, and one from a snapshot of bumped data."""
    tool = snapshots.tools_of("3.5.16")
    again = tmp_path / "again.db"
    for path, amount in ((snapshot, 10**9), (snapshot, 2 * 10**9), (again, 10**9)):
        predicted = predict_bump(open_snapshot(path).keys, amount)
        for directory in (host.member, host.state / RUN / "staged"):
            remove(directory)
        master = ManualMaster(host, path)
        master.install_tool(tool)
        restored = master.restore(bump=amount)
        assert restored.returncode == 0, restored.stdout + restored.stderr
        assert master.is_staged()
        data = tmp_path / f"data-{predicted.revision}"
        master.staged.rename(data)
        with snapshots.running(master.member, data, "--force-new-cluster", tools=snapshots.tools_of(server)):
            actual = parse_hash_kv(snapshots.hash_kv(master.member, 0).body)
            snapshots.put(master.member, "/registry/pods/new", b"x")
            if path == snapshot and amount == 10**9:
                snapshots.save(master.member, again)
        assert (actual.revision, actual.compacted_revision) == (predicted.revision, predicted.revision)
        assert actual.hash_kv == predicted.hash_kv


def remove(path: Path) -> None:
    shutil.rmtree(path) if path.is_dir() else path.unlink(missing_ok=True)


def test_staging_is_atomic(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    master.install_tool()
    assert not master.is_staged()
    half = Path(f"{master.staged}.part/member/snap")  # left by an action that crashed
    half.mkdir(parents=True)
    (half / "db").write_bytes(b"half")
    assert master.restore().returncode == 0
    assert master.is_staged()
    assert not half.exists()
    before = tree(master.staged)
    assert master.restore().returncode == 0
    assert tree(master.staged) == before, "restored once"
    (master.staged / "member/snap/db").write_bytes(b"short")
    assert not master.is_staged()


def test_damaged_snapshot_stages_nothing(host: FakeHost, snapshot: Path, tmp_path: Path) -> None:
    damaged = tmp_path / "damaged.db"
    content = bytearray(snapshot.read_bytes())
    content[len(content) // 2] ^= 1
    damaged.write_bytes(content)
    master = ManualMaster(host, damaged)
    master.install_tool()
    result = master.restore()
    assert result.returncode == 1
    assert "could not restore" in result.stdout
    assert not list(host.member.parent.iterdir())


def test_old_data_is_renamed_not_copied(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    host.write_member()
    before = {path.relative_to(host.member): path.stat().st_ino for path in host.member.rglob("*")}
    assert master.aside().returncode == 0
    assert {path.relative_to(master.kept): path.stat().st_ino for path in master.kept.rglob("*")} == before
    assert not host.member.exists()
    assert master.is_intact()
    listing = (host.folder / "kept").read_text()
    assert all(f" {path.stat().st_ino} " in listing for path in master.kept.rglob("*") if path.is_file())
    assert master.aside().returncode == 0
    (master.kept / "snap/db").write_bytes(b"changed")
    assert not master.is_intact()


@WITHOUT_APPLETS
def test_nothing_is_moved_while_etcd_runs_or_without_hold(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    host.write_member()
    with (host.member / "snap/db").open("rb+") as database:
        fcntl.flock(database, fcntl.LOCK_EX)
        assert master.aside().returncode == 3
    (host.state / "hold").unlink()
    assert master.aside().returncode == 3
    assert master.place().returncode == 3
    assert host.member.exists()


def test_placing_over_existing_data_is_refused(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    master.install_tool()
    assert master.restore().returncode == 0
    assert master.aside().returncode == 0  # there was no old data
    assert (host.folder / "kept").read_text() == "none\n"
    host.write_member()
    assert master.place().returncode == 3
    assert not master.is_placed()


def test_undo_before_start_restores_original_files(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    host.write_member()
    before = {path: path.stat().st_ino for path in host.member.rglob("*")}
    assert master.is_unplaced()
    master.run_until_start()
    assert master.is_placed()
    assert not master.is_unplaced()
    assert master.is_intact()
    assert len(list((host.member / "wal").glob("*.wal"))) == 1
    for _ in range(2):
        result = master.unplace()
        assert result.returncode == 0, result.stdout
        assert master.is_unplaced()
        assert {path: path.stat().st_ino for path in host.member.rglob("*")} == before


def test_old_data_stays_inside_data_directory_that_is_mount_point(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    master.kept = host.member.parent / f".kr-{RUN}"
    host.write_member()
    (host.member.parent / "lost+found").mkdir()
    before, siblings = tree(host.member), sorted(path.name for path in host.root.iterdir())
    master.run_until_start()
    assert master.is_placed() and master.is_intact()
    assert sorted(path.name for path in host.root.iterdir()) == siblings, "nothing is created outside the mount"
    assert master.unplace().returncode == 0 and master.is_unplaced()
    assert tree(host.member) == before


@WITHOUT_APPLETS
def test_restored_data_inherits_owner_mode_and_label(host: FakeHost, snapshot: Path) -> None:
    host.program("chcon", "exit 0")
    master = ManualMaster(host, snapshot)
    master.install_tool()
    label = "system_u:object_r:container_file_t:s0:c1,c2"
    assert master.restore(owner=f"{os.getuid()}:{os.getgid()} 750 {label}").returncode == 0
    assert (master.staged / "member").stat().st_mode & 0o777 == 0o750
    assert host.calls == [f"chcon -R {label} {master.staged}.part/member"]


@WITHOUT_APPLETS
def test_files_are_recognized_with_busybox_find(host: FakeHost, snapshot: Path) -> None:
    """Busybox's find runs its own stat for -exec, which prints no birth time; unplace uses the host's stat."""
    host.program("find", 'exec busybox find "$@"')
    master = ManualMaster(host, snapshot)
    host.write_member()
    before = tree(host.member)
    master.run_until_start()
    assert " W " not in (host.folder / "staged").read_text() + (host.folder / "kept").read_text()
    assert master.unplace().returncode == 0 and master.is_unplaced()
    assert tree(host.member) == before


def test_undo_requires_mounted_data_disk(host: FakeHost, snapshot: Path) -> None:
    master, data = ManualMaster(host, snapshot), host.member.parent
    host.write_member()
    before = tree(host.member)
    master.run_until_start()
    moved = {directory: directory.rename(f"{directory}.unmounted") for directory in (data, master.kept)}
    assert "is its disk mounted?" in master.unplace().stdout
    assert not master.is_unplaced()
    for directory, unmounted in moved.items():
        unmounted.rename(directory)
    assert master.unplace().returncode == 0 and master.is_unplaced()
    assert tree(host.member) == before


def test_undo_without_old_data_leaves_empty_directory(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    host.member.mkdir()
    master.run_until_start()
    assert not master.is_unplaced()
    assert master.unplace().returncode == 0
    assert master.is_unplaced()
    assert host.member.is_dir()
    assert not list(host.member.iterdir())


def test_kept_data_is_removed_only_if_its_stats_match(host: FakeHost, snapshot: Path) -> None:
    master = ManualMaster(host, snapshot)
    host.write_member()
    master.run_until_start()
    database = master.kept / "snap/db"
    content, last_change_ns = database.read_bytes(), database.stat().st_mtime_ns
    database.write_bytes(b"changed")
    assert host.act("release/unkeep.sh", member=host.member, kept=master.kept, undone=RUN).returncode == 3
    assert master.kept.exists()
    database.write_bytes(content)
    os.utime(database, ns=(last_change_ns, last_change_ns))
    assert host.act("release/unkeep.sh", member=host.member, kept=master.kept, undone=RUN).returncode == 0
    assert not master.kept.exists()


@ONE_SHELL
def test_staging_stops_if_live_etcd_loses_its_leader(host: FakeHost, snapshot: Path, tmp_path: Path) -> None:
    master = ManualMaster(host, snapshot)
    master.tool.write_text("#!/bin/sh\nexec sleep 60\n")
    (live,) = snapshots.members("live")
    started_at = time.monotonic()
    with snapshots.running(live, tmp_path / "live"):
        snapshots.call(live, "maintenance/status", {})
        results: list[ScriptResult] = []
        restoring = threading.Thread(target=lambda: results.append(master.restore(live)))
        restoring.start()
        time.sleep(2)
        assert restoring.is_alive()
    restoring.join()
    assert results[0].returncode == 1
    assert "lost its leader" in results[0].stdout
    assert time.monotonic() - started_at < 45
    assert not list(host.member.parent.iterdir())


@ONE_SHELL
def test_tool_next_to_running_etcd_is_found_and_copied(host: FakeHost, snapshot: Path, tmp_path: Path) -> None:
    master = ManualMaster(host, snapshot)
    with snapshots.running(master.member, host.member.parent):
        url = master.member.peer_url
        values = volume_values(host.member.parent, host.member, url, master.member.client_url)
        facts = host.facts("observe/volume.sh", **values)
    # The database of an etcd that has just started may still grow.
    assert 0 < int(facts["database_bytes"]) <= (host.member / "snap/db").stat().st_size
    tools = parse_tools(facts["tools"])
    assert [(tool.place, tool.version) for tool in tools] == [(ToolLocation.HOST, snapshots.INSTALLED_VERSION)] * 2
    assert [Path(tool.path).name for tool in tools] == ["etcdutl", "etcdctl"]
    assert facts["owner"].split()[:2] == [f"{os.getuid()}:{os.getgid()}", "700"]
    path = tools[0].path
    assert (
        host.act(
            "stage/tool.sh", place="host", path=path, version="3.5.0", member=host.member, copy=master.tool
        ).returncode
        == 1
    ), "another version"
    assert not master.tool.exists()
    assert (
        host.act(
            "stage/tool.sh", place="host", path=path, version=tools[0].version, member=host.member, copy=master.tool
        ).returncode
        == 0
    )
    assert master.tool.read_bytes() == Path(path).read_bytes()


@ONE_SHELL
def test_staged_data_is_flushed_with_gnu_sync_beside_uutils(host: FakeHost, snapshot: Path) -> None:
    host.program("gnusync", "")
    host.program("sync", "")
    master = ManualMaster(host, snapshot)
    master.install_tool()
    assert master.restore().returncode == 0
    assert {call.split()[0] for call in host.calls} == {"gnusync"}
    assert any("/snap/db" in call for call in host.calls)
