"""Scheduled backups: when, by which files, and how they stand."""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.schedule_status import (
    MasterSchedule,
    VerificationStatus,
    backup_statuses,
    nagios_result,
    prometheus_metrics,
    read_schedule,
    status_lines,
)
from orchestrator.core.backups.schedules import (
    ScheduleSettings,
    diff_schedule_files,
    on_calendar,
    on_failure_unit,
    parse_period,
    parse_unit,
    render_schedule_files,
)
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.call import Script
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.distros import KUBLR
from orchestrator.errors import RefusedError, UsageError
from tests.support import builders
from tests.support.facts_text import facts_text
from tests.unit.core.backups.sample_schedule import WELL, standing

TERMS = ScheduleSettings(period_s=6 * 3600, master_count=2, directory="/var/backups/etcd-prod-1", keep=3)
HOUR = 3600


def files() -> dict[str, dict[str, str]]:
    cluster, views = builders.inventory(), builders.masters()
    return render_schedule_files(cluster, views, KUBLR, builders.scripts(), read_templates(), TERMS)


def test_a_unit_of_the_operator_starts_if_a_backup_fails() -> None:
    terms = replace(TERMS, on_failure="alert@backup.service")
    texts = render_schedule_files(
        builders.inventory(), builders.masters(), KUBLR, builders.scripts(), read_templates(), terms
    )
    (service,) = (text for path, text in texts["master-1"].items() if path.endswith(".service"))
    unit = "After=network-online.target\nOnFailure=alert@backup.service\n\n[Service]\n"
    assert unit in service
    assert unit.replace("OnFailure=alert@backup.service\n", "") in "".join(files()["master-1"].values())


@pytest.mark.parametrize(("text", "seconds"), [("1m", 60), ("15m", 900), ("6h", 21600), ("1d", 86400)])
def test_periods(text: str, seconds: int) -> None:
    assert parse_period(text) == seconds


def test_only_verifications_are_weekly() -> None:
    assert parse_period("7d", weekly=True) == 7 * 24 * HOUR
    with pytest.raises(UsageError, match="7d"):
        parse_period("7d")


@pytest.mark.parametrize("text", ["", "6", "7h", "7m", "90m", "96m", "0h", "h", "2d", "-1h"])
def test_no_periods(text: str) -> None:
    with pytest.raises(UsageError):
        parse_period(text)


@pytest.mark.parametrize(
    ("period_s", "offset_s", "expected"),
    [
        (6 * HOUR, 0, "*-*-* 00/6:00:00"),
        (6 * HOUR, 3 * HOUR, "*-*-* 03/6:00:00"),
        (HOUR, 20 * 60, "*-*-* 00/1:20:00"),
        (24 * HOUR, 8 * HOUR, "*-*-* 08:00:00"),
        (7 * 24 * HOUR, 3 * HOUR, "Mon *-*-* 03:00:00"),
        (7 * 24 * HOUR, (6 * 24 + 23) * HOUR + 60, "Sun *-*-* 23:01:00"),
        (60, 30, "*-*-* *:00/1:30"),
        (900, 450, "*-*-* *:07/15:30"),
    ],
)
def test_calendars_are_shifted(period_s: int, offset_s: int, expected: str) -> None:
    assert on_calendar(period_s, offset_s) == expected


def test_a_service_that_failed_without_a_word_is_told() -> None:
    lines = {"failed": "orchestrator-backup-p.service", "last": "96400 good", "verify_since": "3600 0"}
    found = read_schedule("master-1", facts_text(lines))
    assert found.last == "failed; see journalctl -u orchestrator-backup-p.service on master-1"
    assert found.verification is not None
    assert not found.verification.failed


@pytest.mark.parametrize(("running", "active"), [("a.timer b.timer", True), ("a.timer", False), ("", False)])
def test_a_schedule_is_active_if_all_its_timers_run(running: str, active: bool) -> None:
    lines = {"active": running, "file:/u/a.timer": "x", "file:/u/b.timer": "x", "file:/u/a.service": "x"}
    assert read_schedule("master-1", facts_text(lines)).active == active


def verification(**lines: str) -> VerificationStatus | None:
    """The verifications of a master by these facts. It is 100,000 by its clock; the schedule is 20,000 s old."""
    return read_schedule("master-1", facts_text({"clock": "100000", "verify_since": "3600 80000"} | lines)).verification


def test_the_last_verification_is_read() -> None:
    found = verification(verify_good="96400 12 777 prod-1-x", verify_last="96400 good")
    assert found == VerificationStatus(
        good_at_s=96_400, age_s=3600, name="prod-1-x", revision=777, last="good", overdue=False
    )
    assert verification(verify_since="", verify_good="96400 12 777 prod-1-x") is None


@pytest.mark.parametrize(
    ("lines", "overdue"),
    [
        ({"verify_good": "92800 1 7 x"}, False),
        ({"verify_good": "92799 1 7 x"}, True),
        ({}, True),
        ({"verify_since": "3600 92800"}, False),
        ({"verify_since": "3600 92799"}, True),
    ],
)
def test_a_verification_is_overdue_after_two_periods(lines: dict[str, str], overdue: bool) -> None:
    found = verification(**lines)
    assert found is not None
    assert found.overdue == overdue


def test_a_verification_that_was_killed_has_failed() -> None:
    found = verification(failed="orchestrator-verify-p.service", verify_last="96400 good")
    assert found is not None
    assert found.last == "failed; see journalctl -u orchestrator-verify-p.service on master-1"


def test_the_first_masters_take_turns_and_the_others_none() -> None:
    found = files()
    assert [len(texts) for texts in found.values()] == [4, 4, 0]
    times = [text for texts in found.values() for path, text in texts.items() if path.endswith(".timer")]
    assert "OnCalendar=*-*-* 00/6:00:00" in times[0]
    assert "OnCalendar=*-*-* 03/6:00:00" in times[1]


def verifying(**changed: Any) -> dict[str, dict[str, str]]:
    """The files of a schedule whose backups are verified every week; masters have etcdutl, or what is given."""
    tools = changed.get("tools", (RestoreTool(ToolLocation.RUNNING, "/usr/local/bin/etcdutl", "3.5.1"),))
    views = {name: builders.altered(view, tools=tools) for name, view in builders.masters().items()}
    terms = replace(TERMS, verify_s=7 * 24 * HOUR, on_failure="alert@backup.service")
    return render_schedule_files(builders.inventory(), views, KUBLR, builders.scripts(), read_templates(), terms)


def test_each_master_with_backups_verifies_them_at_a_time_of_its_own() -> None:
    found = verifying()
    assert [len(texts) for texts in found.values()] == [7, 7, 0]
    names = "/etc/systemd/system/orchestrator-verify-prod-1"
    whens = [found[name][f"{names}.timer"].split("OnCalendar=")[1].split("\n")[0] for name in ("master-1", "master-2")]
    assert whens == ["Mon *-*-* 03:00:00", "Thu *-*-* 18:00:00"]
    service = found["master-1"][f"{names}.service"]
    assert {"Nice=19", "IOSchedulingClass=idle", "CPUSchedulingPolicy=idle", "OnFailure=alert@backup.service"} <= set(
        service.splitlines()
    )
    assert "ExecStart=/bin/sh /var/lib/orchestrator/verify-prod-1.sh\n" in service
    assert "place=running\n" in found["master-1"]["/var/lib/orchestrator/verify-prod-1.sh"]
    assert (
        "R! /var/backups/etcd-prod-1/.verify\n" in found["master-1"]["/etc/tmpfiles.d/orchestrator-backup-prod-1.conf"]
    )


@pytest.mark.parametrize("tools", [(), (RestoreTool(ToolLocation.IMAGE, "etcd:3.5.1"),)], ids=["none", "only an image"])
def test_a_master_without_a_tool_verifies_nothing(tools: tuple[RestoreTool, ...]) -> None:
    with pytest.raises(RefusedError, match="master-1 cannot verify backups"):
        verifying(tools=tools)


def test_a_schedule_without_verifications_removes_those_of_an_earlier_one() -> None:
    """In the diff, in the step and in the look that judges it."""
    before, after = verifying()["master-1"], files()["master-1"]
    gone = sorted(before.keys() - after.keys())
    assert len(gone) == 3
    headings = pairwise(diff_schedule_files(before, after, "master-1"))
    assert [line for line, then in headings if then == "+++ /dev/null"] == [f"--- master-1:{path}" for path in gone]
    phases = SchedulePlanner(
        builders.inventory(), builders.masters(), {"master-1": after}, "a-run", "a-laptop"
    ).phases()
    (step,) = phases[1].steps
    assert isinstance(step.act, Script)
    words = step.act.values["files"]
    assert sorted(path for path, text in zip(words[::2], words[1::2], strict=True) if not text) == gone


def test_a_diff_names_host_and_path_and_nothing_where_nothing_changes() -> None:
    texts = files()["master-1"]
    lines = diff_schedule_files({}, texts, "master-1")
    assert "+++ master-1:/etc/systemd/system/orchestrator-backup-prod-1.timer" in lines
    assert "+OnCalendar=*-*-* 00/6:00:00" in lines
    assert diff_schedule_files(texts, texts, "master-1") == ()
    assert all(
        not line.startswith("+") or line.startswith("+++ /dev/null")
        for line in diff_schedule_files(texts, {}, "master-1")
    )


FAILED = WELL.model_copy(update={"last": "failed it is damaged"})
OVERDUE = WELL.model_copy(update={"overdue": True})
LIMITS = {"warn_after_s": 2 * HOUR, "critical_after_s": 4 * HOUR}


@pytest.mark.parametrize(
    ("schedules_found", "silent", "code", "words"),
    [
        ((standing(),), {}, 0, "ETCD BACKUP OK - newest good backup is 1h old | age=3600s;7200;14400"),
        ((standing(good_s=100_000 - 3 * HOUR),), {}, 1, "WARNING"),
        ((standing(good_s=100_000 - 5 * HOUR),), {}, 2, "CRITICAL"),
        ((standing(), standing("master-2", last="failed no space")), {}, 1, "problems on master-2"),
        ((standing(active=False),), {}, 1, "problems on master-1"),
        ((standing(verification=WELL),), {}, 0, "OK"),
        ((standing(), standing("master-2", verification=FAILED)), {}, 1, "problems on master-2"),
        ((standing(), standing("master-2", verification=OVERDUE)), {}, 1, "problems on master-2"),
        ((standing(),), {"master-3": "timeout"}, 1, "problems on master-3"),
        ((standing(good_s=None),), {}, 2, "no master has a good backup"),
        ((), {}, 3, "no master has a schedule"),
        ((), {"master-1": "timeout", "master-2": "timeout"}, 3, "UNKNOWN - no answer from master-1, master-2"),
        ((standing(good_s=None),), {"master-2": "timeout"}, 2, "no answer from master-2; no other master has"),
    ],
)
def test_nagios(schedules_found: tuple[MasterSchedule, ...], silent: dict[str, str], code: int, words: str) -> None:
    told = nagios_result(backup_statuses(schedules_found), silent, **LIMITS)
    assert told.code == code
    assert words in told.line


def test_prometheus_metrics_have_help_and_type() -> None:
    masters = (standing(verification=WELL), standing("master-2", good_s=None, last="failed x", verification=FAILED))
    text = prometheus_metrics("prod-1", backup_statuses((*masters, standing("master-3", verification=OVERDUE))))
    assert 'etcd_backup_last_success_timestamp_seconds{cluster="prod-1",host="master-1"} 96400\n' in text
    assert 'etcd_backup_last_failed{cluster="prod-1",host="master-2"} 1\n' in text
    assert 'etcd_backup_last_verified_timestamp_seconds{cluster="prod-1",host="master-1"} 92800\n' in text
    failed = re.findall(r'etcd_backup_verify_(\w+)\{cluster="prod-1",host="(.*)"\} 1', text)
    assert failed == [("failed", "master-2"), ("overdue", "master-3")]
    names = [line.split()[2] for line in text.splitlines() if line.startswith("# TYPE")]
    assert names == [line.split()[2] for line in text.splitlines() if line.startswith("# HELP")]
    assert len(set(names)) == len(names) == 9


def test_what_people_read() -> None:
    lines = dict(status_lines(backup_statuses((standing(last="failed no space"),)), {"master-2": "timeout"}))
    assert lines["master-1"] == "prod-1-x, 1h old, 5 B, took 2s; last attempt: failed no space"
    assert lines["master-2"] == "no answer: timeout"


@pytest.mark.parametrize(
    ("found", "words"),
    [
        (WELL, "; last verified 2h ago"),
        (FAILED, "; last verified 2h ago; verification failed it is damaged"),
        (OVERDUE, "; last verified 2h ago (overdue)"),
        (WELL.model_copy(update={"good_at_s": None, "age_s": None, "last": ""}), "; not verified yet"),
    ],
)
def test_what_people_read_of_a_verification(found: VerificationStatus, words: str) -> None:
    ((_, line),) = status_lines(backup_statuses((standing(verification=found),)), {})
    assert line == f"prod-1-x, 1h old, 5 B, took 2s{words}"
    told = nagios_result(backup_statuses((standing(verification=found),)), {}, **LIMITS)
    assert ("last verified 2h ago" in told.line) is (found.age_s is not None)


def test_what_is_dated_in_the_future_is_not_fresh() -> None:
    found = backup_statuses((standing(good_s=40_000_000),))
    assert nagios_result(found, {}, **LIMITS).code == 2
    assert "is dated in the future" in status_lines(found, {})[0][1]
    verified = verification(verify_good="40000000 12 777 prod-1-x")
    assert verified is not None and verified.overdue


@pytest.mark.parametrize(
    ("text", "started"),
    [
        ("alert", "alert.service"),
        ("service", "service.service"),
        ("alert.mail", "alert.mail.service"),
        ("alert.target", "alert.target"),
        ("alert@backup", "alert@backup.service"),
        ("alert@.service", "alert@orchestrator-backup-prod-1.service"),
    ],
)
def test_the_unit_for_failures_gets_its_full_name(text: str, started: str) -> None:
    assert on_failure_unit(parse_unit(text), "prod-1") == started


@pytest.mark.parametrize("text", ["a b", "--all", ".service", "@x", "a\nb"])
def test_an_invalid_unit_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="invalid unit"):
        parse_unit(text)
