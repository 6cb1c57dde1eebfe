"""The one reader of the operator's files, except for those that are streamed, such as snapshots.

A path may name a pipe or an endless device, which has no size to check beforehand.
"""

import errno
import io
import json
from pathlib import Path

from orchestrator.adapters.listing import suggest_listing
from orchestrator.errors import UsageError

MAX_FILE_BYTES = 4 << 20
"""The size limit for a hand-written file. An inventory of 1,000 hosts takes about 100 kB."""
MAX_GENERATED_BYTES = 32 << 20
"""The size limit for a file that a program writes, such as a plan or known_hosts."""


class FileTooLargeError(OSError):
    """A file exceeds its limit. It is never cut short, because a part of a file may mean something else."""


def read_file(path: Path, max_bytes: int = MAX_FILE_BYTES) -> bytes:
    """Return the content of a file. Raises OSError."""
    with path.open("rb") as file:
        content = file.read(max_bytes + 1)
    if len(content) > max_bytes:
        limit = f"{max_bytes >> 20} MiB" if max_bytes >> 20 else f"{max_bytes} bytes"
        raise FileTooLargeError(errno.EFBIG, f"it exceeds the limit of {limit}", str(path))
    return content


def read_first_line(path: Path, max_characters: int) -> str:
    """Return a file's first line, with U+FFFD for invalid bytes. A pipe need not be closed. Raises OSError."""
    with path.open("rb") as file:
        # The line's end is looked for after decoding, because in UTF-16 many characters contain the byte of LF.
        text = io.TextIOWrapper(file, json.detect_encoding(file.peek()), errors="replace")
        line = text.readline(max_characters + 1).removesuffix("\n")
    if len(line) > max_characters:
        raise FileTooLargeError(errno.EFBIG, f"it exceeds the limit of {max_characters} characters", str(path))
    return line.replace("\ufeff", "")


def refuse_oversized(path: Path) -> None:
    """Raise UsageError if a file is too large for a library or program that would read it without a limit."""
    try:
        if not path.is_fifo():  # a pipe can be read only once
            read_file(path)
    except FileTooLargeError as error:
        raise UsageError(f"cannot read {path}: {error.strerror}", suggest_listing(path)) from error
    except OSError:
        return  # the real reader reports this, if it needs the file


def require_utf8_name(path: str) -> None:
    """Raise UsageError unless the path can be stored in JSON, as in a plan or in a fleet's task."""
    try:
        path.encode()
    except UnicodeEncodeError as error:
        raise UsageError(f"the path {path} is not valid UTF-8: rename it") from error
