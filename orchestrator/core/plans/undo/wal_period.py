"""The period that can no longer be recovered once `finish` has deleted a set-aside WAL.

It comes from the times of the files. Reading their entries would send Secrets through sudo, only for a sentence.
"""

from collections.abc import Collection
from dataclasses import dataclass

from orchestrator.core.text import format_utc, to_int


@dataclass(frozen=True, slots=True)
class WalPeriod:
    """``has_known_start`` is False if the filesystem records no creation, so that the WAL begins before ``start_s``."""

    start_s: int
    end_s: int
    has_known_start: bool


def parse_wal_period(text: str) -> WalPeriod | None:
    """Parse a line for each segment, with the times of its creation and of its last write."""
    created = []
    written = []
    for line in text.splitlines():
        created_s, _, written_s = line.partition(" ")
        created.append(to_int(created_s))
        written.append(to_int(written_s))
    if not written:
        return None
    if 0 < min(created) <= min(written):  # a copied file was created after its last write
        return WalPeriod(min(created), max(written), has_known_start=True)
    return WalPeriod(min(written), max(written), has_known_start=False)


def describe_deleted_wal(run: str, periods: Collection[WalPeriod]) -> str:
    """``periods`` are those of the masters' copies."""
    earliest = min(periods, key=lambda period: period.start_s)
    end = format_utc(max(period.end_s for period in periods))
    start = format_utc(earliest.start_s)
    if earliest.has_known_start:
        period = f"from about {start} to {end}"
    elif start == end:
        period = f"up to {end}"
    else:
        period = f"from before {start} to {end}"
    return f"the WAL {period}, which run {run} set aside: `changes`, `recover` and `--at` can no longer read it"
