"""A backup directory with a WAL archive, as each release's schedule has written it."""

import subprocess
import sys

import pytest

from tests.support.releases import ARCHIVED_VALUE, releases_to_replay, written_by


@pytest.mark.parametrize("release", releases_to_replay("backup-folder.tar"))
def test_scheduled_backup_is_rolled_forward_through_its_wal_archive(release, tmp_path):
    subprocess.run(["tar", "-x", "-C", tmp_path], input=written_by(release, "backup-folder.tar"), check=True)
    (backup,) = tmp_path.glob("*.db")
    replay = ["snapshot", "replay", backup, "--wal", tmp_path, "--at", "end", "--to", tmp_path / "end"]
    ended = subprocess.run([sys.executable, "-m", "orchestrator", *replay], capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stderr
    assert ARCHIVED_VALUE.encode() in (tmp_path / "end").read_bytes()
    assert ARCHIVED_VALUE.encode() not in backup.read_bytes()
