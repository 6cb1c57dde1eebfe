"""The script that verifies a scheduled backup, with etcd's own tool: it finds a damaged one, and leaves nothing."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest

from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import backups, run, script, told
from tests.support import builders, snapshots

WEEK = 7 * 86400


def scheduled(
    host: FakeHost, snapshot: Path, tool: Path = snapshots.ETCDUTL, place: ToolLocation = ToolLocation.HOST
) -> Path:
    """Take a backup, and return the script that verifies it with this tool."""
    views = builders.masters()
    view = views["master-1"]
    assert view.member.config is not None
    config = replace(view.member.config, member_path=str(host.root / "etcd/member"))
    tools = (RestoreTool(place, str(tool), snapshots.INSTALLED_VERSION),)
    views["master-1"] = builders.altered(view, tools=tools, config=config)
    assert run(host, script(host, snapshot, views, verify_s=WEEK)) == 0
    return host.root / "verify.sh"


def left(host: FakeHost) -> list[str]:
    """What verifications have left in the folder of the backups."""
    return sorted(path.name for path in (host.root / "backups").glob(".verify*"))


def replace_backup(host: FakeHost, content: bytes | bytearray, *, with_facts: bool) -> None:
    """Another file in the place of the only backup; without facts only etcd's tool can tell that it is damaged."""
    path = host.root / "backups" / backups(host)[0]
    path.write_bytes(content)
    if not with_facts:
        path.with_suffix(".json").unlink()


def test_a_good_backup_is_restored_and_stays_as_it_was(host: FakeHost, snapshot: Path) -> None:
    assert run(host, scheduled(host, snapshot)) == 0
    (name,) = backups(host)
    assert told(host, ".verify.last").split()[1:] == ["good"]
    assert told(host, ".verify.good").split()[2:] == ["32", Path(name).stem]  # 30 puts, one deletion, from 1 on
    assert left(host) == [".verify.good", ".verify.last", ".verify.lock"]
    assert (host.root / "backups" / name).read_bytes() == snapshot.read_bytes()


def test_a_backup_that_changed_on_the_disk_is_found(host: FakeHost, snapshot: Path) -> None:
    path = scheduled(host, snapshot)
    content = bytearray(snapshot.read_bytes())
    content[9000] ^= 1
    replace_backup(host, content, with_facts=True)
    assert run(host, path) == 1
    assert "its sha256 differs" in told(host, ".verify.last")
    replace_backup(host, content, with_facts=False)
    assert run(host, path) == 1
    assert "failed" in told(host, ".verify.last")
    assert "cannot be restored: Error: expected sha256" in told(host, ".verify.last")
    assert left(host) == [".verify.last", ".verify.lock"]


def test_a_page_that_was_damaged_before_the_backup_is_found(host: FakeHost, snapshot: Path) -> None:
    """The sha256 fits then: the member itself sent the damaged page."""
    path = scheduled(host, snapshot)
    pages = bytearray(snapshot.read_bytes()[:-32])
    pages[2 * 4096 :] = bytes(len(pages) - 2 * 4096)
    replace_backup(host, pages + sha256(pages).digest(), with_facts=False)
    assert run(host, path) == 1
    assert re.search("cannot be restored: (panic|fatal error): ", told(host, ".verify.last"))
    assert left(host) == [".verify.last", ".verify.lock"]


def test_a_kill_leaves_nothing_after_the_next_run(host: FakeHost, snapshot: Path) -> None:
    """The tool stops in the middle of a restore: a program that has written half, and then waits."""
    slow = host.programs / "etcdutl"
    slow.write_text(
        f"""#!/bin/sh
case $2-$(ls {host.root}/again) in restore-) mkdir -p "$5/member" && touch {host.root}/began && exec sleep 60 ;; esac
exec {snapshots.ETCDUTL} "$@"
"""
    )
    slow.chmod(0o755)
    path = scheduled(host, snapshot, slow)
    process = subprocess.Popen((*host.shell, str(path)), start_new_session=True)
    deadline = time.monotonic() + 30
    while not (host.root / "began").exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)
    os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    subprocess.run(["flock", "--wait", "30", host.root / "backups/.verify.lock", "true"], check=True)  # all have ended
    assert (host.root / "backups/.verify/restored/member").exists()
    (host.root / "again").touch()
    assert run(host, path) == 0
    assert left(host) == [".verify.good", ".verify.last", ".verify.lock"]


def test_a_disk_without_room_is_left_alone(host: FakeHost, snapshot: Path) -> None:
    path = scheduled(host, snapshot)
    os.truncate(host.root / "backups" / backups(host)[0], shutil.disk_usage(host.root).free * 3 // 4)
    assert run(host, path) == 1
    assert "has not enough room" in told(host, ".verify.last")
    assert left(host) == [".verify.last", ".verify.lock"]


def test_a_disk_that_fills_up_fails_it(host: FakeHost, snapshot: Path) -> None:
    """A limit for the size of a file stands for the full disk: the log of a restore is larger."""
    path = scheduled(host, snapshot)
    limited = ("sh", "-c", 'ulimit -f 20000; exec "$@"', "sh", *host.shell, str(path))
    assert subprocess.run(limited, capture_output=True, check=False, timeout=60).returncode == 1
    assert "cannot be restored" in told(host, ".verify.last")
    assert left(host) == [".verify.last", ".verify.lock"]


@pytest.mark.parametrize("name", ["claim", "hold"])
def test_none_is_verified_while_a_run_holds_the_host(host: FakeHost, snapshot: Path, name: str) -> None:
    path = scheduled(host, snapshot)
    (host.state / name).write_text("x")
    assert run(host, path) == 0
    assert told(host, ".verify.last").split()[1] == "skipped"


def test_without_a_backup_there_is_nothing_to_verify(host: FakeHost, snapshot: Path) -> None:
    path = scheduled(host, snapshot)
    (host.root / "backups/.good").unlink()
    assert run(host, path) == 0
    assert "skipped there is no backup yet" in told(host, ".verify.last")


def test_the_tool_of_etcds_container_is_found_by_its_process(host: FakeHost, snapshot: Path) -> None:
    path = scheduled(host, snapshot, snapshots.ETCDUTL.resolve(), ToolLocation.RUNNING)
    assert run(host, path) == 1
    assert "failed no etcd runs on" in told(host, ".verify.last")
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, host.root / "etcd"):
        assert run(host, path) == 0
    assert told(host, ".verify.last").split()[1] == "good"


def test_a_tool_that_others_can_change_does_not_run(host: FakeHost, snapshot: Path) -> None:
    tool = host.programs / "etcdutl"
    tool.write_text(f"#!/bin/sh\ntouch {host.root}/ran\necho 'etcdutl version: 3.5.1'\n")
    tool.chmod(0o777)
    assert run(host, scheduled(host, snapshot, tool)) == 1
    assert "does not run here" in told(host, ".verify.last")
    assert not (host.root / "ran").exists()


SYSTEMCTL = """case $1 in
enable | restart) for unit; do touch "$units/$unit.on"; done ;;
stop) rm "$units/$2.on" ;;
is-active) [ -e "$units/$3.on" ] ;;
is-failed) [ "$3" = verify.service ] ;;
esac"""
"""A stand-in that knows which timers run; ``$units`` is a folder."""


def test_timers_are_set_seen_and_removed(host: FakeHost) -> None:
    """A schedule with verifications, then one without them."""
    units = host.root / "units"
    host.program("systemctl", SYSTEMCTL.replace("$units", str(units)))
    text = "# Written by orchestrator: it's\n"
    paths = [units / name for name in ("backup.timer", "backup.service", "verify.timer", "verify.service")]
    for wanted in (paths, paths[:2]):
        texts = [word for path in paths for word in (path, text if path in wanted else "")]
        digest = sha256(text.encode()).hexdigest()
        sums = [word for path in paths for word in (path, digest if path in wanted else "")]
        assert host.look("commit/is_timer_set.sh", files=sums).returncode == 1
        ended = host.act("commit/set-timer.sh", files=texts)
        assert ended.returncode == 0, ended
        assert [path for path in paths if path.exists()] == wanted
        assert host.look("commit/is_timer_set.sh", files=sums).returncode == 0
        timers = [path.name for path in wanted if path.suffix == ".timer"]
        assert host.facts("observe/timer.sh", files=paths)["active"].split() == timers
    (units / "backup.timer.on").unlink()
    assert "backup.timer does not run" in host.look("commit/is_timer_set.sh", files=sums).stdout


def test_status_is_read_from_the_folder_of_the_backups(host: FakeHost, snapshot: Path) -> None:
    path = scheduled(host, snapshot)
    assert run(host, path) == 0
    scripts = [(host.root / f"{kind}.sh").rename(host.root / f"{kind}-prod-1.sh") for kind in ("backup", "verify")]
    found = read_schedule("master-1", host.look("observe/timer.sh", files=scripts).stdout)
    assert (found.directory, found.last) == (str(host.root / "backups"), "good")
    assert found.verification is not None
    assert (found.verification.revision, found.verification.last) == (32, "good")
    assert f"{found.verification.name}.db" in backups(host)
    assert not found.verification.overdue
