"""Read the checksum file next to a snapshot, in the formats of `sha256sum`, `shasum`, BSD's `sha256` and OpenSSL."""

from __future__ import annotations

import re

CHECKSUM_SUFFIX = ".sha256"
MAX_CHECKSUM_BYTES = 1 << 20
"""The size limit for reading a checksum file."""
_SUM = r"(?P<sum>[0-9a-f]{64})"
_LINE_FORMATS = (
    re.compile(rf"\\?{_SUM}(?:\s+\*?(?P<path>.*))?", re.IGNORECASE),
    re.compile(rf"\\?SHA(?:2-)?256 ?\((?P<path>.*)\) ?= ?{_SUM}", re.IGNORECASE),
)


def recorded_checksums(text: str, name: str) -> frozenset[str]:
    """Return the checksums that a checksum file records for the file ``name``.

    If there is only one checksum, the file name next to it is ignored, because the snapshot and its checksum file may
    have been renamed.
    """
    entries = [match for line in text.splitlines() for form in _LINE_FORMATS if (match := form.fullmatch(line.strip()))]
    if len(entries) > 1:
        entries = [entry for entry in entries if re.split(r"[/\\]", entry["path"] or "")[-1] == name]
    return frozenset(entry["sum"].lower() for entry in entries)
