"""Formatting of quantities, hosts and foreign text for people. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Sequence
from datetime import UTC, datetime
from typing import TypeVar, overload

from orchestrator.errors import UsageError

T = TypeVar("T")
_UNITS = ("B", "KiB", "MiB", "GiB", "TiB")
_MOST_NAMES = 6
_END_OF_9999_S = 253_402_300_799
_NAMED = {"\n": "\\n", "\t": "\\t", "'": "\\'", "\\": "\\\\"}


def format_size(size_bytes: float) -> str:
    """Format a size: 1_288_490_188 -> `1.2 GiB`."""
    for unit in _UNITS[:-1]:
        if size_bytes < 1024:
            return f"{size_bytes:.0f} B" if unit == "B" else f"{size_bytes:.1f} {unit}"
        size_bytes /= 1024
    return f"{size_bytes:.1f} {_UNITS[-1]}"


def format_duration(seconds: float) -> str:
    """Format a duration: 102.4 -> `1m42s`; `42s` below a minute, `10m` without seconds, `1h02m` from an hour on."""
    whole = max(0, round(seconds))
    if whole < 60:
        return f"{whole}s"
    if whole < 3600:
        return f"{whole // 60}m{whole % 60:02}s".removesuffix("00s")
    return f"{whole // 3600}h{whole % 3600 // 60:02}m".removesuffix("00m")


def format_utc(seconds: float) -> str:
    """Format a moment in seconds since 1970: `2026-11-22T03:10:07Z`. A later year than 9999 shows as 9999."""
    return datetime.fromtimestamp(max(0, min(seconds, _END_OF_9999_S)), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")


def parse_rate(text: str) -> float:
    """Parse a rate in curl's units: `2.5M` -> 2_621_440.0 bytes a second; empty for no limit, 0. Raises UsageError."""
    if not text:
        return 0
    found = re.fullmatch(r"([0-9]+(?:\.[0-9]+)?)([KMG]?)", text.upper())
    rate = float(found[1]) * 1024 ** ("", "K", "M", "G").index(found[2]) if found else 0
    if not rate:
        raise UsageError(f"invalid rate {text!r} (expected for example 800K, 2.5M, 1G)")
    return rate


def parse_seconds(text: str) -> int:
    """Parse a period: `90s`, `15m`, `12h`, `2d` -> seconds. Raises UsageError."""
    found = re.fullmatch(r"([0-9]{1,9})([smhd])", text)
    if not found:
        raise UsageError(f"invalid period {text!r} (expected for example 90m, 12h, 2d)")
    return int(found[1]) * {"s": 1, "m": 60, "h": 3600, "d": 86400}[found[2]]


def pluralize(number: int, noun: str) -> str:
    """Format a count: `1 worker`, `2 workers`, `100,321 keys`."""
    return f"{number:,} {noun}{'' if number == 1 else 's'}"


def join_names(names: Sequence[str]) -> str:
    """Join names with commas; of many names, the first ones and the number of the others."""
    if len(names) <= _MOST_NAMES:
        return ", ".join(names)
    return f"{', '.join(names[:3])} and {len(names) - 3} more"


def one_per_line(heading: str, texts: Sequence[str]) -> str:
    """`heading: text`; with several texts the heading, and each on a line of its own."""
    return f"{heading}: {texts[0]}" if len(texts) == 1 else "\n  ".join((f"{heading}:", *texts))


def with_advice(text: str, advice: str) -> str:
    """Append advice to a message: behind a semicolon, or below a message of several lines."""
    return f"{text}\n{advice}" if "\n" in text else f"{text}; {advice}"


@overload
def to_int(text: str) -> int: ...


@overload
def to_int(text: str, otherwise: T) -> int | T: ...


def to_int(text: str, otherwise: object = 0) -> object:
    """Return the whole number that a host's text is, or ``otherwise``: a host may print anything."""
    found = text.strip()
    return int(found) if re.fullmatch(r"[0-9]{1,18}", found) else otherwise


def printable(text: str) -> str:
    """Return a host's own text as one line without control characters for the terminal."""
    if " " not in text and text.isprintable():
        return text
    return strip_controls(" ".join(text.split()))


def strip_controls(text: str) -> str:
    """Return the text with its lines, without any other control character for the terminal."""
    if text.isprintable():
        return text
    return "".join(character if character.isprintable() or character == "\n" else "?" for character in text)


def shell_line(argv: Sequence[str]) -> str:
    """Format a command as one line for a shell; unprintable text is written as in bash, $'...'."""
    return " ".join(shlex.quote(word) if word.isprintable() else _escaped(word) for word in argv)


def _escaped(word: str) -> str:
    return f"$'{''.join(_NAMED.get(character) or _bytes(character) for character in word)}'"


def _bytes(character: str) -> str:
    # bash reads \xNN as one byte, and joins the bytes of a character again.
    return character if character.isprintable() else "".join(f"\\x{byte:02x}" for byte in character.encode())


MAX_LISTED = 10
"""The largest number of items of a kind that are listed one by one."""


def truncate_list(texts: Sequence[str]) -> tuple[str, ...]:
    """Return all texts; of more than ten, the first ones and the number of the others."""
    if len(texts) <= MAX_LISTED:
        return tuple(texts)
    return (*texts[:MAX_LISTED], f"and {len(texts) - MAX_LISTED:,} more")
