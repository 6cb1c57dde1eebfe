"""Reads the operator's ssh_config and known_hosts files, whichever editor has saved them."""

from __future__ import annotations

import codecs
import re
from pathlib import Path


def read_lines(path: Path) -> list[str]:
    """Return a file's lines without BOMs, of which joined files have several. Raises OSError."""
    content = path.read_bytes()
    encoding = "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8"
    # Not splitlines: it also splits at characters that a comment may contain, such as U+2028.
    return [line.lstrip("\ufeff") for line in re.split(r"\r?\n", content.decode(encoding, "replace"))]
