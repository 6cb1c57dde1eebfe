"""The guards of the scripts that move or delete etcd's data. A script that refuses has changed nothing."""

import shlex
import subprocess
from collections.abc import Mapping
from pathlib import Path

import pytest

from tests.integration.templates.host import OTHER_RUN, RUN, WITHOUT_APPLETS, FakeHost, ScriptResult, peer_values, tree
from tests.integration.templates.open_database import locked_database

UNDO_SCRIPTS = ("commit/swap.sh", "commit/putback.sh", "commit/unplace.sh")


class Volume:
    """A held host's data directory, with old data in `member` and a stand-in for restored data in `staged`."""

    def __init__(self, host: FakeHost) -> None:
        self.host = host
        self.data = host.member.parent
        self.kept = self.data / f"member.kr-{RUN}"
        self.aside = self.data / "aside"
        self.staged = self.data / "staged"
        host.hold()
        host.write_member()
        self.staged.mkdir()
        host.member.rename(self.staged / "member")
        host.write_member()

    def act(self, script: str) -> ScriptResult:
        member = {"member": self.host.member}
        keep = member | {"kept": self.kept}
        undo = keep | {"undone": RUN}
        values: dict[str, Mapping[str, object]] = {
            "keep/aside.sh": keep,
            "keep/copy.sh": keep,
            "commit/place.sh": member | {"staged": self.staged},
            "commit/disarm.sh": {"data": self.data, "undone": RUN},
            "commit/swap.sh": undo | {"data": self.data, "aside": self.aside},
            "commit/putback.sh": undo,
            "commit/unplace.sh": undo | {"staged": self.staged},
            "release/unkeep.sh": undo,
            "start/disarm.sh": {"data": self.data, "kept": self.kept, **peer_values("http://127.0.0.1:1")},
        }
        return self.host.act(script, **values[script])

    def restore(self) -> None:
        """Replace the old data, and record the restored database as `stage/restore.sh` does."""
        assert self.act("keep/aside.sh").returncode == 0
        assert self.act("commit/place.sh").returncode == 0
        stat = ("stat", "-c", "%i %W %s %n", "./snap/db")
        listing = subprocess.check_output((*self.host.shell, "-c", shlex.join(stat)), cwd=self.host.member)
        (self.host.folder / "staged").write_bytes(listing)

    def assert_refused(self, script: str, reason: str) -> None:
        before = tree(self.data)
        result = self.act(script)
        assert (result.returncode, result.stdout) == (3, f"refused: {reason}\n")
        assert tree(self.data) == before


@pytest.fixture
def volume(host: FakeHost) -> Volume:
    return Volume(host)


@pytest.mark.parametrize("script", UNDO_SCRIPTS)
def test_old_data_returns_only_after_etcd_has_stopped(host: FakeHost, volume: Volume, script: str) -> None:
    old = tree(host.member)
    volume.restore()
    with locked_database(host.member):
        volume.assert_refused(script, f"etcd is running on {host.member}")
    assert volume.act(script).returncode == 0
    assert tree(host.member) == old


@WITHOUT_APPLETS
@pytest.mark.parametrize("script", UNDO_SCRIPTS)
def test_database_is_still_locked_when_it_is_moved(host: FakeHost, volume: Volume, script: str) -> None:
    volume.restore()
    probe = f'[ "$1" != "{host.member}" ] || flock -n "$1/snap/db" true || echo locked'
    host.program("mv", f'{probe}\nexec /bin/mv "$@"')
    result = volume.act(script)
    assert (result.returncode, result.stdout) == (0, "locked\n")


@pytest.mark.parametrize("script", ["commit/place.sh", "commit/unplace.sh", "commit/disarm.sh"])
def test_nothing_moves_on_host_held_by_another_run(host: FakeHost, volume: Volume, script: str) -> None:
    assert volume.act("keep/aside.sh").returncode == 0
    (volume.data / "restore.db").write_text("scheduled")
    host.hold(OTHER_RUN)
    volume.assert_refused(script, "this host is not held")


def test_nothing_is_placed_before_old_data_is_recorded(host: FakeHost, volume: Volume) -> None:
    host.member.rename(volume.kept)
    volume.assert_refused("commit/place.sh", "the current data was not set aside")


def test_data_that_appeared_after_setting_aside_stays(host: FakeHost, volume: Volume) -> None:
    assert volume.act("keep/aside.sh").returncode == 0
    host.write_member()
    volume.assert_refused("commit/place.sh", f"{host.member} already exists")
    volume.assert_refused("commit/unplace.sh", f"both {host.member} and {volume.kept} exist")


@pytest.mark.parametrize("script", ["commit/swap.sh", "commit/putback.sh"])
def test_data_that_appeared_after_interrupted_undo_stays(host: FakeHost, volume: Volume, script: str) -> None:
    volume.restore()
    moved = volume.aside if script == "commit/swap.sh" else Path(f"{volume.kept}.copy")
    host.member.rename(moved)
    host.write_member()
    volume.assert_refused(script, f"both {host.member} and {moved} exist")


@WITHOUT_APPLETS
def test_data_that_appears_during_the_copy_stays(host: FakeHost, volume: Volume) -> None:
    old = tree(host.member)
    host.program("cp", f'mkdir "{host.member}"\nexec /bin/cp "$@"')
    assert volume.act("keep/copy.sh").returncode == 3
    assert tree(host.member) == {}
    assert tree(volume.kept) == old


def test_unreadable_old_data_does_not_count_as_kept(host: FakeHost, volume: Volume) -> None:
    host.program("openssl", "exit 1")
    result = volume.act("keep/copy.sh")
    assert (result.returncode, result.stdout) == (1, "the current data cannot be read\n")
    assert not (host.folder / "kept").exists()


def test_symbolic_link_is_not_swapped_in_place_of_data(host: FakeHost, volume: Volume) -> None:
    volume.restore()
    host.member.symlink_to(host.member.rename(volume.data / "elsewhere"))
    volume.assert_refused("commit/swap.sh", f"{host.member} is a symbolic link")


def test_old_data_named_after_another_run_is_not_removed(volume: Volume) -> None:
    volume.kept = volume.data / f"member.kr-{OTHER_RUN}"
    volume.restore()
    volume.assert_refused("release/unkeep.sh", f"{volume.kept} is not named after run {RUN}")


def test_freeing_the_copy_spares_files_that_the_member_uses(host: FakeHost, volume: Volume) -> None:
    links = Path(f"{volume.kept}.part")
    links.mkdir()
    (links / "in-use").hardlink_to(host.member / "snap/db")
    (links / "deleted").write_text("no other link is left")
    before = tree(host.member)
    assert volume.act("start/disarm.sh").returncode == 0
    assert tree(host.member) == before
    assert (links / "deleted").read_text() == ""


def test_undo_needs_no_hold_if_nothing_was_set_aside(host: FakeHost, volume: Volume) -> None:
    (host.state / "hold").unlink()
    before = tree(volume.data)
    with locked_database(host.member):
        assert volume.act("commit/unplace.sh").returncode == 0
    assert tree(volume.data) == before


def test_cancelled_restore_never_overwrites_another(volume: Volume) -> None:
    assert volume.act("commit/disarm.sh").returncode == 0, "there is nothing to cancel"
    for content in ("first", "second"):
        (volume.data / "restore.db").write_text(content)
        assert volume.act("commit/disarm.sh").returncode == 0
    assert not (volume.data / "restore.db").exists()
    assert sorted(path.read_text() for path in volume.data.glob("restore.db.kr-*")) == ["first", "second"]
