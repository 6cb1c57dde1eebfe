"""`changes` finds the earlier value of an object that is older than the WAL, in the right one of several backups."""

import hashlib
from datetime import UTC, datetime
from pathlib import Path

import pytest

from harness.wal import (
    START_S,
    ApiServer,
    base_buckets,
    committed,
    numbered,
    sample_object,
    snapshot_bytes,
    wal_files,
)
from orchestrator.core.backups.catalog import FileFingerprint, ScheduledBackupMetadata, format_metadata
from orchestrator.core.text import format_utc
from orchestrator.etcd.history import KeyVersion, revision_key
from tests.integration.cli.replay_files import printed_command, run, write_files

PATH = "configmaps/shop/prices"
KEY = f"/registry/{PATH}".encode()
CONTENTS = {2: b"oldest", 3: b"older", 4: b"last", 7: b"wrong"}
"""By revision. The WAL begins with revision 5."""


@pytest.fixture(autouse=True)
def _wal(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    server = ApiServer([(KEY, b"")] * 3)
    server.renew(0)
    server.renew(2)
    server.save(PATH, CONTENTS[7])
    server.renew(4)
    server.renew(6)
    write_files("wal", wal_files(committed(numbered(server.requests, 1))))
    Path("backups").mkdir()


def back_up(minutes, *revisions):
    """Write a scheduled backup with these revisions of the object, dated so long after the WAL's start."""
    keys = [
        (revision_key(number), KeyVersion(KEY, 2, number, 1, sample_object(PATH, CONTENTS[number])).encode())
        for number in revisions
    ]
    content = snapshot_bytes(base_buckets(key=keys))
    content += hashlib.sha256(content).digest()
    time_s = START_S + 60 * minutes
    metadata = ScheduledBackupMetadata(
        cluster="prod",
        taken_at_utc=format_utc(time_s),
        host="m1",
        member="m1",
        etcd_version="3.6.0",
        cluster_id="c1",
        shared_files={},
        encryption_keys=(),
        snapshot=FileFingerprint(size_bytes=len(content), sha256=hashlib.sha256(content).hexdigest()),
    )
    path = Path(f"backups/prod-{datetime.fromtimestamp(time_s, UTC):%Y%m%dT%H%M%SZ}.db")
    path.write_bytes(content)
    path.with_suffix(".json").write_text(format_metadata(metadata))
    return path


def changes():
    return run("changes --wal wal --snapshot backups/").out


@pytest.mark.parametrize(
    "backups",
    [
        pytest.param({-120: [3], -60: [4], 60: [7]}, id="the last one before"),
        pytest.param({-60: [3], 3: [4, 7]}, id="the history of the next one"),
        pytest.param({-60: [4], -30: [7]}, id="a clock that is behind"),
    ],
)
def test_proven_value_is_found(backups):
    for minutes, revisions in backups.items():
        back_up(minutes, *revisions)
    out = changes()
    assert "last -> wrong" in out
    assert "outdated" not in out
    assert "--snapshot backups/ " in f"{printed_command('to undo', out)} "


def test_unproven_value_is_shown_with_its_date_if_the_right_backup_is_damaged():
    back_up(-180, 2)
    back_up(-120, 3)
    damaged = back_up(-60, 4)
    damaged.write_bytes(damaged.read_bytes().replace(b"last", b"lost"))
    out = " ".join(changes().split())
    assert "older -> wrong" in out
    assert "could not read a backup" in out
    assert "may be outdated" in out
    assert "taken at 2030-01-31T12:00:00Z" in out
