"""A later backup removes the files of a backup whose laptop died."""

import os
import time
from pathlib import Path

from tests.integration.templates.host import FakeHost

DAY_S = 86_400


def write_leftover(host: FakeHost, run: str, *, days: float, step: str = "a.step", plan: bool = False) -> Path:
    directory = host.state / run
    (directory / "steps" / step).mkdir(parents=True)
    if plan:
        (directory / "plan.json").write_text("{}")
    path = directory / "safety.db"
    path.write_text("every Secret")
    os.utime(path, (time.time() - days * DAY_S,) * 2)
    return path


def test_only_leftovers_of_old_backups_are_removed(host: FakeHost) -> None:
    old, recent = write_leftover(host, "r1", days=1.1), write_leftover(host, "r2", days=0.5)
    restore, other = (
        write_leftover(host, "r3", days=9, plan=True),
        write_leftover(host, "r4", days=9, step="safeguard.take"),
    )
    assert host.act("backup/sweep.sh").returncode == 0
    assert [path.exists() for path in (old, recent, restore, other)] == [False, True, True, True]
    assert old.parent.is_dir()


def test_data_copy_of_crashed_salvage_is_removed(host: FakeHost) -> None:
    copy = write_leftover(host, "r1", days=9).with_name("salvage")
    (copy / "member").mkdir(parents=True)
    os.utime(copy, (time.time() - 9 * DAY_S,) * 2)
    assert host.act("backup/sweep.sh").returncode == 0
    assert not copy.exists()


def test_sweep_succeeds_without_leftovers(host: FakeHost) -> None:
    assert host.act("backup/sweep.sh").returncode == 0
