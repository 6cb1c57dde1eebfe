"""The old data is copied completely, once, and never while etcd runs. The proof uses the list of its files."""

import hashlib
import shutil
from pathlib import Path

import pytest

from orchestrator.core.verification.restored import find_old_files, has_member_files
from tests.integration.templates.host import (
    ABSENT,
    OTHER_RUN,
    RUN,
    WITHOUT_APPLETS,
    FakeHost,
    ScriptResult,
    client_values,
    peer_values,
    tree,
)
from tests.integration.templates.open_database import locked_database

pytestmark = pytest.mark.every_shell


def kept(host: FakeHost) -> Path:
    return host.root / f"data.kr-{RUN}"


def keep(host: FakeHost) -> ScriptResult:
    return host.act("keep/copy.sh", member=host.member, kept=kept(host))


def is_kept(host: FakeHost) -> bool:
    return host.look("keep/is_set_aside.sh", state=host.state, run=RUN, kept=kept(host)).returncode == 0


def test_old_data_is_kept_and_replaced_by_copy(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    (host.member / "snap").chmod(0o700)
    before, inode = tree(host.member), (host.member / "snap/db").stat().st_ino
    assert not is_kept(host)
    assert keep(host).returncode == 0
    assert tree(kept(host)) == before == tree(host.member)
    assert (kept(host) / "snap/db").stat().st_ino == inode
    assert is_kept(host)


def test_list_names_every_file_of_copy(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    keep(host)
    listing = (host.folder / "kept").read_text()
    stats = {line.split(" ", 4)[4]: line.split(" ", 4)[:4] for line in listing.splitlines()}
    files = {str(path): path.stat() for path in host.member.rglob("*") if path.is_file()}
    assert stats.keys() == files.keys()
    for path, stat in files.items():
        device, inode, _, size = stats[path]
        assert (int(device), int(inode), int(size)) == (stat.st_dev, stat.st_ino, stat.st_size)
    assert set(find_old_files(listing, listing)) == {f"{host.member}/snap/db", f"{host.member}/wal/0.wal"}


def test_sums_match_files(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    keep(host)
    database = hashlib.sha256((host.member / "snap/db").read_bytes()).hexdigest()
    assert f"{database}  ./snap/db" in (host.folder / "kept.sums").read_text().splitlines()


def test_keeping_again_changes_nothing(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    keep(host)
    before = tree(kept(host)), tree(host.folder)
    (host.member / "snap/db").write_bytes(b"new")
    assert keep(host).returncode == 0
    assert (tree(kept(host)), tree(host.folder)) == before


def test_interrupted_copy_starts_again(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    host.member.rename(kept(host))
    part = host.root / f"data.kr-{RUN}.part"
    (part / "snap").mkdir(parents=True)
    (part / "snap/db").write_bytes(b"half")
    assert keep(host).returncode == 0
    assert tree(kept(host)) == tree(host.member)
    assert not part.exists() or tree(part) == tree(host.member), "links, on a host without birth times"


def test_retry_writes_missing_list(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    keep(host)
    listing = (host.folder / "kept").read_text()
    (host.folder / "kept").unlink()
    assert keep(host).returncode == 0
    assert sorted((host.folder / "kept").read_text().splitlines()) == sorted(listing.splitlines())


@WITHOUT_APPLETS
def test_old_data_is_put_back_if_copy_fails(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    before = tree(host.member)
    host.program("cp", '/bin/cp "$@"; exit 1')  # as if the disk is full
    result = keep(host)
    assert (result.returncode, result.stdout) == (
        1,
        "the current data cannot be copied; it was moved back to its original path\n",
    )
    assert tree(host.member) == before
    assert sorted(host.root.glob("data.kr-*")) == []
    assert not is_kept(host)


def test_data_with_symbolic_links_is_not_set_aside(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    (host.member / "wal").rename(host.root / "wal")
    (host.member / "wal").symlink_to(host.root / "wal")
    result = keep(host)
    assert (result.returncode, result.stdout) == (3, f"refused: there are symbolic links in {host.member}\n")
    assert not kept(host).exists()


@WITHOUT_APPLETS
def test_truncated_list_is_rejected(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    host.program("stat", "exit 1")  # as if the disk is full
    assert keep(host).returncode == 1
    assert not is_kept(host)


def test_nothing_is_copied_without_hold(host: FakeHost) -> None:
    host.write_member()
    for run in (None, OTHER_RUN):
        if run:
            host.hold(run)
        result = keep(host)
        assert (result.returncode, result.stdout) == (3, "refused: this host is not held\n")
    assert not kept(host).exists()


def test_nothing_is_copied_while_etcd_runs(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    with locked_database(host.member):
        result = keep(host)
    assert (result.returncode, result.stdout) == (3, f"refused: etcd is running on {host.member}\n")
    assert not kept(host).exists()
    assert keep(host).returncode == 0


def test_missing_data_is_recorded_as_none(host: FakeHost) -> None:
    host.hold()
    assert keep(host).returncode == 0
    assert (host.folder / "kept").read_text() == "none\n"
    assert is_kept(host)


def test_empty_data_directory_is_recorded_as_none(host: FakeHost) -> None:
    (host.member / "snap").mkdir(parents=True)
    host.hold()
    result = keep(host)
    assert result.returncode == 0, result.stdout
    assert (host.folder / "kept").read_text() == "none\n"
    assert is_kept(host)


def test_missing_kept_copy_is_reported(host: FakeHost) -> None:
    host.write_member()
    host.hold()
    keep(host)
    kept(host).rename(host.root / "elsewhere")
    result = host.look("keep/is_set_aside.sh", state=host.state, run=RUN, kept=kept(host))
    assert (result.returncode, result.stdout) == (1, f"{kept(host)} is gone\n")


def without_birth_times(host: FakeHost) -> None:
    """Simulate coreutils before 8.31 (Red Hat 8, Ubuntu 20.04, Debian 10)."""
    host.program("stat", 'format=$(printf %s "$2" | sed s/%W/0/g)\nshift 2\nexec /usr/bin/stat -c "$format" "$@"')


def restored_files(host: FakeHost, **values: object) -> str:
    """Replace the member's files, as the vendor's agent may, and list them as the proof does."""
    shutil.rmtree(host.member)
    host.write_member()
    endpoints = peer_values("https://127.0.0.1:1", ABSENT) | client_values("", ABSENT, ABSENT)
    paths = {"state": host.state, "run": RUN, "data": host.root / "data", "member": host.member, **values}
    facts = host.facts("start/is_restored.sh", **endpoints, **paths, revision=1, starts=host.steps("start.services"))
    return facts["files"]


def test_old_wal_kept_inside_wal_directory_is_not_in_use(host: FakeHost) -> None:
    wal = host.root / "wal"
    wal.mkdir()
    (wal / "0-0.wal").write_text("old")
    host.write_member()
    host.hold()
    result = host.act("keep/aside.sh", member=host.member, kept=kept(host), wal=wal, kept_wal=wal / ".kept")
    assert result.returncode == 0, result
    listing = (host.folder / "kept").read_text()
    host.write_member()
    (wal / "0-0.wal").write_text("restored")
    assert find_old_files(restored_files(host, wal=wal), listing) == ()
    (wal / ".kept/0-0.wal").rename(wal / "0-0.wal")
    assert find_old_files(restored_files(host, wal=wal), listing) == ("wal/0-0.wal",)


def test_same_inode_on_another_disk_is_not_an_old_file() -> None:
    assert find_old_files("2 12 0 64 wal/0-0.wal", "1 12 0 99 /kept/snap/db") == ()


def test_new_files_are_not_mistaken_for_old_without_birth_times(host: FakeHost) -> None:
    """A filesystem gives a deleted file's inode number to the next new file."""
    without_birth_times(host)
    host.write_member()
    host.hold()
    assert keep(host).returncode == 0
    listing = (host.folder / "kept").read_text()
    assert find_old_files(listing, listing), "a member that ignores the restore"
    for _ in range(5):
        assert has_member_files(files := restored_files(host))
        assert find_old_files(files, listing) == ()


def test_space_of_deleted_copy_is_freed_after_proof(host: FakeHost) -> None:
    without_birth_times(host)
    host.write_member()
    host.hold()
    keep(host)
    links = kept(host).with_name(f"{kept(host).name}.part")
    assert disarm(host) == 0
    assert tree(links) == tree(host.member), "a live member's files must not change"
    shutil.rmtree(host.member)
    assert disarm(host) == 0
    assert {path.stat().st_size for path in links.rglob("*") if path.is_file()} == {0}


def disarm(host: FakeHost) -> int:
    peer = peer_values("https://127.0.0.1:1", ABSENT)
    return host.act("start/disarm.sh", data=host.root / "data", kept=kept(host), **peer).returncode


def test_left_behind_restore_db_is_renamed(host: FakeHost) -> None:
    data = host.root / "data"
    data.mkdir()
    assert disarm(host) == 0
    (data / "restore.db").write_bytes(b"snapshot")
    host.program("curl", "echo HTTP/1.0 200 OK")
    assert disarm(host) == 0
    assert [path.name for path in data.iterdir()] == [f"restore.db.kr-{RUN}"]
    assert (data / f"restore.db.kr-{RUN}").read_bytes() == b"snapshot"


def test_restore_db_stays_while_no_member_serves(host: FakeHost) -> None:
    """A host that has rebooted may be reading restore.db."""
    data = host.root / "data"
    data.mkdir()
    (data / "restore.db").write_bytes(b"snapshot")
    host.program("curl", "exit 7")
    assert disarm(host) == 3
    assert [path.name for path in data.iterdir()] == ["restore.db"]


@WITHOUT_APPLETS
@pytest.mark.parametrize("file", ["keep/copy.sh", "keep/aside.sh"])
def test_etcd_starting_meanwhile_waits_for_lock(host: FakeHost, file: str) -> None:
    host.write_member()
    host.hold()
    unlocked = f'[ "$1" != "{host.member}" ] || ! flock -n "$1/snap/db" true || echo unlocked >&2'
    host.program("mv", f'{unlocked}\nexec /bin/mv "$@"')
    result = host.act(file, member=host.member, kept=kept(host))
    assert (result.returncode, result.stderr) == (0, "")
    assert f"mv {host.member} {kept(host)}" in host.calls
