"""Backups in subdirectories are found, no cluster is guessed, and whatever is skipped is reported."""

import gzip
import os
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from obstore.store import MemoryStore

from harness.wal import base_buckets, snapshot_bytes
from orchestrator.adapters.stores import objects
from orchestrator.adapters.stores.codec import CodecOptions
from orchestrator.adapters.stores.directory import BackupDirectory, find_other_writer
from orchestrator.app.backups import take
from orchestrator.app.backups.listing import list_backups
from orchestrator.app.session.session import Session
from orchestrator.app.sources import survey
from orchestrator.app.sources.catalog import newest_backup_at, survey_at
from orchestrator.app.sources.foreign import read_in_order
from orchestrator.app.sources.locate import locate_snapshot
from orchestrator.core.backups.catalog import describe_backup, format_metadata, make_backup_name
from orchestrator.core.backups.locations import LocalLocation, parse_snapshot
from orchestrator.core.report.backups.results import BackupResult
from orchestrator.errors import RefusedError, UsageError
from tests.support.builders import inventory, masters, snapshot_facts
from tests.support.cron_snapshots import cron_snapshot

SNAPSHOT = snapshot_bytes(base_buckets())


@pytest.fixture(autouse=True)
def _in_empty_directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def write(name, content=SNAPSHOT, modified_s=1):
    path = Path("b", name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)
    os.utime(path, (modified_s, modified_s))


def write_own(directory, cluster, day):
    at_utc = f"2020-01-0{day}T03:00:00Z"
    name = directory + make_backup_name(cluster, at_utc)
    facts = snapshot_facts(1).model_copy(update={"size_bytes": len(SNAPSHOT)})
    metadata = describe_backup(cluster, at_utc, masters(1, quorum=True)["master-1"], facts)
    write(f"{name}.db")
    write(f"{name}.json", format_metadata(metadata).encode())
    return f"b/{name}.db"


async def locate(typed="b/"):
    return str(await locate_snapshot(parse_snapshot(typed), Session(None, needs_hosts=False)))


async def refusal():
    with pytest.raises(UsageError) as raised:
        await locate()
    return raised.value


async def listing():
    return (await list_backups("b", Session(None, needs_hosts=False))).document()


async def test_open_directory_is_named_before_a_restore_refuses_it(tmp_path, monkeypatch, capsys):
    file = write_own("", "prod", 1)
    for path in (Path(file), Path("b"), tmp_path):  # as in WSL's /mnt/c
        path.chmod(0o777)
    cause = f"{tmp_path} has owner uid {os.getuid()}, mode 777"

    monkeypatch.setattr(take, "back_up", AsyncMock(return_value=BackupResult(file, Mock(), (), {})))
    monkeypatch.setattr(take, "new_run_id", Mock())
    session = Mock(cluster=AsyncMock())
    result = await take.take_backup(take.BackupRequest(LocalLocation("b"), CodecOptions()), session)
    assert cause in result.writer_warning

    await listing()
    assert cause in " ".join(capsys.readouterr().err.split())

    declared = inventory().model_copy(update={"cluster": "prod"})
    assert str(await locate_snapshot(parse_snapshot("b/"), Session(declared=declared, only_checks=True))) == file
    assert cause in " ".join(capsys.readouterr().err.split())
    with pytest.raises(RefusedError):
        await locate_snapshot(parse_snapshot("b/"), Session(declared=declared))


@pytest.mark.parametrize(("sudo_gid", "is_own"), [("1234", True), ("99", False), ("", False)])
def test_group_of_the_user_behind_sudo_may_write(monkeypatch, sudo_gid, is_own):
    write("a.db")
    monkeypatch.setenv("SUDO_UID", "1234")
    monkeypatch.setenv("SUDO_GID", sudo_gid)
    monkeypatch.setattr(Path, "lstat", lambda _: Mock(st_uid=1234, st_gid=1234, st_mode=0o100664))
    monkeypatch.setattr(os, "getgid", lambda: 0)
    assert (find_other_writer(Path("b/a.db")) is None) == is_own


@pytest.mark.parametrize(
    "layout", ["etcd-2026-12-{}-02-00-01/snapshot.db", "2026/12/{}/etcd", "a/202612{}T0300Z/s.db", "2026-12-30_12:{}/s"]
)
async def test_newest_date_is_suggested_even_after_a_copy(layout):
    old, new = map(layout.format, (29, 30))
    write(old, modified_s=2)
    write(new)
    assert [backup.file for backup in (await listing()).backups] == [new, old]
    assert await locate((await refusal()).next_step.replaced_value[1]) == f"b/{new}"


@pytest.mark.parametrize("layout", ["0{}-12-2026/s.db", "179000000{}/s.db"])
async def test_other_dates_are_ordered_by_modification(layout):
    write(layout.format(1), modified_s=2)
    write(layout.format(2))
    assert (await refusal()).next_step.replaced_value[1] == f"b/{layout.format(1)}"


@pytest.mark.parametrize("layout", ["prod-{}/2026-12-30/snapshot.db", "2026-12-30/prod-{}.db"])
async def test_no_file_is_suggested_among_possible_clusters(layout):
    write(layout.format(1))
    write(layout.format(2))
    assert (await refusal()).next_step.command == "backup list"


async def test_lone_snapshot_in_a_subdirectory_is_only_suggested():
    write("staging/snapshot.db")
    write("staging/member/snap/db")
    assert (await refusal()).next_step.replaced_value == ("b/", "b/staging/snapshot.db")


EVENTS = snapshot_bytes(base_buckets([(b"/registry/events/default/a", b"x")]))


@pytest.mark.parametrize("name", ["events.db", "zz.db"])
@pytest.mark.parametrize("is_encrypted", [False, True])
async def test_snapshot_of_a_second_etcd_is_no_candidate(name, is_encrypted):
    encrypted = snapshot_bytes(base_buckets([(b"/registry/namespaces/default", b"k8s:enc:aescbc:v1:key1:x")]))
    write("main.db", encrypted if is_encrypted else cron_snapshot(1))
    write(name, EVENTS, modified_s=2)
    assert await locate() == "b/main.db"


async def test_newest_main_snapshot_is_suggested_among_dated_pairs():
    for day in (1, 2):
        write(f"2020-01-0{day}/main.db", cron_snapshot(day))
        write(f"2020-01-0{day}/events.db", EVENTS, modified_s=2)
    assert (await refusal()).next_step.replaced_value[1] == "b/2020-01-02/main.db"


async def test_metadata_decides_in_subdirectories():
    write_own("z/", "prod", 1)
    newest = write_own("a/", "prod", 2)
    assert await locate() == newest
    write_own("c/", "test", 3)
    assert "backups of prod, test" in (await refusal()).message
    assert str((await newest_backup_at(LocalLocation("b"), "prod"))[0]) == newest
    with pytest.raises(UsageError, match=r"c/test-.*: a backup of test"):
        await newest_backup_at(LocalLocation("b"), "other")


async def test_backup_that_was_moved_aside_is_neither_chosen_nor_given_to_retention():
    direct = write_own("", "prod", 1)
    write_own("aside/", "prod", 2)
    assert await locate() == direct
    assert len(await BackupDirectory(Path("b")).list_backups("prod")) == 1
    document = await listing()
    assert len(document.backups) == 1
    assert len(document.other_backups) == 1


async def test_everything_that_is_skipped_is_reported():
    names = ["day/etcd.gz", "notes", "s.db.part", ".s"]
    for name in names:
        write(name, b"text")
    write(names[0], gzip.compress(b"Salted__12345678"))
    write("1/2/3/4/5/6/s.db")
    skipped = (await listing()).skipped
    assert skipped.keys() == {*names, "1/2/3/4/5/6/"}
    message = (await refusal()).message
    assert all(name in message for name in skipped)
    assert "openssl" in message


async def test_limit_leaves_the_oldest_directories_and_says_so(monkeypatch):
    monkeypatch.setattr(survey, "_MAX_DIRECTORIES", 2)
    write("2026-12-29/s.db")
    write("2026-12-30/s.db")
    assert "skipped 2026-12-29/: not searched" in (await refusal()).message


@pytest.mark.parametrize("prefix", ["", "etcd/"])
async def test_prefixes_of_a_bucket_are_searched(prefix, monkeypatch):
    bucket = MemoryStore()
    bucket.put(f"{prefix}2026/12/29/s.db", SNAPSHOT)
    bucket.put(f"{prefix}2026/12/30/day 2", SNAPSHOT)
    monkeypatch.setattr(objects, "open_client", lambda *_: bucket)
    found = await list_backups(f"s3://bucket/{prefix}", Session(None, needs_hosts=False))
    assert [backup.file for backup in found.backups] == ["2026/12/30/day 2", "2026/12/29/s.db"]


@pytest.mark.parametrize("old", ["etcd-31-12-2025.db", "etcd-12.31.2025.db"])
async def test_a_day_above_12_shows_the_order_of_the_fields(old):
    write(old, modified_s=2)
    write("etcd-01-01-2026.db")
    assert (await refusal()).next_step.replaced_value[1] == "b/etcd-01-01-2026.db"


async def test_leases_outweigh_revisions_and_file_times_and_a_truncated_file_is_skipped():
    write("fri.db", cron_snapshot(3)[:-5000], modified_s=3)
    write("wed.db", cron_snapshot(1, writes=9), modified_s=2)
    write("thu.db", cron_snapshot(2))
    error = await refusal()
    assert error.next_step.replaced_value[1] == "b/thu.db"
    assert "skipped fri.db" in error.message


async def test_content_tells_clusters_apart():
    write("a.db", cron_snapshot(1))
    write("b.db", cron_snapshot(2, uid="other"))
    assert (await refusal()).next_step.command == "backup list"


async def test_files_beyond_the_time_limit_are_reported():
    _, (skipped,) = await read_in_order(["a.db"], pytest.fail, limit_s=0)
    assert "not read" in skipped.reason


async def test_search_of_a_missing_directory_fails_and_creates_nothing():
    with pytest.raises(UsageError, match="cannot read backups: No such file"):
        await survey_at(LocalLocation("backups"), None, ())
    assert not Path("backups").exists()
