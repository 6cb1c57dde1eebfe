"""Data behind a symbolic link to another disk: it is renamed there, and never copied."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost, tree, volume_values
from tests.integration.templates.manifests import FILES, folders, move, names


@pytest.fixture
def disk(host: FakeHost) -> Iterator[Path]:
    """Another filesystem than the one with the host's folders."""
    with TemporaryDirectory(dir="/dev/shm") as folder:
        assert Path(folder).stat().st_dev != host.root.stat().st_dev
        yield Path(folder)


def test_a_look_tells_the_paths_behind_links(host: FakeHost, disk: Path) -> None:
    host.write_member()
    shutil.move(host.member.parent, disk / "etcd")
    host.member.parent.symlink_to(disk / "etcd")
    urls = ("http://127.0.0.1:1", "http://127.0.0.1:1")
    facts = host.facts("observe/volume.sh", **volume_values(host.member.parent, host.member, *urls))
    assert facts["real_paths"].splitlines() == [f"data {disk}/etcd", f"member {disk}/etcd/member", "wal "]
    assert facts["data_stat"].split()[0] == str(disk.stat().st_dev)
    assert facts["parent_device"].strip() == str(disk.stat().st_dev)


@pytest.mark.parametrize("script", ["keep/aside.sh", "keep/copy.sh"])
def test_old_data_is_never_moved_to_another_disk(host: FakeHost, disk: Path, script: str) -> None:
    host.write_member()
    host.hold()
    before = tree(host.member)
    ended = host.act(script, member=host.member, kept=disk / "kept")
    assert (ended.returncode, "are on different disks" in ended.stdout) == (3, True), ended
    assert tree(host.member) == before
    assert not (disk / "kept").exists()


@pytest.mark.parametrize("script", ["keep/aside.sh", "keep/copy.sh"])
def test_half_a_copy_does_not_count_as_the_old_data(host: FakeHost, script: str) -> None:
    """Whoever has left it there: the folder has another inode than the one that was to be renamed."""
    host.write_member()
    host.hold()
    kept = host.root / "kept"
    shutil.copytree(host.member, kept)
    (host.folder / "kept.inode").write_text(f"{host.member.stat().st_ino}\n")
    ended = host.act(script, member=host.member, kept=kept)
    assert (ended.returncode, "is not the old data" in ended.stdout) == (3, True), ended
    assert not (host.folder / "kept").exists()


@WITHOUT_APPLETS
def test_manifest_that_was_cut_off_on_the_way_to_another_disk_is_copied_again(host: FakeHost, disk: Path) -> None:
    """kubelet's folder is a link. A program in the place of `mv` dies after half of the file."""
    manifests, aside = folders(host)
    shutil.move(manifests, disk / "manifests")
    manifests.symlink_to(disk / "manifests")
    host.hold()
    assert move(host, "out", *FILES).returncode == 0
    host.program("mv", 'for to; do from=${last-}; last=$to; done; head -c 5 "$from" >"$to"; exit 1')
    assert move(host, "back", *FILES).returncode == 1
    assert {name for name in names(manifests) if not name.startswith(".")} == {"kube-vip.yaml"}, "kubelet reads no half"
    (host.programs / "mv").unlink()
    assert move(host, "back", *FILES).returncode == 0
    assert {path.name: path.read_text() for path in manifests.iterdir()} == {
        name: f"{name}\n" for name in ("kube-vip.yaml", *FILES)
    }
    assert not aside.exists()


def test_a_disk_that_is_not_mounted_is_not_a_master_without_data(host: FakeHost) -> None:
    """A late master may have rebooted since its data was staged."""
    host.hold()
    ended = host.act("keep/aside.sh", member=host.member, kept=host.root / "kept", staged=host.root / "staged")
    assert (ended.returncode, "is its disk mounted?" in ended.stdout) == (3, True)
    assert not (host.folder / "kept").exists()
