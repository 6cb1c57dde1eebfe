"""The WAL archive: recoverable windows, gaps, the archiver's health, and how the commands report them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.monitoring import nagios_result, prometheus_metrics
from orchestrator.core.backups.schedule_status import backup_statuses, read_schedule, status_lines
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.backups.wal_archive import WalGap, WalStatus, read_wal_status
from orchestrator.core.diagnosis.wal_archives import check_wal_archives
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Severity
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.distros import KUBLR
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.unit.core.backups.sample_schedule import ARCHIVED, master_schedule

HOUR = 3600
FIRST, RESTORED = f"000001-19700101t000000z-{0:016x}", f"000002-19700101t050000z-{0:016x}"
AFTER_LOSS = f"000001-19700101t000000z-{3:016x}"
HEALTHY = ("cluster prod-1", "clock 90000", "installed 0", "timer active", "good 89900", "last 89900 good")


def name(number: int) -> str:
    return f"{number:016x}-{number * 100:016x}.wal"


def stored(series: str, *numbers: int) -> list[str]:
    """Segment N is written until hour N + 1."""
    lines = [f"segment {series}/{name(number)}.gz {(number + 1) * HOUR} 1024" for number in numbers]
    return [*lines, f"next {series}/{name(max(numbers) + 1)}"]


def live(series: str, *numbers: int) -> list[str]:
    return [f"live {series}/{name(number)} {(number + 1) * HOUR}" for number in numbers]


def base(series: str, number: int) -> str:
    """A backup that was taken at hour N, in segment N."""
    return f"base prod-1-19700101t{number:02}0000z {series} {name(number)}"


def status_of(*lines: str) -> WalStatus:
    status = read_wal_status("\n".join((*HEALTHY, *lines)))
    assert status is not None
    return status


@pytest.mark.parametrize(
    ("lines", "windows", "gaps"),
    [
        ([base(FIRST, 0), base(FIRST, 2), *stored(FIRST, 0, 1, 2), *live(FIRST, 2, 3)], [(0, 4, True)], []),
        ([base(FIRST, 0), *live(FIRST, 0)], [(0, 1, True)], []),
        ([base(FIRST, 0), *stored(FIRST, 0, 1)], [(0, 2, False)], []),
        ([base(FIRST, 2), *stored(FIRST, 0, 1)], [], []),
        ([base(FIRST, 0), *stored(FIRST, 0, 2), *live(FIRST, 1, 2, 3)], [(0, 4, True)], []),
        ([base(FIRST, 0), *stored(FIRST, 0, 2), *live(FIRST, 3)], [(0, 1, False)], [1]),
        ([base(FIRST, 0), *stored(FIRST, 0), f"next {FIRST}/{name(2)}"], [(0, 1, False)], [1]),
        ([base(FIRST, 0), *stored(FIRST, 0), f"lost {FIRST}"], [(0, 1, False)], [1]),
        ([base(FIRST, 0)], [], [0]),
        ([base(FIRST, 3), *stored(FIRST, 0, 3), *live(FIRST, 4)], [(3, 5, True)], []),
        (
            [base(FIRST, 0), base(FIRST, 3), *stored(FIRST, 0), *stored(AFTER_LOSS, 3), *live(AFTER_LOSS, 4)],
            [(0, 1, False), (3, 5, True)],
            [1],
        ),
        ([base(FIRST, 0), *stored(FIRST, 0), *stored(RESTORED, 0, 1), *live(RESTORED, 2)], [(0, 1, False)], []),
    ],
    ids=[
        "archive and live WAL",
        "live WAL alone",
        "copy without live WAL",
        "base not closed yet",
        "live WAL fills a hole",
        "hole",
        "last file deleted",
        "all evidence purged",
        "archive deleted",
        "hole before the oldest backup",
        "later series of the same history",
        "restore",
    ],
)
def test_windows_and_gaps(lines: list[str], windows: list[tuple[int, int, bool]], gaps: list[int]) -> None:
    status = status_of(*lines)
    assert [(each.from_s // HOUR, each.until_s // HOUR, each.is_live) for each in status.windows] == windows
    assert [int(gap.segment, 16) for gap in status.gaps] == gaps
    assert status.has_problem == bool(gaps)


@pytest.mark.parametrize(
    ("line", "failure"),
    [
        ("last 89900 skipped a run holds this host", ""),
        ("good 88200", ""),
        ("good 88199", "has not succeeded for 30m01s"),
        ("good 999999", "dated in the future"),
        ("last 89900 failed no \x1b[2Jspace", "the archiver failed no "),
        ("service failed", "journalctl -u orchestrator-wal-prod-1.service"),
    ],
)
def test_archiver_failure(line: str, failure: str) -> None:
    status = status_of(line)
    assert (failure in status.failure, bool(status.failure)) == (True, bool(failure))
    assert status.failure.isprintable()


def test_new_archiver_is_not_overdue_but_needs_its_timer() -> None:
    text = "cluster prod-1\nclock 90000\ninstalled 89000\n"
    statuses = (read_wal_status(f"{text}timer active"), read_wal_status(text))
    assert [status and status.failure for status in statuses] == ["", "the archiver's timer is not running"]


def test_malformed_lines_are_ignored() -> None:
    empty_file = f"segment {FIRST}/{name(0)}.gz 1 0"
    lines = ("base", "base a b c", f"base prod-10-19700101t000000z {FIRST} {name(0)}", "live x", "good x", empty_file)
    status = status_of(*lines)
    assert (status.windows, status.gaps, status.size_bytes) == ((), (), 0)


def test_check_reports_only_this_clusters_archivers() -> None:
    inventory, masters = builders.inventory(), builders.masters()
    assert list(check_wal_archives(inventory, masters)) == []
    lines = ("cluster other", *HEALTHY, "service failed", base(FIRST, 0), *stored(FIRST, 0, 2))
    masters["master-1"] = replace(masters["master-1"], wal_archivers="\n".join(lines))
    masters["master-2"] = replace(masters["master-2"], wal_archivers="cluster other\n")
    del masters["master-3"]
    findings = list(check_wal_archives(inventory, masters))
    assert [(finding.name, finding.severity, finding.host) for finding in findings] == [
        ("wal-archive", Severity.INFO, "master-1"),
        ("wal-archive", Severity.WARN, "master-1"),
        ("wal-gap", Severity.WARN, "master-1"),
    ]
    assert "from 1970-01-01T00:00:00Z (prod-1-19700101t000000z) to 1970-01-01T01:00:00Z" in findings[0].what


@pytest.mark.parametrize(
    ("changes", "text", "nagios", "metric"),
    [
        ({}, "with the live WAL; 2.0 KiB archived", "OK - ", "wal_window_end_timestamp_seconds 99990"),
        ({"gaps": (WalGap(segment="0a", after_s=0),)}, "segment 0a is missing", "WAL gap on master-1", "wal_gaps 1"),
        ({"failure": "the archiver failed"}, "the archiver failed", "archiver failing on master-1", "wal_failed 1"),
    ],
)
def test_status_in_every_format(changes: dict[str, object], text: str, nagios: str, metric: str) -> None:
    statuses = backup_statuses((master_schedule(wal=ARCHIVED.model_copy(update=changes)),))
    assert dict(status_lines(statuses, {}))["master-1 WAL"].endswith(text)
    result = nagios_result(statuses, {}, warn_after_s=2 * HOUR, critical_after_s=4 * HOUR)
    assert (result.code, nagios in result.line) == (int(bool(changes)), True)
    assert "recoverable from 1970-01-01T01:00:00Z to 1970-01-02T03:46:30Z" in result.line
    assert metric.replace(" ", '{cluster="prod-1",host="master-1"} ') in prometheus_metrics("prod-1", statuses)


def rendered(*, wal: bool) -> dict[str, dict[str, str]]:
    settings = ScheduleSettings(6 * HOUR, 2, "/backups", wal=wal)
    inventory, masters = builders.inventory(), builders.masters()
    return render_schedule_files(inventory, masters, KUBLR, builders.scripts(), read_templates(), settings)


def test_masters_that_take_backups_archive_every_five_minutes() -> None:
    files, timer = rendered(wal=True), "/etc/systemd/system/orchestrator-wal-prod-1.timer"
    assert [len(texts) for texts in files.values()] == [7, 7, 0]
    assert "OnCalendar=*-*-* *:00/5:00\n" in files["master-1"][timer]
    assert "OnCalendar=*-*-* *:02/5:30\n" in files["master-2"][timer]


@pytest.mark.parametrize(("wal", "number"), [(False, 1), (True, 2)])
def test_only_a_schedule_with_an_archiver_has_the_new_format(wal: bool, number: int) -> None:
    script = rendered(wal=wal)["master-1"]["/var/lib/orchestrator/backup-prod-1.sh"]
    assert f"\n# format: {number}\n" in script
    assert "\nstate='/var/lib/orchestrator' folder='/backups' cluster='prod-1'\n" in script
    assert read_schedule("master-1", facts_text({"file:/backup-prod-1.sh": script})).files


@pytest.mark.parametrize("remove", [False, True])
def test_schedule_without_wal_and_removal_delete_the_archiver(remove: bool) -> None:
    plain = rendered(wal=False)["master-1"]
    archiver_files = rendered(wal=True)["master-1"].keys() - plain.keys()
    desired = {"master-1": {} if remove else plain}
    (step,) = SchedulePlanner(builders.inventory(), builders.masters(), desired, "a-run", "a-laptop").phases()[1].steps
    assert isinstance(step.act, Script)
    arguments = step.act.values["files"]
    assert archiver_files <= set(arguments)
    assert remove or {arguments[arguments.index(path) + 1] for path in archiver_files} == {""}


def test_same_segment_missing_before_and_after_a_restore_is_two_gaps() -> None:
    before = (*stored(FIRST, 0, 2), base(FIRST, 0))
    after = (*stored(RESTORED, 0, 2), *live(RESTORED, 3), f"base prod-1-19700101t060000z {RESTORED} {name(0)}")
    assert [int(gap.segment, 16) for gap in status_of(*before, *after).gaps] == [1, 1]
