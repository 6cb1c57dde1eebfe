"""The laptop's journal holds complete lines in order and is readable only by its owner."""

import resource
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from orchestrator.adapters.runs.journal import FileJournal, is_abandoned, read_journal

AT_UTC = "2026-11-22T03:10:07Z"


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    journal = FileJournal(tmp_path / "prod-1/run", lambda: AT_UTC)
    journal.write("attempt", attempt="1-a1b2", laptop="ana@laptop")
    journal.write("step", step="keep.copy/master-1", exit_code=0, said="two\nlines \u00e9")
    journal.close()
    return journal.directory


def test_events_are_read_in_order(directory: Path) -> None:
    assert list(read_journal(directory)) == [
        {"at_utc": AT_UTC, "kind": "attempt", "attempt": "1-a1b2", "laptop": "ana@laptop"},
        {"at_utc": AT_UTC, "kind": "step", "step": "keep.copy/master-1", "exit_code": 0, "said": "two\nlines \u00e9"},
    ]


def test_journal_that_cannot_be_read_does_not_raise(tmp_path: Path) -> None:
    (tmp_path / "journal.jsonl").mkdir()
    assert [event["kind"] for event in read_journal(tmp_path)] == ["unreadable"]


def test_later_attempt_appends_to_same_file(directory: Path) -> None:
    journal = FileJournal(directory, lambda: AT_UTC)
    journal.write("attempt", attempt="2-c3d4")
    journal.close()
    assert [event["kind"] for event in read_journal(directory)] == ["attempt", "step", "attempt"]


def test_unknown_run_has_no_events(tmp_path: Path) -> None:
    assert list(read_journal(tmp_path)) == []


def test_journal_is_readable_by_owner_only(directory: Path) -> None:
    assert directory.stat().st_mode & 0o777 == 0o700
    assert (directory / "journal.jsonl").stat().st_mode & 0o777 == 0o600


def test_attempt_is_abandoned_once_its_process_is_gone(directory: Path) -> None:
    assert is_abandoned(directory, "1-a1b2")
    assert not is_abandoned(directory, "1-ffff"), "the newest attempt ran on another laptop"
    assert not is_abandoned(directory.with_name("unknown"), "1-a1b2")
    code = "import sys, time; from pathlib import Path; from orchestrator.adapters.runs.journal import FileJournal\n"
    code += "journal = FileJournal(Path(sys.argv[1]), lambda: ''); print(flush=True); time.sleep(60)"
    with subprocess.Popen([sys.executable, "-c", code, str(directory)], stdout=subprocess.PIPE) as process:
        assert process.stdout
        process.stdout.readline()
        assert not is_abandoned(directory, "1-a1b2")
        process.kill()
        process.wait()
        assert is_abandoned(directory, "1-a1b2")


def test_line_truncated_by_crash_is_reported_as_torn(directory: Path) -> None:
    path = directory / "journal.jsonl"
    path.write_bytes(path.read_bytes()[:-10])
    assert [event["kind"] for event in read_journal(directory)] == ["attempt", "torn"]


def test_later_attempt_continues_after_torn_line(directory: Path) -> None:
    path = directory / "journal.jsonl"
    path.write_bytes(path.read_bytes()[:-10])
    journal = FileJournal(directory, lambda: AT_UTC)
    journal.write("attempt", attempt="2-c3d4")
    journal.close()
    assert [event["kind"] for event in read_journal(directory)] == ["attempt", "torn", "attempt"]
    path.write_bytes(path.read_bytes().replace(b"ana@laptop", b"bob@laptop"))
    assert [event["kind"] for event in read_journal(directory)] == ["damaged", "torn", "attempt"]


def test_full_disk_raises_and_leaves_journal_usable(directory: Path) -> None:
    journal = FileJournal(directory, lambda: AT_UTC)
    limit_bytes = (directory / "journal.jsonl").stat().st_size + 20
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    with ignoring_signal(signal.SIGXFSZ):
        resource.setrlimit(resource.RLIMIT_FSIZE, (limit_bytes, hard))
        try:
            for _ in range(2):
                with pytest.raises(OSError, match=r"space|large"):
                    journal.write("step", step="keep.copy/master-2")
        finally:
            resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    journal.write("attempt-ended", exit_code=10)
    journal.close()
    assert [event["kind"] for event in read_journal(directory)] == ["attempt", "step", "torn", "attempt-ended"]


@contextmanager
def ignoring_signal(number: signal.Signals) -> Iterator[None]:
    previous_handler = signal.signal(number, signal.SIG_IGN)
    try:
        yield
    finally:
        signal.signal(number, previous_handler)


def test_modified_line_is_reported_as_damaged(directory: Path) -> None:
    path = directory / "journal.jsonl"
    path.write_bytes(path.read_bytes().replace(b"ana@laptop", b"bob@laptop"))
    first, second = read_journal(directory)
    assert first == {"kind": "damaged", "line": 1}
    assert second["kind"] == "step"


def test_undecodable_line_is_reported_as_damaged(directory: Path) -> None:
    path = directory / "journal.jsonl"
    path.write_bytes(b"\xff\xfe\n" + path.read_bytes())
    assert [event["kind"] for event in read_journal(directory)] == ["damaged", "attempt", "step"]
