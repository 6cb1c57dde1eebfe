"""Parse the times and periods that operators type. Every form that this program prints is accepted."""

import re
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta, tzinfo
from fractions import Fraction

from orchestrator.errors import UsageError

HOUR_S, DAY_S, WEEK_S = 3600, 86400, 604800
TIME_EXAMPLES = "14:02, '09:46 UTC', 'yesterday 2pm', '10m ago', 2030-01-31T14:02:00Z"

_UNIT_S = {
    **dict.fromkeys(("s", "sec", "secs", "second", "seconds"), 1),
    **dict.fromkeys(("m", "min", "mins", "minute", "minutes"), 60),
    **dict.fromkeys(("h", "hr", "hrs", "hour", "hours"), HOUR_S),
    **dict.fromkeys(("d", "day", "days"), DAY_S),
    **dict.fromkeys(("w", "wk", "wks", "week", "weeks"), WEEK_S),
}
_NAMED_PERIODS = {"hourly": "1h", "daily": "1d", "weekly": "1w", "hour": "1h", "day": "1d", "week": "1w"}
_NUMBER = r"[0-9]{1,12}(?:\.[0-9]{1,9})?"
_TERM = rf"({_NUMBER}) ?([a-z]+)"
_COMPACT_TIME = re.compile(r"[0-9]{8}T[0-9]{6}Z")
_DAYS_BACK = {"today": 0, "yesterday": 1}
_NAMED_CLOCKS = {"noon": "12:00", "midnight": "00:00"}
_DAY = r"today|yesterday|[0-9]{4}[-/.][0-9]{1,2}[-/.][0-9]{1,2}|[0-9]{1,2}[-/.][0-9]{1,2}[-/.][0-9]{4}"
_OFFSET = r"(?:utc|gmt)?([+-])([0-9]{1,2}):?([0-5][0-9])?(?: [a-z]{3,5})?"
_DAY_AND_CLOCK = re.compile(
    rf"(?:(?P<day>{_DAY})(?:t|,? (?:at )?))?"
    r"(?P<hour>[0-9]{1,2})(?::(?P<minute>[0-9]{2})(?::(?P<second>[0-9]{2})(?:[.,](?P<fraction>[0-9]+))?)?)?"
    rf"(?: ?(?P<half>[ap])\.?m\b\.?)?(?: ?(?P<zone>{_OFFSET}|[a-z]{{1,5}}))?"
)


class _TimeError(Exception):
    """A text has the form of a time, but does not identify exactly one moment."""


def parse_period(text: str, bare_unit_s: int | None = None) -> int:
    """Parse a period such as `1h30m`, `6 hours` or `daily` into seconds. Raises UsageError.

    A number without a unit is accepted only with ``bare_unit_s``.
    """
    words = _normalize(text)
    if re.fullmatch(_NUMBER, words):
        if bare_unit_s is None:
            raise UsageError(f"invalid period {text!r}: it has no unit, and may mean {words}m or {words}h")
        seconds: Fraction | None = Fraction(words) * bare_unit_s
    else:
        seconds = _sum_of_terms(_NAMED_PERIODS.get(words, text))
    if seconds is None:
        raise UsageError(f"invalid period {text!r} (expected for example 90s, 1h30m, '6 hours', 2d, 1w or daily)")
    if seconds.denominator != 1:
        raise UsageError(f"invalid period {text!r}: it is not a whole number of seconds")
    return int(seconds)


def to_unix_time(text: str) -> float:
    """Convert a timestamp such as `2026-11-22T03:10:07Z` to a Unix time. Raises ValueError."""
    return datetime.fromisoformat(text).timestamp()


def parse_timestamp(text: str) -> float | None:
    """Convert a time from a backup's name or metadata to seconds since 1970, or to None if it is invalid."""
    compact = text.replace("-", "").replace(":", "").upper()
    try:
        return to_unix_time(compact) if _COMPACT_TIME.fullmatch(compact) else None
    except ValueError:
        return None


def _normalize(text: str) -> str:
    return " ".join(text.lower().split())


def _sum_of_terms(text: str) -> Fraction | None:
    if match := re.fullmatch(r"([1-9]|1[0-2]) ?M", text.strip()):  # systemd and Grafana read M as months
        readings = f"minutes ({match[1]}m) or months ({int(match[1]) * 30}d)"
        raise UsageError(f"invalid period {text!r}: it may mean {readings}")
    words = re.sub(r"^an? ", "1 ", re.sub(r"[ -]ago$", "", _normalize(text)))
    if not re.fullmatch(rf"{_TERM}(?:(?:,? (?:and )?)?{_TERM})*", words):
        return None
    terms = re.findall(_TERM, words)
    if any(unit not in _UNIT_S for _, unit in terms):
        return None
    return sum((Fraction(number) * _UNIT_S[unit] for number, unit in terms), Fraction())


def parse_time(
    text: str, now: datetime, *, allows_day: bool = False, noun: str = "time", examples: str = TIME_EXAMPLES
) -> datetime:
    """Parse a time into a moment in the local zone. ``now`` is the local time. Raises UsageError.

    A time without a zone is local, a time without a date is its most recent occurrence, and a period counts back from
    now. With ``allows_day``, a day without a time means its beginning. ``noun`` and ``examples`` appear in errors.
    """
    try:
        if moment := _read_time(text, now.astimezone(), allows_day):
            return moment.astimezone()
    except _TimeError as error:
        raise UsageError(f"invalid time {text!r}: {error}") from error
    except (ValueError, OverflowError, OSError) as error:
        raise UsageError(f"invalid time {text!r}: there is no such date or time of day") from error
    raise UsageError(f"invalid {noun} {text!r} (expected for example {examples})")


def _read_time(text: str, now: datetime, allows_day: bool) -> datetime | None:
    words = _normalize(text)
    if words == "now":
        return now
    if (seconds := _sum_of_terms(_NAMED_PERIODS.get(words, text))) is not None:
        return now - timedelta(seconds=float(seconds))
    if re.fullmatch(f"@{_NUMBER}", words):
        return datetime.fromtimestamp(float(words[1:]), UTC)
    if re.fullmatch(r"[0-9]+", words):
        raise _TimeError(f"it may mean a period ({words}m) or a Unix time (@{words})")
    if re.fullmatch(_DAY, words):
        day = _read_day(words, now.date())
        if not allows_day:
            raise _TimeError(f"it has no time of day, and may mean '{day} 00:00' or '{day} 23:59:59'")
        return datetime.combine(day, time())
    if match := re.fullmatch(r"[^()]+ \(([0-9t:-]+z)\)", words):  # a local time, and then the same in UTC
        words = match[1]
    if re.match(r"[0-9]{4}-?[0-9]{2}-?[0-9]{2}[t ][0-9]", words):
        with suppress(ValueError):
            return _only(_occurrences(datetime.fromisoformat(words.upper())))
    words = re.sub(r"\b(noon|midnight)\b", lambda name: _NAMED_CLOCKS[name[0]], words)
    match = _DAY_AND_CLOCK.fullmatch(re.sub(r"^(.+) (today|yesterday)$", r"\2 \1", words))
    return _read_day_and_clock(match, now) if match and (match["minute"] or match["half"]) else None


def _read_day_and_clock(match: re.Match[str], now: datetime) -> datetime:
    zone = _read_zone(match["zone"] or "")
    clock, today = _read_clock(match), now.astimezone(zone).date()
    recent_days = [today - timedelta(days=count) for count in range(3)]  # yesterday may have skipped this time
    days = [_read_day(match["day"], today)] if match["day"] else recent_days
    moments = [*_occurrences(datetime.combine(day, clock, zone)) for day in days]
    if not match["day"]:
        moments = [moment for moment in moments if moment <= now]
    if match["zone"] and not zone:  # abbreviations are not unique in the world, so only the local ones are known
        name = match["zone"].upper()
        if not (moments := [moment for moment in moments if f"{moment:%Z}".upper() == name]):
            raise _TimeError(f"{name} is not this machine's time zone on that day; write UTC or an offset like +02:00")
    return _only(moments) if match["day"] else max(moments)


def _read_clock(match: re.Match[str]) -> time:
    hour = int(match["hour"])
    if match["half"]:
        if not 1 <= hour <= 12:
            raise _TimeError("with am or pm, the hour must be from 1 to 12")
        hour = hour % 12 + (12 if match["half"] == "p" else 0)
    microseconds = int((match["fraction"] or "").ljust(6, "0")[:6])
    return time(hour, int(match["minute"] or 0), int(match["second"] or 0), microseconds)


def _read_zone(word: str) -> tzinfo | None:
    if match := re.fullmatch(_OFFSET, word):
        return time.fromisoformat(f"00:00{match[1]}{match[2]:0>2}:{match[3] or '00'}").tzinfo
    return UTC if word in ("z", "utc", "gmt") else None


def _read_day(word: str, today: date) -> date:
    if word in _DAYS_BACK:
        return today - timedelta(days=_DAYS_BACK[word])
    first, second, last = map(int, re.split(r"[-/.]", word))
    if word[:4].isdecimal():
        return date(first, second, last)
    month, day = sorted((first, second))
    if month < day <= 12:
        raise _TimeError(f"the date may mean {date(last, month, day)} or {date(last, day, month)}")
    return date(last, month, day)


def _occurrences(typed: datetime) -> list[datetime]:
    """Return the moments at which clocks show this time: two if they go back over it, none if they skip it."""
    if typed.tzinfo:
        return [typed]
    moments = {datetime.fromtimestamp(typed.replace(fold=fold).timestamp(), UTC).astimezone() for fold in (0, 1)}
    return sorted(moment for moment in moments if moment.replace(tzinfo=None) == typed)


def _only(moments: list[datetime]) -> datetime:
    match moments:
        case [moment]:
            return moment
        case [first, second]:
            raise _TimeError(f"the clocks went back, so it may mean {first.isoformat()} or {second.isoformat()}")
    raise _TimeError("the clocks went forward, and skipped it")
