"""Data behind a symlink to another disk is renamed on that disk and never copied."""

import shutil
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost, tree, volume_values
from tests.integration.templates.manifests import FILES, create_manifests, move, names


@pytest.fixture
def disk(host: FakeHost) -> Iterator[Path]:
    """A directory on a different filesystem from the host's root."""
    with TemporaryDirectory(dir="/dev/shm") as directory:
        assert Path(directory).stat().st_dev != host.root.stat().st_dev
        yield Path(directory)


def test_query_resolves_symlinks(host: FakeHost, disk: Path) -> None:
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
    result = host.act(script, member=host.member, kept=disk / "kept")
    assert (result.returncode, "are on different disks" in result.stdout) == (3, True), result
    assert tree(host.member) == before
    assert not (disk / "kept").exists()


@pytest.mark.parametrize("script", ["keep/aside.sh", "keep/copy.sh"])
def test_partial_copy_is_not_accepted_as_old_data(host: FakeHost, script: str) -> None:
    """The copy is recognized by its inode, which differs from that of the directory to be renamed."""
    host.write_member()
    host.hold()
    kept = host.root / "kept"
    shutil.copytree(host.member, kept)
    (host.folder / "kept.inode").write_text(f"{host.member.stat().st_ino}\n")
    result = host.act(script, member=host.member, kept=kept)
    assert (result.returncode, "is not the data that was set aside" in result.stdout) == (3, True), result
    assert not (host.folder / "kept").exists()


@WITHOUT_APPLETS
def test_interrupted_manifest_move_across_disks_is_repeated(host: FakeHost, disk: Path) -> None:
    """kubelet's directory is a symlink, and an `mv` stub fails after copying part of the file."""
    manifests, aside = create_manifests(host)
    shutil.move(manifests, disk / "manifests")
    manifests.symlink_to(disk / "manifests")
    host.hold()
    assert move(host, "out", *FILES).returncode == 0
    host.program("mv", 'for to; do from=${last-}; last=$to; done; head -c 5 "$from" >"$to"; exit 1')
    assert move(host, "back", *FILES).returncode == 1
    assert {name for name in names(manifests) if not name.startswith(".")} == {"kube-vip.yaml"}, "no partial file"
    (host.programs / "mv").unlink()
    assert move(host, "back", *FILES).returncode == 0
    assert {path.name: path.read_text() for path in manifests.iterdir()} == {
        name: f"{name}\n" for name in ("kube-vip.yaml", *FILES)
    }
    assert not aside.exists()


def test_unmounted_disk_is_not_mistaken_for_missing_data(host: FakeHost) -> None:
    """A late master may have rebooted since its data was staged."""
    host.hold()
    result = host.act("keep/aside.sh", member=host.member, kept=host.root / "kept", staged=host.root / "staged")
    assert (result.returncode, "is its disk mounted?" in result.stdout) == (3, True)
    assert not (host.folder / "kept").exists()
