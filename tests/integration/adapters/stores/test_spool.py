"""The spool, a private directory for incoming files, is removed when its command exits or is killed."""

import os
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from orchestrator.adapters.stores.spool import Spool, create_private_file, temporary_spool
from tests.support.watching import started, wait_until

HOLD_SPOOL_SCRIPT = """
import sys, pathlib, time
from orchestrator.adapters.stores.spool import temporary_spool
with temporary_spool(pathlib.Path(sys.argv[1])) as spool:
    spool.part_path("secret").write_text("all of it")
    print("there", flush=True)
    time.sleep(60)
"""
HOLD_PARTS_SCRIPT = """
import sys, pathlib, time
from orchestrator.adapters.stores.spool import Spool
spool = Spool(pathlib.Path(sys.argv[1]))
with spool.cleaning_up("prod-run"):
    for name in ("prod-run-a.part", "prod-run-a.part.packing", "prod-run.db", "prod-other.part"):
        (spool.path / name).touch()
    print("there", flush=True)
    time.sleep(60)
"""


def test_killed_backup_leaves_no_part_file(tmp_path: Path) -> None:
    with started([sys.executable, "-c", HOLD_PARTS_SCRIPT, tmp_path], stdout=subprocess.PIPE) as process:
        assert process.stdout.readline() == "there\n"
        process.send_signal(signal.SIGKILL)
    wait_until(lambda: {path.name for path in tmp_path.iterdir()} == {"prod-run.db", "prod-other.part"})


def test_only_old_part_files_of_the_cluster_are_stale(tmp_path: Path) -> None:
    stale = tmp_path / "prod-20260101t000000z-master-1.part"
    others = [tmp_path / name for name in ("prod-2-20260101t000000z.part", "prod-20260101t000000z.part.db", "a.part")]
    for path in (stale, *others):
        path.touch()
        os.utime(path, (0, 0))
    running = tmp_path / "prod-20260101t000001z-master-1.part"
    running.touch()
    Spool(tmp_path).discard_stale("prod")
    assert set(tmp_path.iterdir()) == {running, *others}


def test_spool_is_private_and_removed_at_end(tmp_path: Path) -> None:
    with temporary_spool(tmp_path / "below") as spool:
        assert spool.path.stat().st_mode & 0o777 == 0o700
        spool.part_path("x").write_text("x")
    assert list((tmp_path / "below").iterdir()) == []


def test_spool_left_by_power_loss_is_removed_by_next_command(tmp_path: Path) -> None:
    (tmp_path / "spool-old").mkdir()
    with temporary_spool(tmp_path) as spool:
        assert list(tmp_path.iterdir()) == [spool.path]


def test_spool_of_killed_command_is_removed(tmp_path: Path) -> None:
    with started([sys.executable, "-c", HOLD_SPOOL_SCRIPT, tmp_path], stdout=subprocess.PIPE) as process:
        assert process.stdout
        assert process.stdout.readline() == "there\n"
        with temporary_spool(tmp_path) as spool:
            others = [path for path in tmp_path.iterdir() if path != spool.path]
            assert len(others) == 1, "the spool of a running command must stay"
        process.send_signal(signal.SIGKILL)
    wait_until(lambda: not any(tmp_path.iterdir()))


def test_concurrent_spools_keep_their_files(tmp_path: Path) -> None:
    def use_spool(number: int) -> bool:
        with temporary_spool(tmp_path) as spool:
            spool.part_path("x").write_text(str(number))
            os.sched_yield()
            return spool.part_path("x").exists()

    with ThreadPoolExecutor(16) as pool:
        assert all(pool.map(use_spool, range(800)))


def test_private_file_does_not_follow_planted_symlink(tmp_path: Path) -> None:
    (tmp_path / "theirs").write_text("as before")
    (tmp_path / "backup.part").symlink_to("theirs")
    with create_private_file(tmp_path / "backup.part") as file:
        file.write(b"every Secret")
    assert (tmp_path / "theirs").read_text() == "as before"
    assert (tmp_path / "backup.part").lstat().st_mode & 0o777 == 0o600


def test_insufficient_disk_space_is_detected_in_advance(tmp_path: Path) -> None:
    assert Spool(tmp_path).disk_space_problem(1) == ""
    assert f"but {tmp_path} has" in Spool(tmp_path).disk_space_problem(10**17)
