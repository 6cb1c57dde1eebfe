"""Parse the value of `--at`, which specifies the moment to recover."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import override

from orchestrator.core.times import TIME_EXAMPLES, parse_time
from orchestrator.errors import UsageError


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
    """The moment before an object's latest deletion began. ``namespace`` is empty if none was given."""

    resource: str
    name: str
    namespace: str = ""

    @override
    def __str__(self) -> str:
        return "before:" + "/".join(part for part in (self.resource, self.namespace, self.name) if part)


Point = AtEnd | AtRevision | AtTime | BeforeDeletion


def parse_point(text: str, now: datetime, namespace: str = "") -> Point:
    """Parse a point. ``now`` is the local time, without a zone. ``namespace`` is the value of `-n`, if given once.

    Raises UsageError.
    """
    word = text.strip().lower()
    if word == "end":
        return AtEnd()
    if match := re.fullmatch(r"(?:revision )?([0-9]{1,18})", word):
        return AtRevision(int(match[1]))
    if match := re.fullmatch(r"before:([^/]+)/(?:([^/]+)/)?([^/]+)", text.strip()):
        return BeforeDeletion(match[1], match[3], match[2] or namespace)
    examples = f"48213, {TIME_EXAMPLES}, end or before:namespace/shop"
    return AtTime(parse_time(text, now, noun="point", examples=examples))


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
    raise UsageError("specify a backup with --snapshot, a moment with --at, or a deleted KIND/NAME or namespace")
