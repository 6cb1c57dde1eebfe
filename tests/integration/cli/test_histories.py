"""Points and `changes` with several backups, an archive of the WAL, and a restore in between."""

import gzip
import hashlib
import json
import shlex
import shutil
from itertools import pairwise
from pathlib import Path

import pytest

from harness import wal
from orchestrator.adapters.stores.age import encrypt_bytes, read_recipients
from orchestrator.core.backups.catalog import (
    FileFingerprint,
    ScheduledBackupMetadata,
    format_metadata,
    make_backup_name,
)
from orchestrator.core.replay.state import ReplayPosition, snapshot_buckets
from orchestrator.core.text import format_utc
from tests.integration.cli.command import run_forked
from tests.support.age_keys import make_age_key

KEPT = "data.kr-20200131t141000z-0000/wal"
BOTH = f"--wal {KEPT} --wal live"
SERIES, NEXT_SERIES = (f"backups/wal/00000{n}-20200131t14{n - 1}500z-{0:016x}" for n in (1, 2))
REFUSED = 3
PAST_S = -3653 * 86400
"""Ten years before ``wal.START_S``, because a backup that is dated in the future is refused."""


@pytest.fixture(autouse=True)
def _directory(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("backups").mkdir()


def run(line, code=0):
    result = run_forked(shlex.split(line), TZ="UTC", PATH="", COLUMNS="400")
    assert result.code == code, result.err
    return result


def history(start_s, prices, *, deletes=True):
    """Return 19 revisions: `prices` changes at 7, its namespace's deletion begins at 12, and the rest renews."""
    server = wal.ApiServer(wal.deleted_shop().values)
    seconds = iter(range(start_s, start_s + 100, 2))

    def renew_until(revision):
        while server.revision < revision:
            server.renew(PAST_S + next(seconds))

    renew_until(6)
    server.save("configmaps/shop/prices", prices)
    renew_until(11)
    if deletes:
        server.save("namespaces/shop", is_marked=True)
        server.delete("configmaps/shop/prices")
        server.delete("namespaces/shop")
    renew_until(19)
    return server


def segments(server, *first_revisions, **owner):
    """Return the files of a WAL in which a new segment begins at each of these revisions."""
    entries = wal.numbered([b""] * wal.BASE_INDEX + server.requests, 1)
    cuts = [0, *(revision + 5 for revision in first_revisions), len(entries)]
    parts = (wal.committed(entries[start:end]) for start, end in pairwise(cuts))
    return list(wal.wal_files(*parts, **owner).items())


def store(directory, files):
    Path(directory).mkdir(parents=True)
    for name, content in files:
        is_archive = directory.startswith("backups")
        Path(directory, name + ".gz" * is_archive).write_bytes(gzip.compress(content) if is_archive else content)


def back_up(server, revision, taken_s, member=1):
    """Store a scheduled backup, whose metadata has no revision."""
    buckets = snapshot_buckets(server.replay(), ReplayPosition(revision + 6, revision))
    database = wal.snapshot_bytes(buckets | {b"members": [(b"%d" % member, b'{"peerURLs":["http://m"]}')]})
    content, taken_at_utc = database + hashlib.sha256(database).digest(), format_utc(wal.START_S + PAST_S + taken_s)
    metadata = ScheduledBackupMetadata(
        **dict.fromkeys(("cluster", "host", "member", "etcd_version", "cluster_id"), "c"),
        taken_at_utc=taken_at_utc,
        shared_files={},
        encryption_keys=(),
        snapshot=FileFingerprint(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest()),
    )
    path = Path("backups", make_backup_name("c", taken_at_utc))
    path.with_suffix(".db").write_bytes(content)
    path.with_suffix(".json").write_text(format_metadata(metadata))
    return path.with_suffix(".db")


def restored_cluster(second, **owner):
    """Delete `shop` after a backup, and restore that backup. ``second`` is what happens then."""
    first = history(0, b"first")
    store(KEPT, segments(first))
    store("live", segments(second, **owner))
    return back_up(first, 4, -10)


def replayed(options, source="backups/"):
    """Return the base's revision, the one that was reached, the last WAL, and how many backups were tried in vain."""
    result = run(f"snapshot replay {source} --to out.db --json {options}")
    Path("out.db").unlink()
    replay = json.loads(result.out)["replay"]
    return replay["base_revision"], replay["revision"], replay["sources"][-1], result.err.count("trying an older")


def refusal(options, source="backups/"):
    return run(f"snapshot replay {source} --to out.db {options}", REFUSED).err


@pytest.mark.parametrize(
    ("point", "expected"),
    [
        ("before:namespace/shop", (9, 11, "live", 1)),
        ("7", (4, 7, "live", 2)),
        ("2020-01-31T14:00:04Z", (4, 8, "live", 1)),  # the second backup is dated before its last write
        ("end", (18, 19, "live", 0)),
    ],
)
def test_newest_backup_before_the_point_is_the_base(point, expected):
    server = history(0, b"first")
    store("live", segments(server))
    for revision, taken_s in ((4, -10), (9, 4.5), (16, 15), (17, 17), (18, 19)):
        back_up(server, revision, taken_s)
    assert replayed(f"--wal live --at {point}") == expected


def test_misspelt_name_does_not_try_every_backup():
    server = history(0, b"first")
    store("live", segments(server))
    back_up(server, 4, -10)
    back_up(server, 18, 19)
    error = refusal("--wal live --at before:namespace/shpo")
    assert "no deletion matches" in error and "trying an older" not in error


@pytest.mark.parametrize("owner", [{"member": 7, "cluster": 0xC2}, {}], ids=["new ids", "same ids"])
def test_deletion_after_a_restore_is_never_taken_for_the_one_before(owner):
    second = history(1000, b"second")
    base = restored_cluster(second, **owner)
    if not owner:  # only the count of the entries, which starts again, shows the restore
        shutil.rmtree("live")
        store("live", wal.wal_files(wal.committed(wal.numbered(second.requests, 1))).items())
    for source in ("backups/", base):
        error = refusal(f"{BOTH} --at before:namespace/shop", source)
        assert "is in live, after a restore" in error and "--at 11" in error
    assert "revision 11 is in live, after a restore" in refusal(f"{BOTH} --at 11")
    assert replayed(f"{BOTH} --at 11", base)[:3] == (4, 11, KEPT)


def test_backups_after_a_restore_lead_to_the_latest_deletion():
    second = history(1000, b"second")
    restored_cluster(second, member=7, cluster=0xC2)
    back_up(second, 6, 1002, member=7)
    back_up(second, 18, 1019, member=7)
    assert replayed(f"{BOTH} --at before:namespace/shop")[:3] == (6, 11, "live")
    assert replayed(f"{BOTH} --at 2020-01-31T14:00:04Z")[:3] == (4, 8, KEPT)


def test_deletion_before_a_restore_is_found_if_there_is_certainly_no_later_one():
    second = history(1000, b"second", deletes=False)
    restored_cluster(second, member=7, cluster=0xC2)
    back_up(second, 18, 1025, member=7)
    assert replayed(f"{BOTH} --at before:namespace/shop")[:3] == (4, 11, KEPT)
    shutil.rmtree("live")
    store("live", segments(second, 15, member=7, cluster=0xC2)[1:])
    assert "does not reach back" in refusal(f"{BOTH} --at before:namespace/shop")


def test_later_history_of_an_archive_counts_too():
    first = history(0, b"first")
    store(SERIES, segments(first))
    store(NEXT_SERIES, segments(history(1000, b"second"), member=7, cluster=0xC2))
    back_up(first, 4, -10)
    assert "after a restore" in refusal("--wal backups --at before:namespace/shop")
    assert deletions("--wal backups")[0] == ["2020-01-31T14:16:50Z"]


def deletions(options):
    document = json.loads(run(f"changes namespace/shop --deleted --json {options}").out)
    return [change["time_utc"] for change in document["changes"]], "; ".join(document["notes"])


DELETED = ["2020-01-31T14:00:10Z"]


@pytest.mark.parametrize(("first_live", "member"), [(3, 1), (2, 1), (0, 1), (3, 2), (2, 2)])
def test_changes_reads_the_archive_that_the_live_wal_continues(first_live, member):
    server = history(0, b"first")
    store(SERIES, segments(server, 8, 16, 18)[:3])
    store("live", segments(server, 8, 16, 18, member=member)[first_live:])
    assert deletions("--wal live --wal backups") == (DELETED, "")


def test_changes_continues_after_a_damaged_archived_segment_and_says_so():
    files = segments(history(0, b"first"), 8, 16, 18)
    store(SERIES, [(name, content.replace(b"first", b"First")) for name, content in files[:3]])
    store("live", files[3:])
    found, notes = deletions("--wal live --wal backups")
    assert found == DELETED
    assert f"{SERIES} was not read before entry 14" in notes and "damaged" in notes


def test_changes_says_that_an_encrypted_archive_was_not_read():
    identity, recipient = make_age_key(Path("key"))
    (name, content), live = segments(history(0, b"first"), 16)
    store(SERIES, [])
    encrypt_bytes(gzip.compress(content), Path(SERIES, f"{name}.gz.age"), read_recipients([recipient]))
    store("live", [live])
    found, notes = deletions("--wal live --wal backups")
    assert not found and "--identity FILE" in notes
    assert deletions(f"--wal live --wal backups --identity {identity}") == (DELETED, "")


@pytest.mark.parametrize("live_from", [10, 16])
def test_changes_does_not_join_histories_with_the_same_ids(live_from):
    first = segments(history(0, b"first"), 16)
    store(SERIES, first[:1])
    store(KEPT, first)
    store("live", segments(history(1000, b"second", deletes=False), live_from)[1:])
    found, notes = deletions(f"{BOTH} --wal backups")
    assert not found
    assert f"{SERIES} was not read (archived before a restore" in notes and f"{KEPT} was not read" in notes


def test_earlier_value_is_taken_from_the_backup_before_an_abandoned_one():
    *unchanged, (key, _) = wal.deleted_shop().values
    edit = (key, wal.sample_object("configmaps/shop/old", b"abandoned"))
    abandoned = wal.ApiServer([*unchanged, (b"/registry/other", b"x"), edit])  # compacted after the edit
    abandoned.renew(PAST_S)
    live = history(1000, b"live", deletes=False)
    live.delete("configmaps/shop/old")
    live.renew(PAST_S + 1100)
    store("live", segments(live))
    back_up(live, 4, -10)
    back_up(abandoned, 6, 0)
    result = run("changes --wal live --snapshot backups/ --diff")
    assert "name: old" in result.out
    assert "earlier value" not in result.out
