"""A WAL in a separate directory, which may be a mount point.

Only the WAL files move; the directory and its other files stay. The tests interrupt the scripts at every rename to
show that etcd never starts with a mixture of old and restored files.
"""

import os
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.adapters.stores.snapshot_file import open_snapshot
from orchestrator.adapters.templates import read_templates
from tests.integration.templates.host import RUN, WITHOUT_APPLETS, FakeHost, ScriptResult, tree, volume_values
from tests.integration.templates.manual_master import UNDO, ManualMaster

WAL_FILES = ("0.tmp", "0000000000000000-0000000000000000.wal", "0000000000000001-0000000000000007.wal")
ONE_SHELL = pytest.mark.parametrize("host", ["dash"], indirect=True)


@pytest.fixture
def master(host: FakeHost, snapshot: Path) -> ManualMaster:
    """A member with its WAL in the root of a new filesystem, and the restore tool installed."""
    master = ManualMaster(host, snapshot, wal=host.root / "log")
    assert master.wal
    host.write_member()
    (host.member / "wal/0.wal").unlink()
    (host.member / "wal").rmdir()
    (master.wal / "lost+found").mkdir(parents=True)
    (master.wal / "lost+found/#12").write_text("a file that fsck has found")
    (master.wal / "README").write_text("an operator's")
    for name in WAL_FILES:
        (master.wal / name).write_bytes(name.encode())
    master.install_tool()
    return master


def inodes(master: ManualMaster) -> dict[str, int]:
    """Return the inode of every member and WAL file, by path."""
    assert master.wal
    paths = [
        *master.host.member.rglob("*"),
        *(path for path in master.wal.iterdir() if not path.name.startswith(".kr-")),
    ]
    return {str(path.relative_to(master.host.root)): path.stat().st_ino for path in paths}


def wal_inodes(directory: Path) -> dict[str, int]:
    return {path.name: path.stat().st_ino for path in directory.iterdir() if path.suffix in (".wal", ".tmp")}


def interrupt(master: ManualMaster, action: Callable[[], ScriptResult], rename: int) -> bool:
    """Run the action with an `mv` that kills its caller at the given rename. Return whether that was reached."""
    count = master.host.root / "renames"
    count.write_text("")
    text = f'echo >>{count}; [ "$(wc -l <{count})" != {rename} ] || {{ kill -9 $PPID; exit 1; }}; exec /bin/mv "$@"'
    master.host.program("mv", text)
    action()
    (master.host.programs / "mv").unlink()
    return len(count.read_text()) >= rename


class WalFiles:
    """The old and the restored WAL files, recorded before either moves."""

    def __init__(self, master: ManualMaster) -> None:
        assert master.wal
        self.master, self.directory = master, master.wal
        self.database = (master.host.member / "snap/db").stat().st_ino
        self.old, self.restored = wal_inodes(master.wal), wal_inodes(master.wals[2])

    def assert_not_mixed(self) -> None:
        """Assert that the installed member, if any, has all of its own WAL files and no others."""
        database = self.master.host.member / "snap/db"
        if database.exists():
            assert wal_inodes(self.directory) == (
                self.old if database.stat().st_ino == self.database else self.restored
            )


def test_wal_is_placed_and_undone_within_its_directory(master: ManualMaster) -> None:
    assert master.wal
    before, inode = inodes(master), master.wal.stat().st_ino
    master.run_until_start()
    assert master.is_placed() and master.is_intact() and not master.is_unplaced()
    assert [path.suffix for path in master.wal.iterdir() if path.name[0] == "0"] == [".wal"]
    assert sorted(wal_inodes(master.wals[1])) == list(WAL_FILES)
    assert master.wal.stat().st_ino == inode
    for _ in range(2):
        result = master.unplace()
        assert result.returncode == 0, result.stdout + result.stderr
        assert master.is_unplaced()
        assert inodes(master) == before
    assert [path.name for path in master.wal.glob(".kr-*")] == [f".kr-{RUN}.staged"]
    undo = FakeHost(master.host.root, master.host.shell, UNDO).prepare()
    assert (
        undo.act(
            "release/remove.sh",
            undone=RUN,
            paths=(
                master.wals[2],
                f"{master.wals[2]}.part.tmp",
            ),
        ).returncode
        == 0
    )
    assert sorted(path.name for path in master.wal.iterdir()) == sorted(("README", "lost+found", *WAL_FILES))


@WITHOUT_APPLETS
@pytest.mark.parametrize("undo", [False, True])
@pytest.mark.parametrize(("action", "rename"), [*(("aside", n) for n in range(1, 6)), ("place", 1), ("place", 2)])
def test_interrupted_action_resumes_or_undoes(master: ManualMaster, action: str, rename: int, undo: bool) -> None:
    """The undo is interrupted at every rename as well."""
    before = inodes(master)
    assert master.restore().returncode == 0
    wals = WalFiles(master)
    if action == "place":
        assert master.aside().returncode == 0
    assert interrupt(master, getattr(master, action), rename)
    wals.assert_not_mixed()
    if undo:
        while interrupt(master, master.unplace, 2):  # each time one rename further
            wals.assert_not_mixed()
        assert master.is_unplaced() and inodes(master) == before
    else:
        for remaining in (master.aside, master.place, master.place):
            result = remaining()
            assert result.returncode == 0, result.stdout + result.stderr
        assert master.is_placed() and master.is_intact()
        assert wal_inodes(master.wals[1]) == wals.old


@WITHOUT_APPLETS
def test_interrupted_swap_never_mixes_wals_and_resumes(master: ManualMaster) -> None:
    assert master.wal
    before = inodes(master)
    assert master.restore().returncode == 0
    wals = WalFiles(master)
    master.run_until_start()
    (master.wal / "0000000000000001-0000000000000004.wal").write_text("written since the start")
    (master.wal / "1.tmp").write_text("too")
    wals.restored = wal_inodes(master.wal)
    while interrupt(master, master.swap, 2):  # each time one rename further
        wals.assert_not_mixed()
    assert inodes(master) == before
    assert wal_inodes(master.wal / f".kr-{UNDO}") == wals.restored
    assert master.swap().returncode == 0
    assert inodes(master) == before


@ONE_SHELL
@pytest.mark.parametrize("version", ["3.4.23", snapshots.INSTALLED_VERSION])
def test_etcd_serves_with_foreign_files_in_wal_directory(master: ManualMaster, version: str) -> None:
    """etcd logs and ignores foreign files: the kept WAL, files that a rollback set aside, and lost+found."""
    assert master.wal
    tools = snapshots.tools_of(version)
    facts = open_snapshot(master.snapshot).facts
    before = inodes(master)
    master.install_tool(tools)
    for action in (master.restore, master.aside, master.place):
        result = action()
        assert result.returncode == 0, result.stdout + result.stderr
    data = master.host.member.parent
    for _ in range(2):
        with snapshots.running(master.member, data, f"--wal-dir={master.wal}", tools=tools):
            assert f'"hash":{facts.hash_kv}' in snapshots.hash_kv(master.member, facts.revision).body
    assert f".kr-{RUN}" in data.with_name("data.log").read_text(), "etcd logs the entry that it ignores"
    assert master.is_intact()
    result = master.swap()
    assert result.returncode == 0, result.stdout + result.stderr
    assert inodes(master) == before


def test_missing_wal_directory_is_created(master: ManualMaster) -> None:
    assert master.wal
    for path in master.wal.iterdir():
        path.rename(master.host.root / path.name)
    master.wal.rmdir()
    before = tree(master.host.member)
    master.run_until_start()
    assert master.is_placed() and master.is_intact()
    assert master.wal.stat().st_mode & 0o777 == 0o700
    assert not master.wals[1].exists()
    assert master.unplace().returncode == 0
    assert tree(master.host.member) == before
    assert wal_inodes(master.wal) == {}


def test_unmounted_wal_disk_is_detected(master: ManualMaster) -> None:
    """After a reboot the path may be an empty mount point, so the old data must not count as complete."""
    assert master.wal
    disk = master.host.root / "disk"

    def assert_refused_while_unmounted(action: Callable[[], ScriptResult]) -> None:
        assert master.wal
        master.wal.rename(disk)
        master.wal.mkdir()
        assert action().returncode == 3
        master.wal.rmdir()
        disk.rename(master.wal)

    before = inodes(master)
    assert master.restore().returncode == 0
    assert_refused_while_unmounted(master.aside)
    assert inodes(master) == before, "nothing was set aside"
    assert master.aside().returncode == 0
    assert_refused_while_unmounted(master.place)
    assert not master.host.member.exists()
    assert master.place().returncode == 0
    assert_refused_while_unmounted(master.unplace)
    assert_refused_while_unmounted(master.swap)
    assert not master.host.member.exists()
    master.host.hold()
    assert master.unplace().returncode == 0
    assert inodes(master) == before


def test_placing_next_to_foreign_wal_is_refused(master: ManualMaster) -> None:
    assert master.wal
    assert master.restore().returncode == 0
    assert master.aside().returncode == 0
    (master.wal / "0000000000000000-0000000000000000.wal").write_text("whose?")
    assert master.place().returncode == 3
    assert not master.is_placed()
    assert not master.host.member.exists()


def test_undo_does_not_overwrite_foreign_wal(master: ManualMaster) -> None:
    assert master.wal
    assert master.restore().returncode == 0
    assert master.aside().returncode == 0
    foreign = master.wal / WAL_FILES[1]
    foreign.write_text("whose?")
    result = master.unplace()
    assert (result.returncode, result.stdout) == (3, f"refused: {foreign} already exists\n")
    assert foreign.read_text() == "whose?"
    assert not master.host.member.exists()


def test_wal_without_data_is_refused(master: ManualMaster) -> None:
    assert master.restore().returncode == 0
    master.host.member.rename(master.host.root / "elsewhere")
    result = master.aside()
    assert result.returncode == 3
    assert "but no data" in result.stdout


def test_kept_wal_is_removed_with_old_data(master: ManualMaster) -> None:
    assert master.wal
    master.run_until_start()
    changed = master.wals[1] / WAL_FILES[1]
    content, stat = changed.read_bytes(), changed.stat()
    changed.write_bytes(b"changed")
    unkeep = {"member": master.host.member, "kept": master.kept, "undone": RUN, "kept_wal": master.wals[1]}
    assert master.host.act("release/unkeep.sh", **unkeep).returncode == 3
    changed.write_bytes(content)
    os.utime(changed, ns=(stat.st_atime_ns, stat.st_mtime_ns))
    assert master.host.act("release/unkeep.sh", **unkeep).returncode == 0
    assert not master.wals[1].exists() and not master.kept.exists()
    assert master.is_placed() and (master.wal / "README").exists()


@ONE_SHELL
def test_wal_disk_is_reported_even_if_directory_is_missing(master: ManualMaster) -> None:
    assert master.wal
    host, nowhere = master.host, "http://127.0.0.1:1"
    values = volume_values(host.member.parent, host.member, nowhere, nowhere)
    for wal in (master.wal, master.wal / "gone"):
        facts = host.facts("observe/volume.sh", wal=wal, **values)
        assert facts["wal_disk"].split()[-1] == facts["data_disk"].split()[-1]
    assert facts["wal_disk"]
    assert "wal_disk" not in {name for name, text in host.facts("observe/volume.sh", **values).items() if text.strip()}


def test_new_parents_of_wal_directory_are_traversable(host: FakeHost) -> None:
    wal = host.root / "disk/etcd/wal"
    text = f'{read_templates()["host/lib/data/wal.sh"]}\numask 077; prepare_directory "$1" "$(id -u):$(id -g) 700 ?"'
    subprocess.run((*host.shell, "-c", text, "sh", str(wal)), check=True)
    assert [path.stat().st_mode & 0o777 for path in (wal.parent, wal)] == [0o755, 0o700]
