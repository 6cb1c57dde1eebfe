"""The journal: the operator's local record of a run, with one checksummed line per event.

Each attempt writes an `attempt` event before its other events.

Each line consists of a checksum, a space and the event as JSON. The checksum is the first 16 hex digits of the JSON's
sha256. The journal is only history, because the state of a run is on the hosts. The run therefore never waits for an
fsync of the journal. A killed process loses no lines, but a power failure may lose the newest lines.
"""

import contextlib
import errno
import fcntl
import hashlib
import json
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from orchestrator.formats import FormatError, check_format

JOURNAL_FORMAT = 1
"""The current format number. An `attempt` event gives the format of the events after it, or else 1 is assumed."""


class FileJournal:
    """A journal that appends to ``directory/journal.jsonl``; implements ``ports.Journal``.

    If a crash or a full disk truncates a line, the line stays in the file, and the next write adds a ``torn`` event
    after it. The file stays locked while the writing process is alive. `is_abandoned` tests that lock.
    """

    def __init__(self, directory: Path, now_utc: Callable[[], str]) -> None:
        directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._directory = directory
        self._now_utc = now_utc
        self._file = os.open(directory / "journal.jsonl", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        _lock(self._file)
        size = os.fstat(self._file).st_size
        self._is_torn = size > 0 and os.pread(self._file, 1, size - 1) != b"\n"

    @property
    def directory(self) -> Path:
        return self._directory

    def write(self, kind: str, **fields: Any) -> None:
        """Append an event. Raises OSError if the disk is full."""
        text = _format_line({"at_utc": self._now_utc(), "kind": kind, **fields})
        if self._is_torn:
            text = "\n" + _format_line({"kind": "torn"}) + text
        data = text.encode()
        written = os.write(self._file, data)
        self._is_torn = written < len(data)
        if self._is_torn:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def close(self) -> None:
        """Flush the journal to disk and close it."""
        with contextlib.suppress(OSError):
            os.fsync(self._file)
        os.close(self._file)


def _lock(file: int) -> None:
    """Try repeatedly, because `status` holds the lock for a moment when it tests it."""
    for _ in range(10):
        with contextlib.suppress(OSError):  # another process holds the lock, or the filesystem has no locks
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return
        time.sleep(0.01)


def is_abandoned(directory: Path, attempt: str) -> bool:
    """Return whether ``attempt`` is the latest attempt in the journal, and its process has exited."""
    try:
        with (directory / "journal.jsonl").open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        attempts = [event["attempt"] for event in read_journal(directory) if event["kind"] == "attempt"]
    except OSError:
        return False
    return attempts[-1:] == [attempt]


def read_journal(directory: Path) -> Iterator[dict[str, Any]]:
    """Yield the events of a run, in order.

    Problems with the journal itself are reported as events of three extra kinds:

    - ``torn``: a line was truncated.
    - ``damaged``: a line does not match its checksum.
    - ``unreadable``: the file cannot be read, or an attempt has a format that this release does not know.
    """
    is_readable = True
    for event in _read_events(directory / "journal.jsonl"):
        if event["kind"] == "attempt":
            try:
                check_format(event.get("format", 1), JOURNAL_FORMAT)
                is_readable = True
            except FormatError as error:
                is_readable = False
                yield {"kind": "unreadable", "reason": f"an attempt in the journal is {error}"}
        if is_readable:
            yield event


def _read_events(path: Path) -> Iterator[dict[str, Any]]:
    try:
        lines = path.read_text(encoding="utf-8-sig", errors="replace").split("\n")
    except FileNotFoundError, NotADirectoryError:
        return
    except OSError as error:  # a run must go on: its state is on the hosts
        yield {"kind": "unreadable", "reason": f"cannot read {path}: {error.strerror}"}
        return
    events = [_parse_line(line) for line in lines[:-1]]
    for number, event in enumerate(events, start=1):
        next_event = events[number] if number < len(events) else None
        if event and event["kind"] != "torn":
            yield event
        elif event is None:
            was_torn = next_event is not None and next_event["kind"] == "torn"
            yield {"kind": "torn" if was_torn else "damaged", "line": number}
    if lines[-1]:
        yield {"kind": "torn", "line": len(lines)}


def _format_line(event: dict[str, Any]) -> str:
    text = json.dumps(event, sort_keys=True, default=str)
    return f"{_checksum(text)} {text}\n"


def _parse_line(line: str) -> dict[str, Any] | None:
    """Return the event in a line, or None if the checksum does not match."""
    checksum, _, text = line.partition(" ")
    if checksum != _checksum(text):
        return None
    event: dict[str, Any] = json.loads(text)
    return event


def _checksum(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
