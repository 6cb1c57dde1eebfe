"""The WAL archive: recoverable windows, gaps, the archiver's health, and how the commands report them."""

from dataclasses import replace

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.archiver import WalStatus, evaluate_archive, read_archiver
from orchestrator.core.backups.schedules import ScheduleSettings, render_schedule_files
from orchestrator.core.diagnosis.wal_archives import check_wal_archives
from orchestrator.core.hosts.trust import Trust
from orchestrator.core.model.call import Script
from orchestrator.core.model.finding import Severity
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.core.report.backups.monitoring import prometheus_metrics
from orchestrator.distros import KUBLR
from tests.support import builders
from tests.unit.core.backups import sample_schedule
from tests.unit.core.backups.sample_schedule import backup, master_schedule, nagios, serving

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


def base(series: str, number: int, hour: int | None = None, **changes):
    """A backup that was taken in segment N, by default at hour N."""
    return backup((number if hour is None else hour) * HOUR, wal_series=series, wal_segment=name(number), **changes)


def hole(number: int, at_s: int) -> str:
    return f"hole {FIRST}/.hole.{name(number)} {at_s}"


def status_of(*parts, facts=None) -> WalStatus:
    lines = [part for part in parts if isinstance(part, str)]
    listings = {"master-1": [part for part in parts if part not in lines]}
    return evaluate_archive(read_archiver("\n".join((*HEALTHY, *lines))), "master-1", listings, facts or {})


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
        ([base(FIRST, 0), base(FIRST, 3), *live(FIRST, 0, 1, 2, 3), hole(2, 9000)], [(0, 2, False), (3, 4, True)], []),
        ([base(FIRST, 0), *live(FIRST, 0), hole(0, 60)], [], []),
        ([base(FIRST, 0), base(FIRST, 0, hour=1), *live(FIRST, 0, 1), hole(0, 60)], [(1, 2, True)], []),
        ([base(FIRST, 0, hour=9000), *live(FIRST, 0)], [], []),
    ],
    ids=[
        "archive and live WAL",
        "live WAL alone",
        "copy without live WAL",
        "base not closed yet",
        "live WAL fills a gap",
        "gap",
        "last file deleted",
        "all evidence purged",
        "archive deleted",
        "gap before the oldest backup",
        "later series of the same history",
        "restore",
        "leader's snapshot",
        "leader's snapshot in the first segment",
        "backup after the leader's snapshot",
        "backup from the future",
    ],
)
def test_windows_and_gaps(lines: list[str], windows: list[tuple[int, int, bool]], gaps: list[int]) -> None:
    status = status_of(*lines)
    assert [(each.from_s // HOUR, each.until_s // HOUR, each.is_live) for each in status.windows] == windows
    assert [int(gap.segment, 16) for gap in status.gaps] == gaps


def test_window_begins_after_a_key_rotation():
    facts = serving(encryption="/e.yaml", trust=Trust(encryption_keys=("aescbc new",)))
    rotation = (("aescbc old",), ("aescbc new", "aescbc old"), ("aescbc new",))
    bases = [base(FIRST, number, encryption_keys=keys) for number, keys in enumerate(rotation)]
    assert [window.from_s for window in status_of(*bases, *live(FIRST, 0, 1, 2), facts=facts).windows] == [2 * HOUR]


@pytest.mark.parametrize(
    ("alarm", "auth_enabled", "hours"), [("CORRUPT", False, 1), ("NOSPACE", True, 1), ("NOSPACE", False, 0)]
)
def test_window_begins_after_a_blocking_alarm(alarm, auth_enabled, hours):
    bases = (base(FIRST, 0, alarms=(alarm,), auth_enabled=auth_enabled), base(FIRST, 1))
    assert [window.from_s for window in status_of(*bases, *live(FIRST, 0, 1)).windows] == [hours * HOUR]


def test_unused_directory_counts_only_while_etcd_runs():
    parts = (base(FIRST, 0), *live(FIRST, 0), "unused /old/wal")
    assert status_of(*parts).has_live_window
    moved = status_of(*parts, facts=serving())
    assert not moved.windows
    assert "outdated: it archives /old/wal" in moved.failure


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
    statuses = [evaluate_archive(read_archiver(text + end), "master-1", {}, {}) for end in ("timer active", "")]
    assert [status.failure for status in statuses] == ["", "the archiver's timer is not running"]


def test_malformed_lines_are_ignored() -> None:
    empty_file = f"segment {FIRST}/{name(0)}.gz 1 0"
    lines = ("hole", "hole a b", base("x", 0), "live x", "good x", empty_file)
    status = status_of(*lines)
    assert (status.windows, status.gaps, status.size_bytes) == ((), (), 0)


def test_check_reports_only_this_clusters_archivers() -> None:
    inventory, masters = builders.inventory(), builders.masters()
    assert list(check_wal_archives(inventory, masters, {})) == []
    lines = ("cluster other", *HEALTHY, "service failed", *stored(FIRST, 0, 2))
    masters["master-1"] = replace(masters["master-1"], wal_archivers="\n".join(lines))
    masters["master-2"] = replace(masters["master-2"], wal_archivers="cluster other\n")
    del masters["master-3"]
    findings = list(check_wal_archives(inventory, masters, {"master-1": [base(FIRST, 0)]}))
    assert [(finding.name, finding.severity, finding.host) for finding in findings] == [
        ("wal-archive", Severity.INFO, "master-1"),
        ("wal-archive", Severity.WARN, "master-1"),
        ("wal-gap", Severity.WARN, "master-1"),
    ]
    assert "from 1970-01-01T00:00:00Z (prod-1-19700101t000000z) to 1970-01-01T01:00:00Z" in findings[0].what


@pytest.mark.parametrize(
    ("line", "text", "code", "metric"),
    [
        ("", "recoverable from 1970-01-02T03:00:00Z", 0, "wal_window_start_timestamp_seconds 97200"),
        (f"next {FIRST}/{name(3)}", "segment 0000000000000001 is missing", 1, "wal_gaps 1"),
        ("service failed", "the archiver failed", 1, "wal_failed 1"),
    ],
)
def test_status_in_every_format(line: str, text: str, code: int, metric: str) -> None:
    archiver = read_archiver("\n".join((*HEALTHY, "clock 100000", "good 100000", *live(FIRST, 0), line)))
    status = sample_schedule.status_of(master_schedule(archiver=archiver), backups=[base(FIRST, 0, hour=27)])
    assert text in str(status.lines())
    assert text in nagios(status).line
    assert nagios(status).code == code
    assert metric.replace(" ", '{cluster="prod-1",host="master-1"} ') in prometheus_metrics(status)


def rendered(*, wal: bool) -> dict[str, dict[str, str]]:
    settings = ScheduleSettings(6 * HOUR, 2, "/backups", wal=wal)
    inventory, masters = builders.inventory(), builders.masters()
    return render_schedule_files(inventory, masters, KUBLR, builders.scripts(), read_templates(), settings)


def test_masters_that_take_backups_archive_every_five_minutes() -> None:
    files, timer = rendered(wal=True), "/etc/systemd/system/orchestrator-wal-prod-1.timer"
    assert [len(texts) for texts in files.values()] == [8, 8, 1]
    assert "OnCalendar=*-*-* *:00/5:00\n" in files["master-1"][timer]
    assert "OnCalendar=*-*-* *:02/5:30\n" in files["master-2"][timer]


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
    after = (*stored(RESTORED, 0, 2), *live(RESTORED, 3), base(RESTORED, 0, hour=6))
    assert [int(gap.segment, 16) for gap in status_of(*before, *after).gaps] == [1, 1]
