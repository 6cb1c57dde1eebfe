"""Backup names, retention, selection of the latest backup, and the choice of the source member."""

import io
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from rich.console import Console

from orchestrator.adapters.screen.backup_tables import print_backups
from orchestrator.core.backups.catalog import (
    BackupMetadata,
    FileFingerprint,
    ScheduledBackupMetadata,
    StoredBackup,
    backup_candidates,
    describe_backup,
    describe_stored_backup,
    format_metadata,
    is_backup_of,
    make_backup_name,
    metadata_path_for,
    newest_good_backup,
)
from orchestrator.core.backups.foreign import has_own_backups
from orchestrator.core.backups.retention import backups_to_remove
from orchestrator.core.checks.backup_metadata import check_changes_since_backup
from orchestrator.core.model.finding import Severity
from orchestrator.core.report.backups.results import BackupList, BackupResult, backup_rows, describe_backup_checks
from orchestrator.errors import RefusedError, UsageError, suggest_command
from tests.support.builders import altered, inventory, masters, membership, snapshot_facts

DAY_S = 86_400.0
NOW_S = 100 * DAY_S


def aged(*days: float, good: bool = True) -> list[StoredBackup]:
    return [StoredBackup(f"backup-{age}", NOW_S - age * DAY_S, good) for age in days]


def test_backup_names_round_trip() -> None:
    name = make_backup_name("prod-1", "2026-11-23T03:00:07Z")
    assert name == "prod-1-20261123t030007z"
    for suffix in (".db", ".db.gz", ".db.zst", ".db.age", ".db.zst.age"):
        backup = describe_stored_backup(f"{name}{suffix}", 0, b"")
        assert (backup.name, backup.taken_at_s, metadata_path_for(backup.file)) == (name, 1795402807.0, f"{name}.json")
        assert is_backup_of(backup.file, "prod-1")
        assert not is_backup_of(backup.file, "prod")
        assert not is_backup_of(backup.file, "prod-1-2")
    assert is_backup_of("notes.db", "") and not is_backup_of("notes.db", "notes")
    assert not [file for file in (f"{name}.json", f"{name}.db.part", ".db", name) if is_backup_of(file, "")]


def stored(day: int, *, cluster: str = "prod-1", uid: str | None = "one", size_bytes: int = 100) -> StoredBackup:
    """Return a backup of 100 bytes, as a store lists it."""
    at_utc, host_facts = f"2026-11-{day}T03:00:07Z", masters(1, quorum=True)["master-1"]
    snapshot = snapshot_facts(1, size_bytes=100).model_copy(update={"kube_system_uid": uid})
    metadata = describe_backup(cluster, at_utc, host_facts, snapshot)
    return describe_stored_backup(
        f"{make_backup_name(cluster, at_utc)}.db", size_bytes, format_metadata(metadata).encode()
    )


LATER_S = stored(30).taken_at_s
LIST_COMMAND = suggest_command("backup list", "here")
LISTED = (stored(23), stored(25, size_bytes=99), describe_stored_backup("notes.db", 2048, b""))


def test_newest_good_backup_of_this_cluster_is_selected() -> None:
    foreign = stored(26, cluster="prod-2", uid="two")
    backups = [*LISTED, stored(24, uid=None), foreign]
    assert newest_good_backup(backups, "prod-1", "here", LIST_COMMAND, LATER_S).name == "prod-1-20261124t030007z"
    assert newest_good_backup(backups, "prod-2", "here", LIST_COMMAND, LATER_S) == foreign
    with pytest.raises(UsageError, match="no good backup of prod-3 in here"):
        newest_good_backup(backups, "prod-3", "here", LIST_COMMAND, LATER_S)


def test_two_clusters_with_one_name_are_refused() -> None:
    with pytest.raises(UsageError, match="two clusters named prod-1 have backups in here") as refused:
        newest_good_backup([stored(23), stored(24, uid="two")], "prod-1", "here", LIST_COMMAND, LATER_S)
    assert refused.value.next_step == LIST_COMMAND


def test_clusters_of_scheduled_backups_are_distinguished_by_shared_files() -> None:
    """A master cannot read the snapshot's pages, so the metadata that it writes has no cluster ID."""

    def scheduled(day: int, *hashes: str) -> StoredBackup:
        backup = stored(day)
        assert isinstance(backup.metadata, BackupMetadata)
        fields = {
            **backup.metadata.model_dump(exclude={"packed"}),
            "snapshot": FileFingerprint(size_bytes=100, sha256="0"),
        }
        fields["shared_files"] = {f"/etc/kubernetes/pki/{number}": sha256 for number, sha256 in enumerate(hashes)}
        return replace(backup, metadata=ScheduledBackupMetadata.model_validate(fields))

    newer, older = scheduled(25, "ca", "new key"), scheduled(24, "ca", "old key")
    assert newest_good_backup([older, newer, scheduled(23)], "prod-1", "here", LIST_COMMAND, LATER_S) == newer
    with pytest.raises(UsageError, match="two clusters named prod-1"):
        newest_good_backup(
            [older, newer, scheduled(23, "other ca", "other key")], "prod-1", "here", LIST_COMMAND, LATER_S
        )


def test_listing_is_newest_first_and_shows_what_was_checked() -> None:
    assert backup_rows(()) == ()
    title, *rows = backup_rows(LISTED)
    assert list(title) == ["TAKEN", "CLUSTER", "KUBERNETES", "REVISION", "KEYS", "SIZE", "CHECKED", "NAME"]
    assert [row[0] for row in rows] == ["2026-11-25T03:00:07Z", "2026-11-23T03:00:07Z", "?"]
    assert [row[-1] for row in rows] == [f"{backup.name}.db" for backup in (LISTED[1], LISTED[0], LISTED[2])]
    assert [describe_backup_checks(backup) for backup in LISTED] == [
        "every page",
        "no: its size has changed",
        "no facts",
    ]


def test_listing_shows_the_versions_of_kubernetes() -> None:
    metadata = LISTED[0].metadata.model_copy(update={"kubernetes_versions": ("1.33.4", "1.34.3")})
    backups = (replace(LISTED[0], metadata=metadata), LISTED[2])
    assert [row[2] for row in backup_rows(backups)] == ["KUBERNETES", "1.33.4,1.34.3", "?"]
    listed = BackupList("here", backups).document().backups
    assert [backup.kubernetes_versions for backup in listed] == [("1.33.4", "1.34.3"), ()]


def test_listing_fits_80_columns() -> None:
    console = Console(file=io.StringIO(), width=80)
    print_backups(console, BackupList("here", LISTED))
    lines = console.file.getvalue().splitlines()
    assert max(map(len, lines)) <= 80
    assert lines[::3] == [row[-1] for row in backup_rows(LISTED)[1:]]


def test_retention_by_count_and_age() -> None:
    backups = aged(1, 2, 3, 10)
    assert backups_to_remove(backups, max_count=None, max_age_days=None, now_s=NOW_S) == ()
    assert backups_to_remove(backups, max_count=2, max_age_days=None, now_s=NOW_S) == ("backup-10", "backup-3")
    assert backups_to_remove(backups, max_count=None, max_age_days=2.5, now_s=NOW_S) == ("backup-10", "backup-3")
    assert backups_to_remove(backups, max_count=3, max_age_days=1.5, now_s=NOW_S) == (
        "backup-10",
        "backup-2",
        "backup-3",
    )


def test_newest_good_backup_is_kept_at_any_age() -> None:
    assert backups_to_remove(aged(40, 50), max_count=1, max_age_days=30, now_s=NOW_S) == ("backup-50",)
    assert backups_to_remove([*aged(1, good=False), *aged(40, 50)], max_count=1, max_age_days=30, now_s=NOW_S) == (
        "backup-50",
    )


def test_clock_that_is_a_year_ahead_removes_no_backup() -> None:
    for ahead in (aged(0), aged(0, 1, 2)):
        assert backups_to_remove([*ahead, *aged(365, 366, 367)], max_count=None, max_age_days=30, now_s=NOW_S) == ()
    assert backups_to_remove([*aged(-365), *aged(1, 31)], max_count=None, max_age_days=30, now_s=NOW_S) == (
        "backup-31",
    ), "retention resumes once the clock is corrected"


@given(
    st.lists(st.tuples(st.floats(0, 90), st.booleans()), unique_by=lambda entry: entry[0]),
    st.none() | st.integers(1, 5),
    st.none() | st.floats(0, 60),
)
def test_retention_always_keeps_a_good_backup(
    ages: list[tuple[float, bool]], max_count: int | None, days: float | None
) -> None:
    backups = [StoredBackup(f"backup-{age}", NOW_S - age * DAY_S, good) for age, good in ages]
    removed = set(backups_to_remove(backups, max_count=max_count, max_age_days=days, now_s=NOW_S))
    good = {backup.name for backup in backups if backup.good}
    assert removed <= good
    assert not good or good - removed


def test_quorum_member_with_highest_revision_is_tried_first() -> None:
    facts = masters(3, quorum=True)
    live = facts["master-2"].member.live
    assert live is not None
    facts["master-2"] = altered(facts["master-2"], live=replace(live, revision=live.revision + 5))
    facts["master-3"] = altered(facts["master-3"], live=replace(live, has_quorum=False, revision=live.revision + 9))
    assert [host_facts.host for host_facts in backup_candidates(membership(facts))] == ["master-2", "master-1"]
    assert backup_candidates(membership(masters(3))) == ()


def test_surviving_member_is_used_without_quorum() -> None:
    """etcd's Snapshot call needs no quorum. The metadata records that there was none."""
    facts = masters(3)
    live = masters(3, quorum=True)["master-3"].member.live
    assert live is not None
    facts["master-3"] = altered(facts["master-3"], live=replace(live, has_quorum=False))
    assert [host_facts.host for host_facts in backup_candidates(membership(facts))] == ["master-3"]
    metadata = describe_backup("prod-1", "2026-11-23T03:00:07Z", facts["master-3"], snapshot_facts())
    assert not metadata.has_quorum
    assert '"has_quorum":false' in format_metadata(metadata)
    assert dict(BackupResult("/b/x.db", metadata, (), {}).lines())["no quorum"].startswith(
        "this is the data of master-3 alone"
    )
    (finding,) = check_changes_since_backup(metadata, snapshot_facts(), inventory(), facts)
    assert (finding.name, finding.severity) == ("no-quorum", Severity.WARN)


def test_backups_of_an_empty_cluster_do_not_evict_older_ones() -> None:
    """A data disk was not mounted, so etcd started a new cluster."""
    backups = [stored(day, uid="one") for day in (21, 22)] + [stored(day, uid="new") for day in (23, 24, 25)]
    assert backups_to_remove(backups, max_count=2, max_age_days=None, now_s=LATER_S) == ("prod-1-20261123t030007z",)


def test_incomplete_backup_is_not_taken_for_a_third_party_snapshot() -> None:
    lone, incomplete = (
        describe_stored_backup(name, 5, b"") for name in ("snapshot_2026-11-23_030007.db", "prod-1-20261123t030007z.db")
    )
    assert not has_own_backups([lone])
    assert has_own_backups([lone, incomplete])


def test_future_dated_backups_evict_nothing() -> None:
    backups = aged(-366, -365, 0, 1, 2)
    assert backups_to_remove(backups, max_count=2, max_age_days=None, now_s=NOW_S) == ("backup-2",)


def test_future_dated_backup_is_not_selected_as_newest() -> None:
    backups = [stored(23), stored(25)]
    assert newest_good_backup(backups, "prod-1", "here", LIST_COMMAND, backups[1].taken_at_s - 60) == backups[1], (
        "small clock skew is tolerated"
    )
    with pytest.raises(RefusedError, match=r"prod-1-20261125t030007z\.db in here is dated in the future"):
        newest_good_backup(backups, "prod-1", "here", LIST_COMMAND, stored(24).taken_at_s)
