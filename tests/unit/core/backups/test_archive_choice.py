"""Which secrets archives a backup relies on."""

from orchestrator.core.backups.archive_choice import (
    SnapshotTime,
    is_of_other_cluster,
    needed_archives,
    parse_archive_names,
)
from orchestrator.core.backups.catalog import describe_stored_backup
from orchestrator.core.backups.host_files import ArchiveMetadata

NAMES = [f"prod-1-2026110{day}t000000z" for day in range(1, 5)]


def test_backup_without_an_archive_keeps_that_of_the_backup_before_it():
    files = [f"{NAMES[index]}.secrets.tar.age" for index in (0, 1, 3)]
    backups = [describe_stored_backup(f"{name}.db.age", 1, b"") for name in NAMES]
    archives = parse_archive_names([*files, "prod-1-b-20261102t120000z.secrets.tar.age"], "prod-1")
    assert needed_archives(archives, backups, expired=NAMES[:2]) == set(files[1:])
    assert needed_archives(archives, backups, expired=NAMES[:3]) == set(files[2:])


def test_archive_of_a_master_that_was_reinstalled_does_not_fit():
    about = ArchiveMetadata(cluster="prod-1", taken_at_utc="", folders={}, shared_files={"/ca": "a", "/keys": "b"})
    assert is_of_other_cluster(about, SnapshotTime(0, {"/ca": "x", "/keys": "y"}))
    assert not is_of_other_cluster(about, SnapshotTime(0, {"/ca": "a", "/keys": "y"}))
    assert not is_of_other_cluster(about, SnapshotTime(0))
