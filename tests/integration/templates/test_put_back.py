"""The scripts that write a master's files from an archive and undo the write, run by a real shell."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from orchestrator.adapters.stores.archive import write_host_archive
from orchestrator.core.backups.host_changes import FileState, compare_with_host, parse_host_paths
from orchestrator.core.backups.host_files import FileKind, HostFile
from tests.integration.templates.host import OTHER_RUN, RUN, WITHOUT_APPLETS, FakeHost, tree

pytestmark = WITHOUT_APPLETS


class Master:
    """A master with an unpacked archive of its Kubernetes directory."""

    def __init__(self, host: FakeHost) -> None:
        self.host, self.kubernetes = host, host.root / "etc/kubernetes"
        directory, owner = str(self.kubernetes), (os.getuid(), os.getgid())
        self.files = (
            HostFile(directory, FileKind.DIRECTORY, 0o750, *owner),
            HostFile(f"{directory}/a b$(c)'", FileKind.FILE, 0o644, *owner, content=b"odd"),
            HostFile(f"{directory}/pki", FileKind.DIRECTORY, 0o700, *owner),
            HostFile(f"{directory}/pki/ca.key", FileKind.FILE, 0o600, *owner, content=b"key"),
            HostFile(f"{directory}/pki/current", FileKind.LINK, 0o777, *owner, target="ca.key"),
        )
        self.paths = tuple(file.path for file in self.files)
        (host.folder / "files.tar").write_bytes(write_host_archive(self.files))
        self.unpack()

    def unpack(self) -> None:
        directory = self.host.folder
        result = self.host.act("stage/unpack.sh", archive=directory / "files.tar", folder=directory / "files")
        assert result.returncode == 0, result.stderr

    def write(self, units: str = "") -> str:
        """Write the files. Return the step's output if it fails, and an empty string otherwise."""
        result = self.host.act("commit/files.sh", **{"from": self.host.folder / "files"}, units=units, paths=self.paths)
        return "" if result.returncode == 0 else f"exit {result.returncode}: {result.stdout}{result.stderr}"

    def is_in_place(self) -> bool:
        values = {"from": self.host.folder / "files", "paths": self.paths}
        return self.host.look("commit/is_in_place.sh", **values).returncode == 0

    def undo(self) -> None:
        undoing = FakeHost(self.host.root, self.host.shell, run=OTHER_RUN).prepare()
        result = undoing.act("commit/old-files.sh", undone=RUN, units=())
        assert result.returncode == 0, result.stdout + result.stderr
        assert undoing.look("commit/is_old_files.sh", state=undoing.state, undone=RUN).returncode == 0

    def states(self) -> dict[str, FileState]:
        result = self.host.look("observe/files.sh", users="root", groups="", paths=self.paths)
        return compare_with_host(self.files, parse_host_paths(result.stdout))


@pytest.fixture
def master(host: FakeHost) -> Master:
    return Master(host)


def test_missing_files_get_owner_mode_and_content(master: Master) -> None:
    assert set(master.states().values()) == {FileState.MISSING}
    assert not master.is_in_place()
    assert master.write() == ""
    assert master.is_in_place()
    assert set(master.states().values()) == {FileState.SAME}
    assert tree(master.kubernetes) == {
        path.removeprefix(f"{master.kubernetes}/"): line
        for path, line in tree(master.host.folder / "files" / str(master.kubernetes).lstrip("/")).items()
    }
    assert (master.kubernetes.stat().st_mode & 0o777, (master.kubernetes / "pki/current").readlink()) == (
        0o750,
        Path("ca.key"),
    )


def test_undo_restores_old_files_and_deletes_new_ones(master: Master) -> None:
    (master.kubernetes / "pki").mkdir(parents=True)
    (master.kubernetes / "pki/ca.key").write_text("another")
    (master.kubernetes / "pki/other").write_text("not in the archive")
    before = tree(master.host.root / "etc")
    assert master.states()[f"{master.kubernetes}/pki/ca.key"] is FileState.DIFFERENT
    assert master.write() == ""
    assert (master.kubernetes / f"pki/.kr-{RUN}.ca.key").read_text() == "another"
    master.undo()
    assert tree(master.host.root / "etc") == before
    master.undo()
    assert tree(master.host.root / "etc") == before


def test_undo_keeps_files_changed_since(master: Master) -> None:
    assert master.write() == ""
    (master.kubernetes / "pki/ca.key").write_text("renewed")
    master.undo()
    assert tree(master.kubernetes).keys() == {"pki", f"pki/.kr-{OTHER_RUN}.ca.key"}


@pytest.mark.parametrize("then", ["before", "after"])
@pytest.mark.parametrize(
    "death", ["mv 1: set aside", "mv 2: replace", "mv 3: directory", "mv 4: new file", "cp 2", "chown 1"]
)
def test_write_and_undo_continue_after_a_crash(master: Master, death: str, then: str) -> None:
    """The first attempt dies before or after one of its commands; the next one, or an undo, starts from there."""
    program, call = death.partition(":")[0].split()
    master.kubernetes.mkdir(parents=True)
    (master.kubernetes / "a b$(c)'").write_text("another")
    before = tree(master.host.root / "etc")
    dies, real = f'[ "$(grep -c "^{program} " "{master.host.root}/calls")" != {call} ]', f'/bin/{program} "$@"'
    lines = (f"{dies} || exit 9", real) if then == "before" else (f"{real} || exit", f"{dies} || exit 9")
    master.host.program(program, "\n".join(lines))
    assert master.write() == "exit 1: "
    (master.host.programs / program).unlink()
    master.undo()
    assert tree(master.host.root / "etc") == before
    assert master.write() == ""
    assert master.is_in_place()
    master.undo()
    assert tree(master.host.root / "etc") == before


def test_nothing_is_written_while_the_control_plane_would_start(master: Master) -> None:
    master.host.program("systemctl", "echo ActiveState=activating")
    assert "refused: kubelet.service is activating: stop it first" in master.write("kubelet.service")
    assert not master.kubernetes.exists()


def test_nothing_is_undone_while_the_control_plane_runs(master: Master) -> None:
    assert master.write() == ""
    master.host.program("systemctl", "echo ActiveState=active")
    result = master.host.act("commit/old-files.sh", undone=RUN, units=("kubelet.service",))
    assert (result.returncode, result.stdout) == (3, "refused: kubelet.service is active: stop it first\n")
    assert master.is_in_place()


def test_retry_does_not_overwrite_the_saved_file(master: Master) -> None:
    key = master.kubernetes / "pki/ca.key"
    key.parent.mkdir(parents=True)
    for content in ("original", "changed between the attempts"):
        key.write_text(content)
        assert master.write() == ""
    master.undo()
    assert key.read_text() == "original"


def test_finish_deletes_the_old_files(master: Master) -> None:
    (master.kubernetes / "pki").mkdir(parents=True)
    (master.kubernetes / "pki/ca.key").write_text("another")
    assert master.write() == ""
    assert master.host.act("release/old-files.sh", undone=RUN).returncode == 0
    assert not list(master.kubernetes.rglob(".kr-*"))
    assert "is finished" in master.host.act("commit/old-files.sh", undone=RUN, units=()).stdout
    assert master.is_in_place()


def test_unstage_deletes_copies_and_partial_transfers(master: Master) -> None:
    (master.host.folder / "files.tar.part.1-a1b2.1").write_text("key")
    copies = tuple(master.host.folder / name for name in ("files.tar", "files", "files.part"))
    assert master.host.act("release/unstage.sh", undone=RUN, paths=copies).returncode == 0
    assert not [path for path in master.host.folder.iterdir() if path.name.startswith("files")]


def test_missing_users_are_named(master: Master) -> None:
    result = master.host.look("observe/files.sh", users="root nobody-here", groups="no-group", paths=())
    assert parse_host_paths(result.stdout).missing_owners == ("user nobody-here", "group no-group")


def test_parents_missing_from_archive_are_traversable(host: FakeHost) -> None:
    """etcd's user must reach its certificates below these directories, although actions run with umask 077."""
    master = Master(replace(host, shell=("sh", "-c", 'umask 077; exec "$@"', "sh", *host.shell)))
    assert master.write() == ""
    assert [path.stat().st_mode & 0o777 for path in (master.kubernetes.parent, master.kubernetes)] == [0o755, 0o750]


def test_waiting_file_is_written_only_under_the_hold_and_is_undone(master: Master) -> None:
    host = master.host
    directory = master.kubernetes / "pki"
    aside = master.kubernetes / "aside"
    values = {"from": host.folder / "files", "paths": master.paths, "aside": aside, "waiting": directory / "ca.key"}
    assert "not held" in host.act("commit/files.sh", units="", **values).stdout
    (host.state / "hold").write_text(RUN)
    for _attempt in range(2):
        assert host.act("commit/files.sh", units="", **values).returncode == 0
    assert not (directory / "ca.key").exists()
    assert host.look("commit/is_in_place.sh", **values).returncode == 0
    assert host.act("commit/pods.sh", manifests=directory, aside=aside, files=("ca.key",)).returncode == 0
    master.undo()
    assert not master.kubernetes.exists()
