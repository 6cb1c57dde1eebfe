"""Decode text files in the encodings that editors and shells produce on any operating system."""

import codecs
import re
from pathlib import Path


def detect_encoding(content: bytes) -> str:
    """Return the codec's name: UTF-16 if the content has a UTF-16 byte order mark (from PowerShell), or else UTF-8."""
    return "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"


def decode_text(content: bytes) -> str:
    """Decode the content, replacing invalid bytes and removing all byte order marks.

    A file that was concatenated from several others can contain more than one byte order mark.
    """
    return content.decode(detect_encoding(content), "replace").replace("\ufeff", "")


def read_lines(path: Path) -> list[str]:
    """Return a file's decoded lines. Raises OSError."""
    # `splitlines` would also split at characters that a comment may contain, such as U+2028.
    return re.split(r"\r?\n", decode_text(path.read_bytes()))
