"""Decode text files as the editors and shells of any system save them."""

import codecs
import re
from pathlib import Path


def detect_encoding(content: bytes) -> str:
    """Return UTF-16 if the content starts with its byte order mark, as PowerShell writes it, and otherwise UTF-8."""
    return "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"


def decode_text(content: bytes) -> str:
    """Decode the content, replace invalid bytes and drop byte order marks, of which joined files have several."""
    return content.decode(detect_encoding(content), "replace").replace("\ufeff", "")


def read_lines(path: Path) -> list[str]:
    """Return a file's decoded lines. Raises OSError."""
    # Not splitlines: it also splits at characters that a comment may contain, such as U+2028.
    return re.split(r"\r?\n", decode_text(path.read_bytes()))
