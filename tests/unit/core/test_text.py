"""Formatting of sizes, durations, name lists and untrusted text."""

import pytest

from orchestrator.core.text import (
    format_duration,
    format_size,
    join_lines,
    join_names,
    one_per_line,
    pluralize,
    printable,
    split_reason,
    with_alias,
)


@pytest.mark.parametrize(
    ("size_bytes", "expected"),
    [
        (0, "0 B"),
        (1023, "1023 B"),
        (1024, "1.0 KiB"),
        (432_013_344, "412.0 MiB"),
        (1 << 31, "2.0 GiB"),
        (5 << 50, "5120.0 TiB"),
    ],
)
def test_format_size(size_bytes: int, expected: str) -> None:
    assert format_size(size_bytes) == expected


@pytest.mark.parametrize(
    ("seconds", "expected"),
    [
        (-1, "0s"),
        (0.4, "0s"),
        (59.4, "59s"),
        (59.6, "1m"),
        (102.4, "1m42s"),
        (120, "2m"),
        (605, "10m05s"),
        (3600, "1h"),
        (3725, "1h02m"),
    ],
)
def test_format_duration(seconds: float, expected: str) -> None:
    assert format_duration(seconds) == expected


def test_pluralize() -> None:
    assert (pluralize(1, "key"), pluralize(0, "key"), pluralize(100_321, "key")) == ("1 key", "0 keys", "100,321 keys")


def test_join_names_truncates_long_lists() -> None:
    names = [f"h{number}" for number in range(9)]
    assert join_names(names[:6]) == "h0, h1, h2, h3, h4, h5"
    assert join_names(names) == "h0, h1, h2 and 6 more"


def test_printable_replaces_control_characters() -> None:
    assert printable("a\r\n b\t\x1b]0;title\x07 é\u202e") == "a b ?]0;title? é?"


def test_multiple_messages_get_one_line_each() -> None:
    assert one_per_line("stop", ["m1: no response"]) == "stop: m1: no response"
    assert one_per_line("stop", ["m1: no response", "m2: no response"]) == "stop:\n  m1: no response\n  m2: no response"


def test_joined_messages_stay_apart() -> None:
    assert join_lines("failed:\n a does not run\n\nb does not run\n") == "failed: a does not run; b does not run"


def test_alias_is_shown_only_if_it_differs() -> None:
    assert [with_alias("km1", alias) for alias in ("etcd0", "km1", "KM1", "")] == ["km1 (etcd0)", "km1", "km1", "km1"]
    assert split_reason("km1", "km1 (port 22): no route") == ("km1 (port 22)", "no route")
