"""After a rollback, the newest backup may have data that the cluster no longer continues."""

from datetime import UTC, datetime

import pytest

from orchestrator.core.backups.catalog import StoredBackup, describe_backup
from orchestrator.core.backups.rollbacks import Rollback, read_data_swap, rollbacks_among, without_rolled_back
from orchestrator.core.checks.backup_metadata import check_changes_since_backup
from orchestrator.core.replay.bases import BaseChoice
from orchestrator.core.replay.point import AtEnd, AtRevision, AtTime, BeforeDeletion
from orchestrator.core.text import format_utc
from orchestrator.errors import suggest_command
from tests.support.builders import inventory, masters, snapshot_facts

START_S = 1_800_000_000
RESTORE, UNDO = "20270115t080000z-0001", "20270115t090000z-0002"
ROLLBACK = Rollback(UNDO, START_S + 100, START_S + 200)


def backup(taken_s):
    facts = masters(1, quorum=True)["master-1"]
    metadata = describe_backup("c", format_utc(START_S + taken_s), facts, snapshot_facts(1))
    return StoredBackup(str(taken_s), START_S + taken_s, good=True, metadata=metadata)


def pick(choice, *times_s):
    return int(choice.pick(map(backup, times_s), "c", "here", suggest_command("check"), START_S + 1000).name)


def at(time_s):
    return AtTime(datetime.fromtimestamp(START_S + time_s, UTC))


def report(step, time_s, undone=""):
    times = f"{START_S} claim.take/1/started\n{START_S + time_s} {step}/1/started"
    return read_data_swap({"times": times, "undone": undone})


@pytest.mark.parametrize(
    ("point", "times_s", "expected"),
    [
        (AtEnd(), (10, 50, 150), 50),
        (AtEnd(), (50, 150, 250), 250),
        (AtEnd(), (120, 150), 150),
        (at(90), (50, 150), 50),
        (at(160), (50, 150), 150),
        (at(210), (50, 120, 150, 250), 50),
        (at(2000), (50, 150), 50),
    ],
)
def test_base_is_of_the_history_that_covers_the_point(point, times_s, expected):
    assert pick(BaseChoice(point, [ROLLBACK]), *times_s) == expected


@pytest.mark.parametrize("point", [AtRevision(10**9), BeforeDeletion("namespace", "shop")])
@pytest.mark.parametrize(("passed_s", "expected"), [(130, 120), (210, 50)])
def test_wal_tells_in_which_history_a_revision_or_a_deletion_is(point, passed_s, expected):
    choice = BaseChoice(point, [ROLLBACK])
    assert pick(choice, 50, 120, 150) == 150
    choice.rule_out_chosen()
    choice.narrow(START_S + passed_s)
    assert pick(choice, 50, 120, 150) == expected


@pytest.mark.parametrize("restoring", ["commit.place", "commit.schedule"])
@pytest.mark.parametrize("undoing", ["commit.swap", "commit.place", "commit.schedule"])
def test_markers_show_every_kind_of_rollback_despite_a_late_master(restoring, undoing):
    reports = {
        RESTORE: [report(restoring, time_s, UNDO) for time_s in (100, 100, 180)],
        UNDO: [report(undoing, 200), report(undoing, 900), read_data_swap({})],
    }
    assert list(rollbacks_among(reports)) == [ROLLBACK]


def test_neither_an_abort_nor_a_second_restore_is_a_rollback():
    aborted = {RESTORE: [report("commit.place", 100, UNDO)], UNDO: [report("commit.unplace", 200)]}
    restored_twice = {RESTORE: [report("commit.place", 100)], UNDO: [report("commit.place", 200)]}
    assert not list(rollbacks_among(aborted))
    assert not list(rollbacks_among(restored_twice))


@pytest.mark.parametrize(("taken_s", "count"), [(50, 0), (150, 1), (250, 0)])
def test_plan_warns_of_a_backup_whose_data_was_rolled_back(taken_s, count):
    findings = check_changes_since_backup(backup(taken_s).metadata, snapshot_facts(1), inventory(), {}, [ROLLBACK])
    assert sum(UNDO in finding.what for finding in findings if finding.name == "rolled-back") == count


def test_check_considers_rolled_back_data_only_if_there_is_no_other():
    assert list(without_rolled_back({"a": backup(50), "b": backup(150)}, [ROLLBACK])) == ["a"]
    assert list(without_rolled_back({"b": backup(150)}, [ROLLBACK])) == ["b"]
