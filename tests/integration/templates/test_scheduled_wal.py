"""The WAL archiver as its timer runs it, on fake segments, and what the probes then report."""

import gzip
import json
import os
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.core.backups.archiver import evaluate_archive, read_archiver
from orchestrator.core.backups.wal_archive import parse_archive
from orchestrator.core.times import DAY_S
from orchestrator.etcd.wire import encode_varint
from tests.integration.templates.archiving_master import GIB_IN_KIB, Master, disk, name
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost, tree
from tests.integration.templates.scheduled import read_metadata, run
from tests.support.age_keys import make_age_key


@pytest.fixture
def master(host: FakeHost) -> Master:
    return Master(host, host.member / "wal").install()


@pytest.mark.every_shell
def test_closed_segments_are_copied_once_and_privately(master: Master) -> None:
    master.write(8, 9, 10, age_s=500)
    (master.wal / "0.tmp").write_text("preallocated")
    before = tree(master.wal)
    assert master.archive() == 0
    (series,) = master.series()
    path = series / f"{name(9)}.gz"
    assert gzip.decompress(path.read_bytes()) == (master.wal / name(9)).read_bytes()
    assert int(path.stat().st_mtime) == int((master.wal / name(9)).stat().st_mtime)
    assert {entry.stat().st_mode & 0o777 for entry in master.folder.rglob("*")} == {0o600, 0o700}
    assert (master.numbers(), tree(master.wal)) == ([[8, 9]], before)
    inode = path.stat().st_ino
    assert master.archive() == 0
    assert path.stat().st_ino == inode
    master.purge(8, 9)
    master.write(11)
    assert master.archive() == 0
    assert master.numbers() == [[8, 9, 10]]


def test_restore_starts_a_series_and_rollback_continues_the_old_one(host: FakeHost) -> None:
    master = Master(host, host.root / "separate wal").install()
    master.write(0, 1)
    assert master.archive() == 0
    master.add_backup(0, age_s=60)
    kept = master.wal.rename(host.root / "kept")
    master.write(0, 1, 2, history="b")
    assert master.archive() == 0
    assert master.numbers() == [[0], [0, 1]]
    assert [gzip.decompress((path / f"{name(0)}.gz").read_bytes())[-1:] for path in master.series()] == [b"a", b"b"]
    status = master.status()
    assert ([window.is_live for window in status.windows], status.gaps) == ([False], ())
    master.wal.rename(host.root / "aside")
    kept.rename(master.wal)
    master.write(2, 3)
    assert master.archive() == 0
    assert master.numbers() == [[0, 1, 2], [0, 1]]
    assert [window.is_live for window in master.status().windows] == [True]


def test_segment_that_is_purged_during_its_copy_is_complete(master: Master) -> None:
    master.write(0, 1)
    content = (master.wal / name(0)).read_bytes()
    assert master.archive(f'gzip() {{ rm {master.wal / name(0)}; command gzip "$@"; }}') == 0
    assert gzip.decompress((master.series()[0] / f"{name(0)}.gz").read_bytes()) == content


def test_segment_that_is_purged_before_its_copy_is_a_gap(master: Master) -> None:
    master.write(0, 1, age_s=30)
    assert master.archive() == 0
    master.add_backup(0, age_s=60)
    later = master.add_backup(2, age_s=10)
    master.write(2, 3)
    assert master.archive("gzip() { return 1; }") == 1
    assert (
        master.archive(f'df() {{ rm -f {master.wal / name(0)} {master.wal / name(1)}; echo "a 9 1 99999999 1% /"; }}')
        == 0
    )
    assert master.numbers() == [[0], [2]]
    status = master.status()
    assert [gap.segment for gap in status.gaps] == [name(1)[:16]]
    assert (status.windows[-1].backup, status.windows[-1].is_live, status.failure) == (later.stem, True, "")


def test_long_outage_of_the_archiver_is_a_gap_that_check_sees(master: Master) -> None:
    master.write(0, 1)
    assert master.archive() == 0
    master.add_backup(0, age_s=60)
    master.write(5, 6)
    master.purge(0, 1)
    assert master.archive() == 0
    assert master.numbers() == [[0], [5]]
    facts = master.host.facts("observe/host.sh", state=master.host.state, hosts="/dev/null")
    listings = {"master-1": list_local_backups(master.folder)}
    status = evaluate_archive(read_archiver(facts["wal_archivers"], "prod-1"), "master-1", listings, {})
    assert [gap.segment for gap in status.gaps] == [name(1)[:16]]


@pytest.mark.parametrize(("total_gib", "database_gib", "reserve_gib"), [(100, 1, 15), (20, 2, 5)])
def test_reserve_on_etcds_disk_stays_free(master: Master, total_gib: int, database_gib: int, reserve_gib: int) -> None:
    master.write(0, 1)
    os.truncate(master.wal / name(0), 2048)
    with (master.host.member / "snap/db").open("wb") as database:
        database.truncate(database_gib << 30)
    assert master.archive(disk(total_gib, reserve_gib * GIB_IN_KIB + 1)) == 1
    assert master.numbers() == [[]]
    assert f"must keep {reserve_gib * 1024} MiB" in master.status().failure
    assert master.archive(disk(total_gib, reserve_gib * GIB_IN_KIB + 2)) == 0
    assert master.numbers() == [[0]]


def test_another_disk_needs_no_reserve(master: Master) -> None:
    master.write(0, 1)
    functions = """
        df() { case $3 in */backups/*) echo "/dev/b 9 9 0 99% /b" ;; *) echo "/dev/a 9 9 0 99% /" ;; esac; }
        stat() { case $* in *%d*/backups/*) echo other ;; *) command stat "$@" ;; esac; }
    """
    assert master.archive(functions) == 0
    assert master.numbers() == [[0]]


def test_nothing_is_archived_while_a_run_holds_the_host(master: Master) -> None:
    master.write(0, 1, 2)
    assert master.archive(f'gzip() {{ touch {master.host.state}/claim; command gzip "$@"; }}') == 0
    assert master.archive() == 0
    assert master.numbers() == [[0]]
    status = master.status()
    assert (status.last.split()[0], status.failure) == ("skipped", "")


def test_missing_wal_is_a_failure(master: Master) -> None:
    assert master.archive() == 1
    assert f"there is no WAL segment in {master.wal}" in master.status().failure


def test_retention_keeps_what_any_backup_needs(master: Master) -> None:
    for number in range(6):
        master.write(number, age_s=(10 - number) * DAY_S)
    assert master.archive() == 0
    foreign = [master.series()[0] / "notes.gz", master.series()[0] / f"{name(0)}.gz.mine"]
    for path in foreign:
        path.write_text("x")
        os.utime(path, (0, 0))
    master.add_backup(None, age_s=30 * DAY_S, uid="another cluster")
    unrecorded = master.add_backup(None, age_s=9 * DAY_S)
    master.add_backup(4)  # By the clock alone, this backup would need no archived segment.
    assert master.archive() == 0
    assert master.numbers() == [[0, 1, 2, 3, 4]]  # 0 is the foreign file
    assert not (master.series()[0] / f"{name(0)}.gz").exists()
    unrecorded.unlink()
    assert master.archive() == 0
    assert master.numbers() == [[0, 3, 4]]
    assert all(path.exists() for path in foreign)


def test_ended_series_goes_with_its_last_backup(master: Master) -> None:
    master.write(0, 1, age_s=9 * DAY_S)
    assert master.archive() == 0
    old = master.add_backup(0, age_s=10 * DAY_S)
    for record in (".next", ".piece"):
        os.utime(master.series()[0] / record, (0, 0))
    master.wal.rename(master.host.root / "kept")
    master.write(0, 1, history="b")
    assert master.archive() == 0
    master.add_backup(1)
    assert master.archive() == 0
    assert master.numbers() == [[0], [0]]
    old.unlink()
    assert master.archive() == 0
    assert [series.name[:6] for series in master.series()] == ["000002"]
    assert [series.name[:6] for series in (master.folder / "wal/pieces").iterdir()] == ["000002"]


def test_encrypted_archive_never_holds_plaintext(master: Master, tmp_path: Path) -> None:
    key, recipient = make_age_key(tmp_path / "key.txt")
    master.install(recipient).write(0, 1)
    for broken in ("gzip() { echo half; return 1; }", "age() { echo half; echo 'age: no' >&2; return 1; }"):
        assert master.archive(broken) == 1
        assert [path.name for path in master.series()[0].iterdir()] == [".next"]
    assert master.status().failure.endswith(f"cannot store {name(0)}: age: no")
    assert master.archive() == 0
    path = master.series()[0] / f"{name(0)}.gz.age"
    assert set(path.parent.iterdir()) == {path, path.parent / ".next", path.parent / ".piece"}
    assert [piece.suffix for piece in master.pieces()] == [".age"]
    decrypted = subprocess.run(("age", "-d", "-i", key, path), capture_output=True, check=True).stdout
    assert gzip.decompress(decrypted) == (master.wal / name(0)).read_bytes()


def test_backup_records_the_segment_that_was_open_and_is_listed(master: Master, snapshot: Path) -> None:
    host = master.host
    master.write(0, 1)
    host.program("kublr", f'echo cut >{master.wal / name(2)}; cp {snapshot} "$4"')
    assert run(host, host.state / "backup-prod-1.sh") == 0
    metadata = read_metadata(host)
    assert (metadata.wal_series, metadata.wal_segment) == (master.series()[0].name, name(1))
    assert [window.is_live for window in master.status().windows] == [True]
    assert master.archive() == 0
    assert master.numbers() == [[0, 1]]
    archive = parse_archive(host.look("observe/wal_archive.sh", folder=master.folder).stdout.splitlines())
    coverage = archive.coverage(*list_local_backups(master.folder))
    assert coverage and coverage.window and coverage.window.is_live

    copy = shutil.copytree(master.folder, host.root / "copy")
    command = (sys.executable, "-m", "orchestrator", "backup", "list", str(copy))
    text = subprocess.run(command, capture_output=True, text=True, check=True).stdout
    assert ("unbroken" in text, "WAL: recoverable from " in text, "live" in text) == (True, True, False)
    (copy / "wal" / metadata.wal_series / f"{name(1)}.gz").unlink()
    (listed,) = json.loads(subprocess.run((*command, "--json"), capture_output=True, check=True).stdout)["backups"]
    assert (listed["wal"]["window"], listed["wal"]["gap"]["segment"]) == (None, name(1)[:16])


@WITHOUT_APPLETS
def test_host_without_gzip_is_not_ready(host: FakeHost) -> None:
    for program in ("stat", "getent", "cut", "grep", "readlink", "dirname", "df", "sed"):
        (host.programs / program).symlink_to(str(shutil.which(program)))
    assert host.look("backup/is_ready.sh", folder=host.root / "backups", wal="yes").returncode == 0
    host.environment["PATH"] = str(host.programs)
    assert host.look("backup/is_ready.sh", folder=host.root / "backups").returncode == 0
    refused = host.look("backup/is_ready.sh", folder=host.root / "backups", wal="yes")
    assert (refused.returncode, "gzip is not installed" in refused.stdout) == (1, True)


@pytest.mark.every_shell
@pytest.mark.parametrize("is_logged", [False, True])
def test_snapshot_whose_last_entry_is_not_in_the_wal_is_a_hole(master: Master, is_logged: bool) -> None:
    """The numbers have the bytes that a shell or grep could mistake: a newline, a backslash, and those of dash."""
    master.write(0, 1)
    assert master.archive() == 0
    master.add_backup(1, age_s=60)
    for term, index in ((10, 0x501), (0x5C, 0x4088), (0x25, 0x2AFF)):
        (master.host.member / f"snap/{term:016x}-{index:016x}.snap").touch()
        logged = index if is_logged else index - 1
        with (master.wal / name(1)).open("ab") as segment:
            segment.write(b"\0\x08\0\x10" + encode_varint(term) + b"\x18" + encode_varint(logged) + b"\n")
    assert master.archive() == 0
    for snap in master.host.member.glob("snap/*.snap"):
        snap.unlink()
    status = master.status()
    assert (status.has_live_window, status.gaps) == (is_logged, ())
