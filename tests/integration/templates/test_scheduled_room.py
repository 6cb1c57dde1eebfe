"""A schedule that keeps backups by their age does not fill the disk."""

import time
from pathlib import Path

import pytest

from orchestrator.core.backups.schedule_room import read_disk
from orchestrator.core.backups.schedule_status import read_schedule
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import backups, run, script, write_backup


@pytest.mark.parametrize(("keep", "fitting", "left"), [(None, 40, 33), (None, 30, 30), (None, 0, 28), (100, 0, 33)])
def test_oldest_backups_beyond_28_make_room(host: FakeHost, snapshot: Path, keep: int, fitting: int, left: int) -> None:
    """A stand-in for `df` reports under 15% free while there are more backups than ``fitting``."""
    folder = host.root / "backups"
    older = [write_backup(folder, time.time() - hours * 3600).name for hours in range(32, 0, -1)]
    path = script(host, snapshot, keep=keep, keep_days=90)
    installed = host.root / "backup-prod-1.sh"
    path.rename(installed)
    disk = f"""df() {{
        if [ "$(ls {folder}/*.db | wc -l)" -gt {fitting} ]; then free=1; else free=9000000; fi
        echo "/dev/a 10000000 1 $free 50% /"
    }}"""
    path.write_text(f"{disk}\n{installed.read_text()}")
    assert run(host, path) == 0
    assert backups(host)[:-1] == older[33 - left :]
    schedule = read_schedule("master-1", host.look("observe/timer.sh", files=[installed]).stdout)
    assert schedule.deleted_for_room == 33 - left


@pytest.mark.parametrize(("free_mib", "left"), [(1200, 30), (1080, 28)])
def test_room_is_made_before_the_archiver_would_stop(host: FakeHost, snapshot: Path, free_mib: int, left: int) -> None:
    """On a disk of 4 GiB, the archiver leaves more than 15% free."""
    for hours in range(29, 0, -1):
        write_backup(host.root / "backups", time.time() - hours * 3600)
    path = script(host, snapshot, keep=None, keep_days=90, wal=True)
    path.write_text(f'df() {{ echo "/dev/a {4 << 20} 1 {free_mib << 10} 50% /"; }}\n{path.read_text()}')
    assert run(host, path) == 0
    assert len(backups(host)) == left


@pytest.mark.every_shell
def test_disk_is_measured_before_the_directory_exists(host: FakeHost) -> None:
    def measure():
        return read_disk(host.look("observe/backup_disk.sh", folder=host.root / "new", cluster="prod-1").stdout, 7)

    assert 0 < measure().free_bytes <= measure().total_bytes
    write_backup(host.root / "new", time.time(), ending=".age")
    assert measure().stored_bytes == len("x.age")
