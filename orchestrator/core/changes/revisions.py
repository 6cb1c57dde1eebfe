"""The range of revisions that identifies an action."""

import re
from typing import NamedTuple, override

from orchestrator.errors import UsageError


class RevisionRange(NamedTuple):
    first: int
    last: int

    @override
    def __str__(self) -> str:
        return f"{self.first}-{self.last}"

    def covers(self, revision: int) -> bool:
        return self.first <= revision <= self.last


def parse_range(text: str) -> RevisionRange:
    """Parse `FIRST-LAST`, or one revision. Raises UsageError."""
    match = re.fullmatch(r"([0-9]{1,18})(?:\s*[-\u2013]\s*([0-9]{1,18}))?", text.strip())
    if not match or not 0 < int(match[1]) <= int(match[2] or match[1]):
        raise UsageError(f"invalid revisions {text!r} (expected FIRST-LAST as `changes` prints them: 48213-48220)")
    return RevisionRange(int(match[1]), int(match[2] or match[1]))
