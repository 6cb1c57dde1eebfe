"""Scheduled backups: their timing, their files on the masters, and their status."""

from dataclasses import replace
from itertools import pairwise
from typing import Any

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.backups.schedule_status import (
    VerificationStatus,
    read_schedule,
)
from orchestrator.core.backups.schedules import (
    ScheduleSettings,
    calendar_events,
    diff_schedule_files,
    mount_unit,
    on_calendar,
    on_failure_unit,
    parse_unit,
    render_schedule_files,
    retention_days,
    timer_period,
    whole_retention_days,
)
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from orchestrator.core.model.call import Script
from orchestrator.core.plans.schedule import SchedulePlanner
from orchestrator.distros import KUBLR
from orchestrator.errors import RefusedError, UsageError
from tests.support import builders
from tests.support.facts_text import facts_text

SETTINGS = ScheduleSettings(period_s=6 * 3600, master_count=2, directory="/var/backups/etcd-prod-1", keep=3)
HOUR = 3600


def files() -> dict[str, dict[str, str]]:
    cluster, facts = builders.inventory(), builders.masters()
    return render_schedule_files(cluster, facts, KUBLR, builders.scripts(), read_templates(), SETTINGS)


def test_on_failure_unit_is_added_to_the_service() -> None:
    settings = replace(SETTINGS, on_failure="alert@backup.service")
    texts = render_schedule_files(
        builders.inventory(), builders.masters(), KUBLR, builders.scripts(), read_templates(), settings
    )
    (service,) = (text for path, text in texts["master-1"].items() if path.endswith(".service"))
    unit = "After=network-online.target remote-fs.target\nOnFailure=alert@backup.service\n\n[Service]\n"
    assert unit in service
    assert unit.replace("OnFailure=alert@backup.service\n", "") in "".join(files()["master-1"].values())


@pytest.mark.parametrize(
    ("path", "unit"),
    [
        ("/mnt/nas", "mnt-nas.mount"),
        ("/srv/etcd-backups", r"srv-etcd\x2dbackups.mount"),
        ("/.a/b.c", r"\x2ea-b.c.mount"),
    ],
)
def test_every_job_is_ordered_after_the_mount_without_requiring_it(path: str, unit: str) -> None:
    assert mount_unit(path) == unit
    settings = replace(SETTINGS, wal=True, upload="store $NAME", encrypt_to=("age1a",), with_secrets=True)
    cluster, facts = builders.inventory(), builders.masters()
    paths = dict.fromkeys(facts, ("/etc/kubernetes",))
    texts = render_schedule_files(
        cluster, facts, KUBLR, builders.scripts(), read_templates(), settings, paths, mount_points={"master-1": path}
    )
    services = [text for name, text in texts["master-1"].items() if name.endswith(".service")]
    assert [f"After={unit}" in service.splitlines() for service in services] == [True] * 4
    assert "Requires" not in "".join(services)
    assert ".mount" not in "".join(texts["master-2"].values())


@pytest.mark.parametrize(("text", "seconds"), [("1m", 60), ("15m", 900), ("90m", 5400), ("6h", 21600), ("1d", 86400)])
def test_valid_periods_are_parsed(text: str, seconds: int) -> None:
    assert timer_period(text) == seconds


def test_only_verifications_are_weekly() -> None:
    assert timer_period("7d", weekly=True) == 7 * 24 * HOUR
    with pytest.raises(UsageError, match="7d"):
        timer_period("7d")


@pytest.mark.parametrize("text", ["", "6", "7h", "7m", "90s", "100m", "0h", "h", "2d", "-1h"])
def test_invalid_periods_are_refused(text: str) -> None:
    with pytest.raises(UsageError):
        timer_period(text)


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
def test_calendar_is_shifted_by_the_offset(period_s: int, offset_s: int, expected: str) -> None:
    assert on_calendar(period_s, offset_s) == expected


def test_service_that_failed_without_a_status_is_reported() -> None:
    lines = {"failed": "orchestrator-backup-p.service", "last": "96400 good", "verify_since": "3600 0"}
    schedule = read_schedule("master-1", facts_text(lines))
    assert schedule.last == "failed; see journalctl -u orchestrator-backup-p.service on master-1"
    assert schedule.verification is not None
    assert not schedule.verification.failed


@pytest.mark.parametrize(("running", "active"), [("a.timer b.timer", True), ("a.timer", False), ("", False)])
def test_schedule_is_active_if_all_its_timers_run(running: str, active: bool) -> None:
    lines = {"active": running, "file:/u/a.timer": "x", "file:/u/b.timer": "x", "file:/u/a.service": "x"}
    assert read_schedule("master-1", facts_text(lines)).active == active


def verification(**lines: str) -> VerificationStatus | None:
    """Parse the verification status from these facts. The master's clock is 100,000; the schedule is 20,000 s old."""
    return read_schedule("master-1", facts_text({"clock": "100000", "verify_since": "3600 80000"} | lines)).verification


def test_last_verification_is_parsed() -> None:
    status = verification(verify_good="96400 12 777 prod-1-x", verify_last="96400 good")
    assert status == VerificationStatus(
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
def test_verification_is_overdue_after_two_periods(lines: dict[str, str], overdue: bool) -> None:
    status = verification(**lines)
    assert status is not None
    assert status.overdue == overdue


def test_killed_verification_counts_as_failed() -> None:
    status = verification(failed="orchestrator-verify-p.service", verify_last="96400 good")
    assert status is not None
    assert status.last == "failed; see journalctl -u orchestrator-verify-p.service on master-1"


def test_first_masters_take_turns_and_the_rest_get_only_the_settings() -> None:
    rendered = files()
    assert [len(texts) for texts in rendered.values()] == [5, 5, 1]
    times = [text for texts in rendered.values() for path, text in texts.items() if path.endswith(".timer")]
    assert "OnCalendar=*-*-* 00/6:00:00" in times[0]
    assert "OnCalendar=*-*-* 03/6:00:00" in times[1]


def files_with_verification(**changes: Any) -> dict[str, dict[str, str]]:
    """Return the files of a schedule with weekly verification. The masters have etcdutl unless `tools` is given."""
    tools = changes.get("tools", (RestoreTool(ToolLocation.RUNNING, "/usr/local/bin/etcdutl", "3.5.1"),))
    facts = {name: builders.altered(host_facts, tools=tools) for name, host_facts in builders.masters().items()}
    settings = replace(SETTINGS, verify_s=7 * 24 * HOUR, on_failure="alert@backup.service")
    return render_schedule_files(builders.inventory(), facts, KUBLR, builders.scripts(), read_templates(), settings)


def test_verification_times_are_staggered_across_masters() -> None:
    rendered = files_with_verification()
    assert [len(texts) for texts in rendered.values()] == [8, 8, 1]
    unit_path = "/etc/systemd/system/orchestrator-verify-prod-1"
    calendars = [
        rendered[name][f"{unit_path}.timer"].split("OnCalendar=")[1].split("\n")[0] for name in ("master-1", "master-2")
    ]
    assert calendars == ["Mon *-*-* 03:00:00", "Thu *-*-* 18:00:00"]
    service = rendered["master-1"][f"{unit_path}.service"]
    assert {"Nice=19", "IOSchedulingClass=idle", "CPUSchedulingPolicy=idle", "OnFailure=alert@backup.service"} <= set(
        service.splitlines()
    )
    assert "ExecStart=/bin/sh /var/lib/orchestrator/verify-prod-1.sh\n" in service
    assert "place=running\n" in rendered["master-1"]["/var/lib/orchestrator/verify-prod-1.sh"]
    assert (
        "R! /var/backups/etcd-prod-1/.verify.prod-1.master-1\n"
        in rendered["master-1"]["/etc/tmpfiles.d/orchestrator-backup-prod-1.conf"]
    )


@pytest.mark.parametrize("tools", [(), (RestoreTool(ToolLocation.IMAGE, "etcd:3.5.1"),)], ids=["none", "only an image"])
def test_verification_is_refused_without_a_restore_tool(tools: tuple[RestoreTool, ...]) -> None:
    with pytest.raises(RefusedError, match="master-1 cannot verify backups"):
        files_with_verification(tools=tools)


def test_disabling_verification_removes_its_files() -> None:
    """Both the diff and the step show the removal."""
    before, after = files_with_verification()["master-1"], files()["master-1"]
    removed = sorted(before.keys() - after.keys())
    assert len(removed) == 3
    headings = pairwise(diff_schedule_files(before, after, "master-1"))
    assert [line for line, next_line in headings if next_line == "+++ /dev/null"] == [
        f"--- master-1:{path}" for path in removed
    ]
    phases = SchedulePlanner(
        builders.inventory(), builders.masters(), {"master-1": after}, "a-run", "a-laptop"
    ).phases()
    (step,) = phases[1].steps
    assert isinstance(step.act, Script)
    arguments = step.act.values["files"]
    absent = [path for path, text in zip(arguments[::2], arguments[1::2], strict=True) if not text]
    assert sorted(path for path in absent if not any(job in path for job in ("wal-", "upload-", "secrets-"))) == removed


def test_diff_names_host_and_path_and_is_empty_without_changes() -> None:
    texts = files()["master-1"]
    lines = diff_schedule_files({}, texts, "master-1")
    assert "+++ master-1:/etc/systemd/system/orchestrator-backup-prod-1.timer" in lines
    assert "+OnCalendar=*-*-* 00/6:00:00" in lines
    assert diff_schedule_files(texts, texts, "master-1") == ()
    assert all(
        not line.startswith("+") or line.startswith("+++ /dev/null")
        for line in diff_schedule_files(texts, {}, "master-1")
    )


def test_future_dated_verification_is_not_fresh() -> None:
    assert verification(verify_good="40000000 12 777 prod-1-x").overdue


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
def test_on_failure_unit_gets_its_full_name(text: str, started: str) -> None:
    assert on_failure_unit(parse_unit(text), "prod-1") == started


@pytest.mark.parametrize("text", ["a b", "--all", ".service", "@x", "a\nb"])
def test_invalid_unit_is_refused(text: str) -> None:
    with pytest.raises(UsageError, match="invalid unit"):
        parse_unit(text)


@pytest.mark.parametrize(("masters", "scheduled"), [(1, 1), (3, 2)])
def test_up_to_two_masters_take_backups_by_default(masters: int, scheduled: int) -> None:
    cluster, settings = builders.inventory(masters), replace(SETTINGS, master_count=None)
    texts = render_schedule_files(
        cluster, builders.masters(masters), KUBLR, builders.scripts(), read_templates(), settings
    )
    assert sum(len(files) > 1 for files in texts.values()) == scheduled


def test_period_that_straddles_hours_needs_several_events() -> None:
    assert calendar_events(5400, 2700) == ["*-*-* 00/3:45:00", "*-*-* 02/3:15:00"]


def test_retention_is_days_or_a_period() -> None:
    assert [retention_days(text) for text in ("0", ".5", "14", "2w", "36h")] == [0, 0.5, 14, 14, 1.5]
    with pytest.raises(UsageError, match="only 6m"):
        retention_days("6m")
    with pytest.raises(UsageError, match="whole number of days"):
        whole_retention_days("36h")
