"""Text files beside snapshots and with keys, as editors and shells of any system write them."""

from __future__ import annotations

import codecs


def decode_text(content: bytes) -> str:
    """Decode UTF-8, or UTF-16 as PowerShell writes it, without byte order marks. Replace invalid bytes."""
    is_utf16 = content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    # Files that were concatenated have marks in the middle, too.
    return content.decode("utf-16" if is_utf16 else "utf-8", "replace").replace("\ufeff", "")
