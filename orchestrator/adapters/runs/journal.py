"""The laptop's history of a run: one line per event, each with a checksum.

A line is the first 16 hex digits of the sha256 of its JSON, a blank, the JSON. It is history only: the hosts are
the truth. So no step waits for the laptop's disk: a killed process loses no line, a power cut the newest ones.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import hashlib
import json
import os
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

from orchestrator.formats import FormatError, check_format

JOURNAL_FORMAT = 1
"""Each `attempt` event has the format of the events that follow it. Without a number it is 1."""


class FileJournal:
    """Appends to ``folder/journal.jsonl``. Implements ``ports.Journal``.

    A line that a crash or a full disk cut short stays; the event ``torn`` after it says so. The file is locked as long
    as the process lives: see `is_abandoned`.
    """

    def __init__(self, folder: Path, now_utc: Callable[[], str]) -> None:
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        self._folder = folder
        self._now_utc = now_utc
        self._file = os.open(folder / "journal.jsonl", os.O_RDWR | os.O_CREAT | os.O_APPEND, 0o600)
        with contextlib.suppress(OSError):  # held by another run's process, or a filesystem without locks
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        size = os.fstat(self._file).st_size
        self._is_torn = size > 0 and os.pread(self._file, 1, size - 1) != b"\n"

    @property
    def directory(self) -> Path:
        return self._folder

    def write(self, kind: str, **fields: Any) -> None:
        """Append an event. Raises OSError if the laptop's disk is full."""
        text = _line({"at_utc": self._now_utc(), "kind": kind, **fields})
        if self._is_torn:
            text = "\n" + _line({"kind": "torn"}) + text
        data = text.encode()
        written = os.write(self._file, data)
        self._is_torn = written < len(data)
        if self._is_torn:
            raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    def close(self) -> None:
        with contextlib.suppress(OSError):
            os.fsync(self._file)
        os.close(self._file)


def is_abandoned(folder: Path, attempt: str) -> bool:
    """Return whether that attempt ran on this laptop, and its process is gone."""
    names = [event["attempt"] for event in read_journal(folder) if event["kind"] == "attempt"]
    if not names or names[-1] != attempt:
        return False
    with (folder / "journal.jsonl").open("rb") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            return False
    return True


def read_journal(folder: Path) -> Iterator[dict[str, Any]]:
    """Yield the events of a run, in order.

    Three kinds are not the run's own: ``torn``, a line that was cut short; ``damaged``, a line whose checksum no longer
    matches; and ``unreadable``, which stands for a whole attempt in a format that this release does not know.
    """
    is_readable = True
    for event in _read_events(folder / "journal.jsonl"):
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
    if not path.exists():
        return
    lines = path.read_text(encoding="utf-8-sig", errors="replace").split("\n")
    events = [_event(line) for line in lines[:-1]]
    for number, event in enumerate(events, start=1):
        following = events[number] if number < len(events) else None
        if event and event["kind"] != "torn":
            yield event
        elif event is None:
            was_torn = following is not None and following["kind"] == "torn"
            yield {"kind": "torn" if was_torn else "damaged", "line": number}
    if lines[-1]:
        yield {"kind": "torn", "line": len(lines)}


def _line(event: dict[str, Any]) -> str:
    text = json.dumps(event, sort_keys=True, default=str)
    return f"{_checksum(text)} {text}\n"


def _event(line: str) -> dict[str, Any] | None:
    """Parse a line; None if its checksum does not match."""
    checksum, _, text = line.partition(" ")
    if checksum != _checksum(text):
        return None
    event: dict[str, Any] = json.loads(text)
    return event


def _checksum(text: str) -> str:
    return hashlib.sha256(text.encode()).hexdigest()[:16]
