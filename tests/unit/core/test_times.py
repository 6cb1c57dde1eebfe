"""Periods, and times that are refused. `replay/test_points.py` has the times that are accepted."""

from datetime import datetime

import pytest

from orchestrator.core.inventory.declared import Policies
from orchestrator.core.text import format_duration
from orchestrator.core.timeouts import parse_host_timeout
from orchestrator.core.times import parse_period, parse_time
from orchestrator.errors import UsageError

NOW = datetime(2030, 1, 31, 15, 30)


@pytest.mark.parametrize("text", ["24H", "daily", "a day ago", "23.5 hrs, 30 min", "23 hours and 60M"])
def test_spellings_of_a_period(text):
    assert parse_period(text) == 86400


@pytest.mark.parametrize("seconds", [0, 42, 62, 600, 3720, 864_000])
def test_printed_periods_are_accepted(seconds):
    assert parse_period(format_duration(seconds)) == seconds


@pytest.mark.parametrize("text", ["", "6", "-1h", "1h30", "1,5h", "500ms", "0.5s", "1 month"])
def test_invalid_period(text):
    with pytest.raises(UsageError, match="invalid period"):
        parse_period(text)


def test_settings_in_seconds_take_periods():
    assert parse_host_timeout("2m") == Policies(stop_timeout="2m").stop_timeout == 120


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("01/02/2030 14:00", "2030-01-02 or 2030-02-01"),
        ("yesterday", "00:00' or .*23:59:59"),
        ("3M", "minutes .* or months"),
        ("14:00 XST", "XST is not this machine's"),
        ("2030-02-30T10:00", "no such date or time of day$"),
    ],
)
def test_refusal_of_a_time_gives_the_reason(text, reason):
    with pytest.raises(UsageError, match=reason):
        parse_time(text, NOW)


def test_day_can_mean_its_beginning():
    assert parse_time("yesterday", NOW, allows_day=True) == datetime(2030, 1, 30).astimezone()
