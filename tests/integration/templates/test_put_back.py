"""The scripts that write a master's files from an archive and undo that, by a real shell."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.adapters.stores.archive import write_host_archive
from orchestrator.core.backups.host_changes import FileState, compare_with_host, parse_host_paths
from orchestrator.core.backups.host_files import FileKind, HostFile
from tests.integration.templates.host import OTHER_RUN, RUN, WITHOUT_APPLETS, FakeHost, tree

pytestmark = WITHOUT_APPLETS


class Site:
    """A master with an unpacked archive. Its folder for Kubernetes is ``place``."""

    def __init__(self, host: FakeHost) -> None:
        self.host, self.place = host, host.root / "etc/kubernetes"
        folder, me = str(self.place), (os.getuid(), os.getgid())
        self.files = (
            HostFile(folder, FileKind.DIRECTORY, 0o750, *me),
            HostFile(f"{folder}/a b$(c)'", FileKind.FILE, 0o644, *me, content=b"odd"),
            HostFile(f"{folder}/pki", FileKind.DIRECTORY, 0o700, *me),
            HostFile(f"{folder}/pki/ca.key", FileKind.FILE, 0o600, *me, content=b"key"),
            HostFile(f"{folder}/pki/current", FileKind.LINK, 0o777, *me, target="ca.key"),
        )
        self.paths = tuple(file.path for file in self.files)
        (host.folder / "files.tar").write_bytes(write_host_archive(self.files))
        self.unpack()

    def unpack(self) -> None:
        folder = self.host.folder
        ended = self.host.act("stage/unpack.sh", archive=folder / "files.tar", folder=folder / "files")
        assert ended.returncode == 0, ended.stderr

    def write(self, units: str = "") -> str:
        """Write the files; return what the step says if it fails."""
        ended = self.host.act("commit/files.sh", **{"from": self.host.folder / "files"}, units=units, paths=self.paths)
        return "" if ended.returncode == 0 else f"exit {ended.returncode}: {ended.stdout}{ended.stderr}"

    def is_in_place(self) -> bool:
        values = {"from": self.host.folder / "files", "paths": self.paths}
        return self.host.look("commit/is_in_place.sh", **values).returncode == 0

    def undo(self) -> None:
        undoing = FakeHost(self.host.root, self.host.shell, run=OTHER_RUN).prepare()
        ended = undoing.act("commit/old-files.sh", undone=RUN, units=())
        assert ended.returncode == 0, ended.stdout + ended.stderr
        assert undoing.look("commit/is_old_files.sh", state=undoing.state, undone=RUN).returncode == 0

    def states(self) -> dict[str, FileState]:
        ended = self.host.look("observe/files.sh", users="root", groups="", paths=self.paths)
        return compare_with_host(self.files, parse_host_paths(ended.stdout))


@pytest.fixture
def site(host: FakeHost) -> Site:
    return Site(host)


def test_missing_files_get_owner_mode_and_content(site: Site) -> None:
    assert set(site.states().values()) == {FileState.MISSING}
    assert not site.is_in_place()
    assert site.write() == ""
    assert site.is_in_place()
    assert set(site.states().values()) == {FileState.SAME}
    assert tree(site.place) == {
        path.removeprefix(f"{site.place}/"): line
        for path, line in tree(site.host.folder / "files" / str(site.place).lstrip("/")).items()
    }
    assert (site.place.stat().st_mode & 0o777, (site.place / "pki/current").readlink()) == (0o750, Path("ca.key"))


def test_undo_brings_back_what_was_there_and_deletes_the_rest(site: Site) -> None:
    (site.place / "pki").mkdir(parents=True)
    (site.place / "pki/ca.key").write_text("another")
    (site.place / "pki/other").write_text("not in the archive")
    before = tree(site.host.root / "etc")
    assert site.states()[f"{site.place}/pki/ca.key"] is FileState.DIFFERENT
    assert site.write() == ""
    assert (site.place / f"pki/.kr-{RUN}.ca.key").read_text() == "another"
    site.undo()
    assert tree(site.host.root / "etc") == before
    site.undo()
    assert tree(site.host.root / "etc") == before


def test_undo_keeps_what_has_changed_since(site: Site) -> None:
    assert site.write() == ""
    (site.place / "pki/ca.key").write_text("renewed")
    site.undo()
    assert tree(site.place).keys() == {"pki", f"pki/.kr-{OTHER_RUN}.ca.key"}


@pytest.mark.parametrize("then", ["before", "after"])
@pytest.mark.parametrize(
    "death", ["mv 1: set aside", "mv 2: replace", "mv 3: folder", "mv 4: new file", "cp 2", "chown 1"]
)
def test_write_and_undo_continue_after_a_crash(site: Site, death: str, then: str) -> None:
    """The first attempt dies before or after one of its commands; the next one, or an undo, starts from there."""
    program, call = death.partition(":")[0].split()
    site.place.mkdir(parents=True)
    (site.place / "a b$(c)'").write_text("another")
    before = tree(site.host.root / "etc")
    dies, real = f'[ "$(grep -c "^{program} " "{site.host.root}/calls")" != {call} ]', f'/bin/{program} "$@"'
    lines = (f"{dies} || exit 9", real) if then == "before" else (f"{real} || exit", f"{dies} || exit 9")
    site.host.program(program, "\n".join(lines))
    assert site.write() == "exit 1: "
    (site.host.programs / program).unlink()
    site.undo()
    assert tree(site.host.root / "etc") == before
    assert site.write() == ""
    assert site.is_in_place()
    site.undo()
    assert tree(site.host.root / "etc") == before


def test_nothing_is_written_while_the_control_plane_would_start(site: Site) -> None:
    site.host.program("systemctl", "echo ActiveState=activating")
    assert "refused: kubelet.service is activating: stop it first" in site.write("kubelet.service")
    assert not site.place.exists()


def test_finish_deletes_the_old_files(site: Site) -> None:
    (site.place / "pki").mkdir(parents=True)
    (site.place / "pki/ca.key").write_text("another")
    assert site.write() == ""
    assert site.host.act("release/old-files.sh", undone=RUN).returncode == 0
    assert not list(site.place.rglob(".kr-*"))
    assert "is finished" in site.host.act("commit/old-files.sh", undone=RUN, units=()).stdout
    assert site.is_in_place()


def test_copies_are_deleted_with_the_parts_of_a_cut_push(site: Site) -> None:
    (site.host.folder / "files.tar.part.1-a1b2.1").write_text("key")
    made = tuple(site.host.folder / name for name in ("files.tar", "files", "files.part"))
    assert site.host.act("release/unstage.sh", undone=RUN, paths=made).returncode == 0
    assert not [path for path in site.host.folder.iterdir() if path.name.startswith("files")]


def test_missing_users_are_named(site: Site) -> None:
    ended = site.host.look("observe/files.sh", users="root nobody-here", groups="no-group", paths=())
    assert parse_host_paths(ended.stdout).missing_owners == ("user nobody-here", "group no-group")


def test_others_get_through_folders_that_the_archive_does_not_have(host: FakeHost) -> None:
    """etcd's user reads its certificates below them. An act runs with umask 077."""
    site = Site(replace(host, shell=("sh", "-c", 'umask 077; exec "$@"', "sh", *host.shell)))
    assert site.write() == ""
    assert [path.stat().st_mode & 0o777 for path in (site.place.parent, site.place)] == [0o755, 0o750]
