"""The pieces of the open segment, from the archiver through the uploader to the monitor and a replay."""

import contextlib
import fcntl
import gzip
import json
import os
import random
import shlex
import shutil
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.adapters.stores.directory import list_local_backups
from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.backups.wal_archive import latest_recoverable_s, uploaded_archive
from orchestrator.core.backups.wal_pieces import Piece, parse_piece
from orchestrator.core.replay.sources import WalPlace, parse_wal_listing
from tests.integration.cli.command import run_forked
from tests.integration.templates.archiving_master import GIB_IN_KIB, Master, disk, name
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import run
from tests.support.age_keys import make_age_key

STORE = 'store "$NAME" "$FILE"'
NEW_FILES_ONLY = '[ ! -e "{0}/$1" ] && mkdir -p "{0}/$(dirname "$1")" && cp "$2" "{0}/$1"'
HEALTHY = """echo '{"health":"true"}'"""
BLOCK = 4096


@pytest.fixture
def master(host: FakeHost) -> Iterator[Master]:
    host.program("store", NEW_FILES_ONLY.format(host.root / "copy"))
    master = Master(host, host.member / "wal").install(upload=STORE)
    host.program("curl", HEALTHY)
    master.write(0)
    os.truncate(master.wal / name(0), 500 * BLOCK)
    with (host.member / "snap/db").open("w") as database:
        fcntl.flock(database, fcntl.LOCK_EX)  # as a running etcd does
        yield master


def write_at(master: Master, offset: int, content: bytes) -> None:
    with max(master.wal.glob("*.wal")).open("r+b") as segment:
        segment.seek(offset)
        segment.write(content)


def archive(master: Master) -> Piece:
    assert master.archive() == 0
    return parse_piece(master.piece_names()[-1].removeprefix("wal/"))


def upload(master: Master, exit_code: int = 0) -> list[str]:
    earlier = len(master.host.calls)
    assert run(master.host, master.host.state / "upload-prod-1.sh") == exit_code
    return [call.split()[1] for call in master.host.calls[earlier:] if call.startswith("store ")]


def uploaded_until_s(master: Master) -> int | None:
    files = [master.host.state / f"{job}-prod-1.sh" for job in ("backup", "wal", "upload")]
    schedule = read_schedule(master.name, master.host.look("observe/timer.sh", files=files).stdout)
    copy = uploaded_archive(schedule.uploaded, schedule.archiver.archive)
    return latest_recoverable_s(list_local_backups(master.folder), copy)


def laid_over(master: Master) -> bytes:
    content = bytearray()
    for path in master.pieces():
        content[int(path.name.split("-")[1]) :] = gzip.decompress(path.read_bytes())
    return bytes(content)


@pytest.mark.every_shell
def test_pieces_have_what_was_written_and_none_of_the_preallocated_zeros(master: Master) -> None:
    rng = random.Random(1)
    end = 100
    for content in (rng.randbytes(3 * BLOCK), bytes(300_000) + b"after a value of zeros", b""):
        write_at(master, end, content)
        end += len(content)
        archive(master)
        assert laid_over(master) == (master.wal / name(0)).read_bytes()[: (end // BLOCK + 1) * BLOCK]
    assert [path.name.split("-")[1] for path in master.pieces()] == ["0", str(3 * BLOCK), str(end // BLOCK * BLOCK)]
    assert master.host.calls[-1] == "systemctl start --no-block orchestrator-upload-prod-1.service"


@pytest.mark.parametrize("event", ["rewritten tail", "shorter tail", "deleted piece", "other destination"])
def test_segment_is_copied_from_its_beginning_again(master: Master, event: str) -> None:
    write_at(master, 100, b"a" * 5 * BLOCK)
    archive(master)
    archive(master)
    if event == "rewritten tail":
        write_at(master, 4 * BLOCK, b"b" * 3 * BLOCK)
    elif event == "shorter tail":
        write_at(master, 2 * BLOCK, bytes(4 * BLOCK))
    elif event == "deleted piece":
        master.pieces()[-1].unlink()
    else:
        master.install(upload=f"{STORE} elsewhere")
    piece = archive(master)
    assert (piece.counter, piece.offset, len(master.pieces())) == (3, 0, 1)
    assert laid_over(master).rstrip(b"\0") == (master.wal / name(0)).read_bytes().rstrip(b"\0")


def test_small_piece_needs_only_its_own_room_beyond_the_reserve(master: Master) -> None:
    assert master.archive(disk(100, 15 * GIB_IN_KIB + 3)) == 1
    assert master.pieces() == []
    assert master.archive(disk(100, 15 * GIB_IN_KIB + 4)) == 0


def test_after_an_outage_the_newest_backup_and_then_its_wal_are_uploaded_in_order(master: Master) -> None:
    first = archive(master)
    master.add_backup(0, age_s=900)
    upload(master)
    assert uploaded_until_s(master) == first.time_s - 4
    master.host.program("store", "exit 1")
    master.write(1, 2, 3)
    archive(master)
    missed, newest = master.add_backup(1, age_s=600), master.add_backup(2, age_s=300)
    upload(master, 1)
    last = archive(master)
    assert {path.parent.name for path in master.pieces()} == {name(3).removesuffix(".wal")}
    upload(master, 1)
    series = f"wal/{master.series()[0].name}"
    master.host.program("store", "true")
    wal = [f"{series}/{name(1)}.gz", f"{series}/{name(2)}.gz", *master.piece_names()]
    names = upload(master)
    assert names[:6] == [newest.name, newest.with_suffix(".json").name, *wal]
    assert {f"{series}/{name(0)}.gz", missed.name} < set(names[6:])
    assert uploaded_until_s(master) == last.time_s - 4


def test_uploaded_time_survives_a_segment_that_closes_while_the_destination_is_down(master: Master) -> None:
    piece = archive(master)
    master.add_backup(0, age_s=900)
    upload(master)
    master.host.program("store", "exit 1")
    master.write(1)
    archive(master)
    upload(master, 1)
    assert uploaded_until_s(master) == piece.time_s - 4


def test_piece_that_is_stored_during_a_backlog_goes_first(master: Master) -> None:
    archive(master)
    oldest, old, _ = (master.add_backup(0, age_s) for age_s in (90, 60, 30))
    master.host.program("store", f'[ "$1" != {old.name} ] || sh {master.host.root}/archiver.sh')
    names = upload(master)
    assert names[3:5] == [old.name, master.piece_names()[1]]
    assert oldest.name in names


def test_member_without_a_quorum_does_not_advance_the_uploaded_time(master: Master) -> None:
    master.host.program("curl", """echo '{"health":"false"}'""")
    assert not archive(master).had_quorum
    backup = master.add_backup(0, age_s=900)
    upload(master)
    assert uploaded_until_s(master) == list_local_backups(backup.parent)[0].taken_at_s


@pytest.mark.every_shell
def test_wal_that_etcd_has_left_behind_does_not_advance_the_uploaded_time(master: Master) -> None:
    assert archive(master).had_quorum
    database = master.host.member / "snap/db"
    database.rename(master.host.root / "new-disk.db")
    database.touch()
    assert not archive(master).had_quorum


@pytest.mark.every_shell
def test_piece_that_the_destination_has_kept_but_not_confirmed_is_replaced(master: Master) -> None:
    archive(master)
    master.add_backup(0, age_s=900)
    upload(master)
    cut = archive(master)
    (master.host.root / "copy/wal" / cut.name).write_bytes(b"cut")
    upload(master, 1)
    assert f"wal/{cut.name}" in master.piece_names(), "the destination may only be down"
    archive(master)
    upload(master, 1)
    whole = archive(master)
    assert upload(master) == [f"wal/{whole.name}"]
    assert (whole.offset, uploaded_until_s(master)) == (0, whole.time_s - 4)


def test_round_of_older_files_ends_although_pieces_keep_arriving(master: Master) -> None:
    archive(master)
    oldest, old, _ = (master.add_backup(0, age_s) for age_s in (90, 60, 30))
    upload(master)
    master.install(upload=f"{STORE} edited")
    slow_refusal = f"sh {master.host.root}/archiver.sh; exit 1"
    master.host.program("store", f"case $1 in {old.name} | {oldest.name}) {slow_refusal} ;; esac")
    assert upload(master).count(old.name) == 1


def test_renewal_during_an_outage_keeps_the_uploaded_time(master: Master) -> None:
    piece = archive(master)
    master.add_backup(0, age_s=900)
    upload(master)
    archive(master)
    master.install(upload=STORE).host.program("store", "exit 1")
    upload(master, 1)
    assert uploaded_until_s(master) == piece.time_s - 4


def test_copy_of_a_whole_directory_without_pieces_is_not_dated_by_its_files(master: Master) -> None:
    master.write(1, age_s=600)
    archive(master)
    backup = master.add_backup(0, age_s=900)
    copy = master.host.root / "copy"
    shutil.copytree(master.folder, copy, ignore=shutil.ignore_patterns("pieces"), copy_function=shutil.copy)
    status = json.loads(run_forked(("backup", "status", copy, "--json")).out)
    assert status["recoverable_until_s"] == list_local_backups(backup.parent)[0].taken_at_s


def test_markers_are_uploaded_before_the_pieces_with_their_time_in_their_name(master: Master) -> None:
    archive(master)
    master.add_backup(0, age_s=900)
    (series,) = master.series()
    at_s = int(time.time()) - 600
    for marker in (f".hole.{name(0)}", ".lost"):  # as format 6 has left them
        (series / marker).touch()
        os.utime(series / marker, (at_s, at_s))
    archive(master)
    hole = f"hole.{name(0)}.{time.strftime('%Y%m%dt%H%M%Sz', time.gmtime(at_s))}"
    assert upload(master)[2:] == [f"wal/{series.name}/{hole}", f"wal/{series.name}/lost", *master.piece_names()]
    status = json.loads(run_forked(("backup", "status", master.host.root / "copy", "--json")).out)
    assert status["recoverable_until_s"] < at_s


@pytest.mark.every_shell
def test_master_lists_its_pieces_once_the_segment_itself_is_gone(master: Master) -> None:
    host = master.host
    archive(master)

    def listed() -> list[tuple[WalPlace, int]]:
        values = {"data": host.member.parent, "member": host.member, "state": host.state, "cluster": "prod-1"}
        sources = parse_wal_listing(master.name, host.look("observe/wal.sh", **values).stdout)
        return [(source.kind, len(source.segments[-1].pieces)) for source in sources]

    assert listed() == [(WalPlace.LIVE, 0)]
    master.wal.rename(host.root / "elsewhere")
    assert listed() == [(WalPlace.ARCHIVE, 1)]


def replay_copy(copy: Path, point: str, target: Path, *options: str) -> tuple[int, str, int]:
    """Return the exit code, the error and, if it has succeeded, the revision."""
    target.unlink(missing_ok=True)
    argv = ["snapshot", "replay", f"{copy}/", "--wal", f"{copy}/", "--at", point, "--to", str(target), "--json"]
    result = run_forked([*argv, *options], PATH="")
    document = json.loads(result.out)
    return result.code, result.out, document.get("replay", {}).get("revision", 0)


def test_copy_of_two_real_members_has_every_write_but_the_last_and_survives_faults(host: FakeHost) -> None:
    copy, end = host.root / "copy", host.root / "end.db"
    cluster = snapshots.members("etcd0", "etcd1", "etcd2")
    hosts = [FakeHost(host.root / member.name, host.shell).prepare() for member in cluster]
    revisions = {}
    with contextlib.ExitStack() as stack:
        for member, each in zip(cluster, hosts, strict=True):
            flags = snapshots.DEFAULT_TIMEOUT_FLAGS
            stack.enter_context(snapshots.running(member, each.member.parent, *flags, cluster=cluster))
        snapshots.wait_for_cluster_version(cluster[0])
        masters = []
        for number, (member, each) in enumerate(zip(cluster[:2], hosts, strict=False), 1):
            each.program("store", NEW_FILES_ONLY.format(copy))
            etcdctl = shlex.join((str(snapshots.ETCDCTL), f"--endpoints={member.client_url}"))
            each.program("kublr", f'{etcdctl} snapshot save "$4"')
            masters.append(Master(each, each.member / "wal", f"master-{number}", member.client_url))
            masters[-1].install(upload=STORE)
        revision = 2
        snapshots.put(cluster[0], "/registry/numbers/first", b"before the backup")
        assert run(hosts[0], hosts[0].state / "backup-prod-1.sh") == 0
        for turn in range(5):
            master, member = masters[turn % 2], cluster[turn % 2]
            for value in (bytes(300_000), random.Random(turn).randbytes(9000), b"third", b"fourth", b"last"):
                revision += 1
                snapshots.put(member, f"/registry/numbers/{revision}", value)
            newest = archive(master)
            revisions[copy / "wal" / newest.name] = revision - 1  # only the next write marks the last as committed
            upload(master)
    pieces = list(revisions)
    assert newest.had_quorum
    assert replay_copy(copy, "end", end)[2] >= revision - 1
    status = run_forked(("backup", "status", copy, "--nagios"))
    assert status.code == 0, status.out

    cut = copy / "wal" / newest.series / f"{pieces[-1].parent.name}.wal.gz"  # as if its upload had just begun
    cut.parent.mkdir()
    for content in (pieces[0].read_bytes()[:200], b""):
        cut.write_bytes(content)
        assert replay_copy(copy, str(revision - 1), end)[2] == revision - 1
    cut.unlink()

    pieces[2].unlink()  # The second master's next piece has its entries.
    assert replay_copy(copy, "end", end)[2] >= revision - 1

    os.truncate(pieces[3], 100)
    code, error, _ = replay_copy(copy, "end", end)
    assert code == 3
    offered = json.loads(error)["next"].rpartition("--at ")[2].split()[0]
    assert revisions[pieces[1]] <= int(offered) < revisions[pieces[2]]
    assert replay_copy(copy, offered, end)[2] == int(offered)
    assert "a piece of segment" in run_forked(("backup", "status", copy, "--nagios")).out

    shutil.copy(pieces[1], pieces[0])
    assert replay_copy(copy, "2", end)[2] == 2


@pytest.mark.full
@pytest.mark.parametrize("seed", range(2))
def test_encrypted_copy_has_every_acknowledged_write_across_crashes_and_segments(host: FakeHost, seed: int) -> None:
    rng = random.Random(seed)
    copy = host.root / "copy"
    key, recipient = make_age_key(host.root / "key.txt")
    (member,) = snapshots.members("etcd0")
    host.program("store", NEW_FILES_ONLY.format(copy))
    host.program("kublr", f'{snapshots.ETCDCTL} --endpoints={member.client_url} snapshot save "$4"')
    master = Master(host, host.member / "wal", client_url=member.client_url)
    revision = 1
    for life in range(3):
        process = snapshots.start(member, host.member.parent)
        try:
            wait_until_healthy(member)
            if life == 0:
                snapshots.wait_for_cluster_version(member)
                master.install(recipient, upload=STORE)
                assert run(host, host.state / "backup-prod-1.sh") == 0
            for filler_mb in rng.sample([0, 0, 25], 3):
                for _ in range(filler_mb):  # This fills a segment without growing the database.
                    snapshots.delete(member, "x" * 1_000_000)
                revision += 1
                snapshots.put(member, f"/registry/numbers/{revision}", rng.choice([bytes(300_000), b"short"]))
                archive(master)
                upload(master)
        finally:
            process.kill()
            process.wait()
    assert master.numbers()[0], "no segment was closed"
    assert replay_copy(copy, "end", host.root / "end.db", "--identity", str(key))[2] == revision


def wait_until_healthy(member: snapshots.Member) -> None:
    argv = ("curl", "-fs", "--noproxy", "*", "--retry", "30", "--retry-all-errors", "--retry-delay", "1")
    subprocess.run((*argv, f"{member.client_url}/health"), check=True, capture_output=True)
