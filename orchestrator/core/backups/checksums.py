"""The checksum file beside a snapshot, as `sha256sum`, `shasum`, BSD's `sha256` or OpenSSL write it."""

from __future__ import annotations

import re

CHECKSUM_ENDING = ".sha256"
MOST_CHECKSUM_BYTES = 1 << 20
_SUM = r"(?P<sum>[0-9a-f]{64})"
_LINES = (
    re.compile(rf"\\?{_SUM}(?:\s+\*?(?P<path>.*))?", re.IGNORECASE),
    re.compile(rf"\\?SHA(?:2-)?256 ?\((?P<path>.*)\) ?= ?{_SUM}", re.IGNORECASE),
)


def recorded_sums(text: str, name: str) -> frozenset[str]:
    """Return the sums that a checksum file records for the file ``name``.

    A single sum counts whatever file it names, because both files may have been renamed.
    """
    entries = [match for line in text.splitlines() for form in _LINES if (match := form.fullmatch(line.strip()))]
    if len(entries) > 1:
        entries = [entry for entry in entries if re.split(r"[/\\]", entry["path"] or "")[-1] == name]
    return frozenset(entry["sum"].lower() for entry in entries)
