"""The two times of `backup status`, and the status of a copy, from names alone."""

import time
from dataclasses import replace

import pytest

from orchestrator.core.backups.archive_choice import newest_archives
from orchestrator.core.backups.archiver import read_archiver
from orchestrator.core.backups.schedules import SCHEDULE_FORMAT
from orchestrator.core.backups.wal_archive import ArchiveFile, copied_archive
from orchestrator.core.monitor.copy import AgeLimits, BackupCopy, choose_latest, evaluate_copy
from orchestrator.core.monitor.problem import Level, Problem
from orchestrator.core.report.backups.copy_status import CopyStatus
from orchestrator.core.report.backups.monitoring import copy_metrics, copy_nagios_result, prometheus_metrics
from orchestrator.core.text import format_utc
from tests.unit.core.backups.sample_schedule import (
    HOUR,
    NOW_S,
    ON_ONE,
    UPLOADED,
    backup,
    master_schedule,
    nagios,
    schedule_files,
    status_of,
)

SERIES = {host: f"000001-19700101t00000{host}z-{0:016x}" for host in (1, 2)}
TAKEN_S = NOW_S - HOUR


def name(number):
    return f"{number:016x}-{number * 100:016x}"


def stamp(time_s):
    return time.strftime("%Y%m%dt%H%M%Sz", time.gmtime(time_s))


def based(host=1, taken_s=TAKEN_S, number=0, **changes):
    return backup(taken_s, f"master-{host}", wal_series=SERIES[host], wal_segment=f"{name(number)}.wal", **changes)


def piece(counter, age_s, host=1, number=0, offset=None, ending="", size_bytes=9):
    """Return a piece that has every write up to ``age_s`` ago. Its file was touched just now."""
    offset = 4096 * (counter - 1) if offset is None else offset
    file = f"{counter:06}-{offset}-9-{stamp(NOW_S - age_s + 4)}{ending}.gz"
    return ArchiveFile(f"pieces/{SERIES[host]}/{name(number)}/{file}", size_bytes, NOW_S)


def segment(number):
    return ArchiveFile(f"{SERIES[1]}/{name(number)}.wal.gz", 9, NOW_S)


def hole(age_s):
    return ArchiveFile(f"{SERIES[1]}/hole.{name(0)}.wal.{stamp(NOW_S - age_s)}", 0, NOW_S)


def copy_status(backups, files=(), secrets=(), positions=(), place="copy"):
    latest = choose_latest(place, backups, NOW_S)
    if isinstance(latest, Problem):
        return CopyStatus(place, NOW_S, None, (latest,))
    archives = newest_archives([f"prod-1-{stamp(9)}.{host}.secrets.tar.age" for host in secrets], ["prod-1"])
    copy = BackupCopy(latest, backups, copied_archive(files, dict(positions)), archives, NOW_S)
    return CopyStatus(place, NOW_S, copy, evaluate_copy(place, copy, AgeLimits(12 * HOUR, 24 * HOUR)))


CASES = {
    "fresh": ([piece(1, 400), piece(2, 100)], 100, "ok"),
    "no pieces, as from format 6": ([segment(0)], HOUR, "ok"),
    "stale": ([piece(1, 1000)], 1000, "warning"),
    "missing piece": ([piece(1, 700), piece(3, 100)], 700, "warning"),
    "first piece expired": ([piece(2, 100)], HOUR, "warning"),
    "cut piece": ([piece(1, 400), piece(2, 100, size_bytes=5)], 400, "warning"),
    "begun again after a missing piece": ([piece(1, 700), piece(3, 100, offset=0)], 100, "ok"),
    "no quorum": ([piece(1, 400), piece(2, 100, ending="-noquorum")], 400, "ok"),
    "clock was ahead": ([piece(1, -9000), piece(2, 100)], 100, "ok"),
    "clock is ahead": ([piece(1, -9000)], -9000, "warning"),
    "segment replaces its pieces": ([piece(2, 400), segment(0), piece(1, 100, number=1)], 100, "ok"),
    "segment without the next piece yet": ([piece(2, 400), segment(0)], 400, "ok"),
    "missing segment": ([piece(1, 400), piece(1, 100, number=1)], 400, "warning"),
    "hole": ([piece(1, 100), hole(600)], HOUR, "warning"),
    "hole before the backup": ([piece(1, 100), hole(2 * HOUR)], 100, "ok"),
    "series that no backup names": ([piece(1, 1000), piece(1, 10, host=2)], 1000, "warning"),
}


@pytest.mark.parametrize(("files", "lag_s", "verdict"), CASES.values(), ids=CASES)
def test_copy_reaches_as_far_as_its_names_show(files, lag_s, verdict):
    status = copy_status([based()], files)
    document = status.document()
    assert (NOW_S - document.recoverable_until_s, document.verdict) == (lag_s, verdict)
    assert f"recoverable to {format_utc(NOW_S - lag_s)}" in copy_nagios_result(status).line
    assert f'until_timestamp_seconds{{cluster="prod-1",location="copy"}} {NOW_S - lag_s}\n' in copy_metrics(status)


@pytest.mark.parametrize(("files", "lag_s", "_"), CASES.values(), ids=CASES)
def test_masters_report_the_same_time_from_what_they_have_uploaded(files, lag_s, _):
    uploaded = {f"wal/{file.name}" for file in files if file.size_bytes != 5} | {f"{based().name}.json"}
    live = f"cluster prod-1\nclock {NOW_S}\ngood {NOW_S}\ntimer active\nlive {SERIES[1]}/{name(0)}.wal {NOW_S}"
    schedule = master_schedule(archiver=read_archiver(live), upload=UPLOADED, uploaded=frozenset(uploaded))
    status = status_of(schedule, backups=[based()])
    assert (status.document().recoverable_until_s, status.document().uploaded_until_s) == (NOW_S, NOW_S - lag_s)
    assert dict(status.lines())["uploaded"].startswith(f"to {format_utc(NOW_S - lag_s)}")
    assert f"{format_utc(NOW_S)} if the masters' disks survive; uploaded to {format_utc(NOW_S - lag_s)}" in (
        nagios(status).line
    )
    assert f'uploaded_until_timestamp_seconds{{cluster="prod-1"}} {NOW_S - lag_s}\n' in prometheus_metrics(status)


def test_pieces_do_not_count_until_their_backup_is_uploaded():
    schedule = master_schedule(upload=UPLOADED, uploaded=frozenset({f"wal/{piece(1, 100).name}"}))
    assert status_of(schedule, backups=[based()]).document().uploaded_until_s is None


@pytest.mark.parametrize(
    ("schedule_format", "upload", "note"),
    [(SCHEDULE_FORMAT, "", "uploads nothing"), (6, "put $NAME", "minutes instead of hours")],
)
def test_notes_are_no_warnings(schedule_format, upload, note):
    files = schedule_files(replace(ON_ONE, wal=True, upload=upload))["master-1"]
    files = {
        path: text.replace(f"format: {SCHEDULE_FORMAT}", f"format: {schedule_format}") for path, text in files.items()
    }
    (problem,) = status_of(master_schedule(files=files)).verdict.problems
    assert problem.level is Level.OK
    assert note in problem.what


@pytest.mark.parametrize(
    ("upload", "is_dated"),
    [("put $(date -u +%F)/$NAME", True), ("put `/bin/date +%F`/$NAME", True), ("put $NAME; log $(date)", False)],
)
def test_wal_below_another_days_prefix_does_not_count_as_uploaded(upload, is_dated):
    files = schedule_files(replace(ON_ONE, wal=True, upload=upload))["master-1"]
    uploaded = frozenset({f"wal/{piece(1, 100).name}", f"{based().name}.json"})
    status = status_of(master_schedule(files=files, upload=UPLOADED, uploaded=uploaded), backups=[based()])
    assert status.document().uploaded_until_s == (TAKEN_S if is_dated else NOW_S - 100)
    assert any("the date" in problem.what for problem in status.verdict.problems) == is_dated


def test_gap_that_the_other_master_covers_is_a_note():
    files = [piece(1, 700), piece(3, 100), piece(1, 250, host=2)]
    document = copy_status([based(), based(2, TAKEN_S - HOUR)], files).document()
    assert (document.verdict, document.recoverable_until_s) == ("ok", NOW_S - 250)
    assert [problem.host for problem in document.problems] == ["master-1"]


def test_copy_of_the_whole_directory_may_lag():
    status = copy_status([based()], [piece(1, 1000)], positions={SERIES[1]: f"{name(0)}.wal identity"})
    assert [problem.level for problem in status.problems] == [Level.OK]


def other_cluster():
    ours = backup(TAKEN_S - 1)
    return replace(ours, metadata=ours.metadata.model_copy(update={"cluster": "prod-2"}))


@pytest.mark.parametrize(
    ("backups", "secrets", "verdict"),
    [
        ([backup()], (), "ok"),
        ([backup()], ("master-1",), "ok"),
        ([backup()], ("master-2",), "warning"),
        ([backup(NOW_S - 13 * HOUR)], (), "warning"),
        ([backup(), backup(NOW_S - 9, size_bytes=1)], (), "warning"),
        ([backup(), replace(backup(NOW_S - 9), good=False, metadata=None)], (), "ok"),
        ([backup(NOW_S - 25 * HOUR)], (), "critical"),
        ([backup(NOW_S + HOUR)], (), "critical"),
        ([], (), "critical"),
        ([backup(), other_cluster()], (), "unknown"),
        ([backup(), backup(TAKEN_S - 1, kube_system_uid="a namesake")], (), "unknown"),
    ],
)
def test_verdict_on_the_backups_of_a_copy(backups, secrets, verdict):
    status = copy_status(backups, secrets=secrets)
    assert status.document().verdict == verdict
    assert bool(status.error) == (verdict in ("critical", "unknown"))


def test_location_stays_text_in_a_label():
    assert 'location="a\\"} 0\\\\"} 2\n' in copy_metrics(copy_status([], place='a"} 0\\'))
