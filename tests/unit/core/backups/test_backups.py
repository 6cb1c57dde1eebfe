"""Which backups stay, how they are called, and who is asked for one."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from orchestrator.core.backups.catalog import (
    BackupMetadata,
    FileFingerprint,
    ScheduledBackupMetadata,
    StoredBackup,
    backup_candidates,
    backups_to_remove,
    describe_backup,
    describe_stored_backup,
    format_metadata,
    is_backup_of,
    lone_snapshot,
    make_backup_name,
    metadata_path_for,
    newest_good_backup,
)
from orchestrator.core.checks.backup_metadata import check_changes_since_backup
from orchestrator.core.model.finding import Severity
from orchestrator.core.report.backups import backup_lines, backup_rows, describe_backup_checks
from orchestrator.errors import RefusedError, UsageError, suggest_command
from tests.support.builders import altered, inventory, masters, snapshot_facts

DAY_S = 86_400.0
NOW_S = 100 * DAY_S


def aged(*days: float, good: bool = True) -> list[StoredBackup]:
    return [StoredBackup(f"backup-{age}", NOW_S - age * DAY_S, good) for age in days]


def test_names_are_read_back() -> None:
    name = make_backup_name("prod-1", "2026-11-23T03:00:07Z")
    assert name == "prod-1-20261123t030007z"
    for ending in (".db", ".db.gz", ".db.zst", ".db.age", ".db.zst.age"):
        found = describe_stored_backup(f"{name}{ending}", 0, b"")
        assert (found.name, found.taken_at_s, metadata_path_for(found.file)) == (name, 1795402807.0, f"{name}.json")
        assert is_backup_of(found.file, "prod-1")
        assert not is_backup_of(found.file, "prod")
        assert not is_backup_of(found.file, "prod-1-2")
    assert is_backup_of("notes.db", "") and not is_backup_of("notes.db", "notes")
    assert not [file for file in (f"{name}.json", f"{name}.db.part", ".db", name) if is_backup_of(file, "")]


def stored(day: int, *, cluster: str = "prod-1", uid: str | None = "one", size_bytes: int = 100) -> StoredBackup:
    """A backup of 100 bytes, as a place lists it."""
    at_utc, view = f"2026-11-{day}T03:00:07Z", masters(1, quorum=True)["master-1"]
    snapshot = snapshot_facts(1, size_bytes=100).model_copy(update={"kube_system_uid": uid})
    facts = describe_backup(cluster, at_utc, view, snapshot)
    return describe_stored_backup(
        f"{make_backup_name(cluster, at_utc)}.db", size_bytes, format_metadata(facts).encode()
    )


LATER_S = stored(30).taken_at_s
LIST = suggest_command("backup list", "here")
LISTED = (stored(23), stored(25, size_bytes=99), describe_stored_backup("notes.db", 2048, b""))


def test_the_newest_good_backup_of_this_cluster_is_taken() -> None:
    foreign = stored(26, cluster="prod-2", uid="two")
    found = [*LISTED, stored(24, uid=None), foreign]
    assert newest_good_backup(found, "prod-1", "here", LIST, LATER_S).name == "prod-1-20261124t030007z"
    assert newest_good_backup(found, "prod-2", "here", LIST, LATER_S) == foreign
    with pytest.raises(UsageError, match="no good backup of prod-3 in here"):
        newest_good_backup(found, "prod-3", "here", LIST, LATER_S)


def test_two_clusters_of_one_name_are_never_guessed_between() -> None:
    with pytest.raises(UsageError, match="two clusters that are named prod-1 have backups in here") as refused:
        newest_good_backup([stored(23), stored(24, uid="two")], "prod-1", "here", LIST, LATER_S)
    assert refused.value.next_step == LIST


def test_a_scheduled_backup_of_another_cluster_of_that_name_is_known_by_its_keys() -> None:
    """A master cannot read the snapshot's pages, so its facts have no id of the cluster."""

    def scheduled(day: int, *sums: str) -> StoredBackup:
        one = stored(day)
        assert isinstance(one.metadata, BackupMetadata)
        facts = {**one.metadata.model_dump(exclude={"packed"}), "snapshot": FileFingerprint(size_bytes=100, sha256="0")}
        facts["shared_files"] = {f"/etc/kubernetes/pki/{number}": text for number, text in enumerate(sums)}
        return replace(one, metadata=ScheduledBackupMetadata.model_validate(facts))

    ours_now, before = scheduled(25, "ca", "new key"), scheduled(24, "ca", "old key")
    assert newest_good_backup([before, ours_now, scheduled(23)], "prod-1", "here", LIST, LATER_S) == ours_now
    with pytest.raises(UsageError, match="two clusters that are named prod-1"):
        newest_good_backup([before, ours_now, scheduled(23, "other ca", "other key")], "prod-1", "here", LIST, LATER_S)


def test_a_list_has_the_newest_first_and_says_what_was_checked() -> None:
    assert backup_rows(()) == ()
    title, *rows = backup_rows(LISTED)
    assert list(title) == ["TAKEN", "CLUSTER", "REVISION", "KEYS", "SIZE", "CHECKED", "NAME"]
    assert [row[0] for row in rows] == ["2026-11-25T03:00:07Z", "2026-11-23T03:00:07Z", "?"]
    assert [row[-1] for row in rows] == [f"{it.name}.db" for it in (LISTED[1], LISTED[0], LISTED[2])]
    assert [describe_backup_checks(it) for it in LISTED] == ["every page", "no: its size has changed", "no facts"]


def test_too_many_and_too_old() -> None:
    found = aged(1, 2, 3, 10)
    assert backups_to_remove(found, max_count=None, max_age_days=None, now_s=NOW_S) == ()
    assert backups_to_remove(found, max_count=2, max_age_days=None, now_s=NOW_S) == ("backup-10", "backup-3")
    assert backups_to_remove(found, max_count=None, max_age_days=2.5, now_s=NOW_S) == ("backup-10", "backup-3")
    assert backups_to_remove(found, max_count=3, max_age_days=1.5, now_s=NOW_S) == ("backup-10", "backup-2", "backup-3")


def test_the_newest_good_one_stays_whatever_its_age() -> None:
    assert backups_to_remove(aged(40, 50), max_count=1, max_age_days=30, now_s=NOW_S) == ("backup-50",)
    assert backups_to_remove([*aged(1, good=False), *aged(40, 50)], max_count=1, max_age_days=30, now_s=NOW_S) == (
        "backup-50",
    )


def test_clock_that_is_a_year_ahead_removes_no_backup() -> None:
    for ahead in (aged(0), aged(0, 1, 2)):
        assert backups_to_remove([*ahead, *aged(365, 366, 367)], max_count=None, max_age_days=30, now_s=NOW_S) == ()
    assert backups_to_remove([*aged(-365), *aged(1, 31)], max_count=None, max_age_days=30, now_s=NOW_S) == (
        "backup-31",
    ), "corrected"


@given(
    st.lists(st.tuples(st.floats(0, 90), st.booleans()), unique_by=lambda it: it[0]),
    st.none() | st.integers(1, 5),
    st.none() | st.floats(0, 60),
)
def test_a_good_one_is_always_left(ages: list[tuple[float, bool]], most: int | None, days: float | None) -> None:
    found = [StoredBackup(f"backup-{age}", NOW_S - age * DAY_S, good) for age, good in ages]
    gone = set(backups_to_remove(found, max_count=most, max_age_days=days, now_s=NOW_S))
    good = {it.name for it in found if it.good}
    assert gone <= good
    assert not good or good - gone


def test_the_member_that_knows_most_is_asked_first() -> None:
    views = masters(3, quorum=True)
    live = views["master-2"].member.live
    assert live is not None
    views["master-2"] = altered(views["master-2"], live=replace(live, revision=live.revision + 5))
    views["master-3"] = altered(views["master-3"], live=replace(live, has_quorum=False, revision=live.revision + 9))
    assert [view.host for view in backup_candidates(views)] == ["master-2", "master-1"]
    assert backup_candidates(masters(3)) == ()


def test_without_a_quorum_the_survivor_is_asked() -> None:
    """etcd's Snapshot call needs no quorum. The backup says what it is."""
    views = masters(3)
    live = masters(3, quorum=True)["master-3"].member.live
    assert live is not None
    views["master-3"] = altered(views["master-3"], live=replace(live, has_quorum=False))
    assert [view.host for view in backup_candidates(views)] == ["master-3"]
    facts = describe_backup("prod-1", "2026-11-23T03:00:07Z", views["master-3"], snapshot_facts())
    assert not facts.has_quorum
    assert '"has_quorum":false' in format_metadata(facts)
    assert dict(backup_lines("/b/x.db", facts, (), {}))["no quorum"].startswith("this is what master-3 alone had")
    (finding,) = check_changes_since_backup(facts, snapshot_facts(), inventory(), views)
    assert (finding.name, finding.severity) == ("no-quorum", Severity.WARN)


def test_backups_of_an_empty_cluster_push_out_no_older_ones() -> None:
    """A data disk was not mounted, and etcd began anew."""
    found = [stored(day, uid="one") for day in (21, 22)] + [stored(day, uid="anew") for day in (23, 24, 25)]
    assert backups_to_remove(found, max_count=2, max_age_days=None, now_s=LATER_S) == ("prod-1-20261123t030007z",)


def test_only_a_lone_snapshot_of_others_is_taken_without_facts() -> None:
    lone, incomplete = (
        describe_stored_backup(name, 5, b"") for name in ("snapshot_2026-11-23_030007.db", "prod-1-20261123t030007z.db")
    )
    assert lone_snapshot([lone]) == lone
    assert lone_snapshot([incomplete]) is lone_snapshot([lone, lone]) is lone_snapshot([]) is None


def test_backups_from_the_future_push_out_none() -> None:
    found = aged(-366, -365, 0, 1, 2)
    assert backups_to_remove(found, max_count=2, max_age_days=None, now_s=NOW_S) == ("backup-2",)


def test_backup_from_the_future_is_not_taken_for_the_newest() -> None:
    found = [stored(23), stored(25)]
    assert newest_good_backup(found, "prod-1", "here", LIST, found[1].taken_at_s - 60) == found[1], (
        "clocks differ a little"
    )
    with pytest.raises(RefusedError, match=r"prod-1-20261125t030007z\.db in here is dated in the future"):
        newest_good_backup(found, "prod-1", "here", LIST, stored(24).taken_at_s)
