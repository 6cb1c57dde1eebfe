"""Parse the value of `--at`, which names the moment to recover."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, time, timedelta

from orchestrator.errors import UsageError

_AGO = re.compile(r"([0-9]{1,9}) ?(s|m|h|d)(?:ec(?:ond)?s?|in(?:ute)?s?|ours?|ays?)?[ -]ago")
_UNIT_S = {"s": 1, "m": 60, "h": 3600, "d": 86400}
_TIME_OF_DAY = re.compile(r"([0-9]{1,2}):([0-9]{2})(?::([0-9]{2}))?")
_DATE_AND_TIME = re.compile(r"[0-9]{4}-?[0-9]{2}-?[0-9]{2}[t ][0-9].*")


@dataclass(frozen=True, slots=True)
class AtEnd:
    """The last committed write in the WAL."""


@dataclass(frozen=True, slots=True)
class AtRevision:
    revision: int


@dataclass(frozen=True, slots=True)
class AtTime:
    """A time with a time zone."""

    moment: datetime


@dataclass(frozen=True, slots=True)
class BeforeDeletion:
    """The moment before an object's latest deletion began. ``namespace`` is empty if the operator named none."""

    resource: str
    name: str
    namespace: str = ""

    def __str__(self) -> str:
        return "before:" + "/".join(part for part in (self.resource, self.namespace, self.name) if part)


Point = AtEnd | AtRevision | AtTime | BeforeDeletion


def parse_point(text: str, now: datetime, namespace: str = "") -> Point:
    """Parse a point. ``now`` is the local time, without a zone. ``namespace`` is the value of `-n`, if given once.

    A time without a zone is local, and a time without a date is its most recent occurrence. Raises UsageError,
    also for a local date and time that a change of the clocks has repeated or skipped.
    """
    word = text.strip().lower()
    if word == "end":
        return AtEnd()
    if re.fullmatch(r"[0-9]{1,18}", word):
        return AtRevision(int(word))
    if match := re.fullmatch(r"before:([^/]+)/(?:([^/]+)/)?([^/]+)", text.strip()):
        return BeforeDeletion(match[1], match[3], match[2] or namespace)
    try:
        if moment := _parse_time(word, now):
            return AtTime(moment.astimezone())
    except (ValueError, OverflowError) as error:
        raise UsageError(f"invalid time {text!r}: {error}") from error
    raise UsageError(
        f"invalid point {text!r} (expected for example 48213, 14:02, '10m ago', 2030-01-31T14:02:00Z, end or "
        "before:namespace/shop)"
    )


def _parse_time(word: str, now: datetime) -> datetime | None:
    if match := _AGO.fullmatch(word):
        return now.astimezone() - timedelta(seconds=int(match[1]) * _UNIT_S[match[2]])
    if match := _TIME_OF_DAY.fullmatch(word):
        time_of_day = time(int(match[1]), int(match[2]), int(match[3] or 0))
        days = (now.date() - timedelta(days=count) for count in range(3))  # yesterday may have skipped this time
        moments = (moment for day in days for moment in _occurrences(datetime.combine(day, time_of_day)))
        return max(moment for moment in moments if moment <= now.astimezone())
    if not _DATE_AND_TIME.fullmatch(word):
        return None
    typed = datetime.fromisoformat(word.upper())
    match [typed] if typed.tzinfo else _occurrences(typed):
        case [moment]:
            return moment
        case [first, second]:
            raise ValueError(f"the clocks went back, so it may mean {first.isoformat()} or {second.isoformat()}")
    raise ValueError("the clocks went forward, and skipped it")


def _occurrences(local: datetime) -> list[datetime]:
    """Return the moments at which local clocks show this time: two if they go back over it, none if they skip it."""
    moments = {datetime.fromtimestamp(local.replace(fold=fold).timestamp(), UTC).astimezone() for fold in (0, 1)}
    return sorted(moment for moment in moments if moment.replace(tzinfo=None) == local)


def describe_point(point: Point) -> str:
    """Describe a parsed point, so that the operator can see how `--at` was interpreted."""
    match point:
        case AtEnd():
            return "the end of the WAL"
        case AtRevision(revision):
            return f"revision {revision}"
        case AtTime(moment):
            utc = f"{moment.astimezone(UTC):%Y-%m-%dT%H:%M:%SZ}"
            return f"{moment:%Y-%m-%d %H:%M:%S %Z} ({utc})" if moment.utcoffset() else utc
        case BeforeDeletion():
            return f"just before the deletion of {str(point).removeprefix('before:')}"


def deletion_points(objects: Sequence[str], namespaces: Sequence[str]) -> list[Point]:
    """Return the points that `recover` uses without `--at`: the moments before the named objects were deleted.

    There is one point for each `KIND/NAME` or, if none is given, for each namespace. Raises UsageError without either.
    """
    namespace = namespaces[0] if len(namespaces) == 1 else ""
    named = [
        BeforeDeletion(kind, name, namespace) for kind, _, name in (text.partition("/") for text in objects) if name
    ]
    if points := named or [BeforeDeletion("namespace", name) for name in namespaces]:
        return [*points]
    raise UsageError("name a backup with --snapshot, a moment with --at, a deleted KIND/NAME, or a deleted namespace")
