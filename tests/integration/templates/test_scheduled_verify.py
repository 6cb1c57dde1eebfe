"""The script that verifies a scheduled backup with etcd's own tool detects damage and cleans up after itself."""

import os
import re
import shlex
import shutil
import signal
import subprocess
import time
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import pytest

from harness import snapshots
from orchestrator.core.backups.schedule_status import read_schedule
from orchestrator.core.hosts.etcd_tools import RestoreTool, ToolLocation
from tests.integration.templates.host import FakeHost
from tests.integration.templates.scheduled import backups, read_status, run, script
from tests.support import builders

WEEK = 7 * 86400


def verify_script(
    host: FakeHost, snapshot: Path, tool: Path = snapshots.ETCDUTL, location: ToolLocation = ToolLocation.HOST
) -> Path:
    """Take a backup, and return the script that verifies it with this tool."""
    all_facts = builders.masters()
    facts = all_facts["master-1"]
    assert facts.member.config is not None
    config = replace(facts.member.config, member_path=str(host.root / "etcd/member"))
    tools = (RestoreTool(location, str(tool), snapshots.INSTALLED_VERSION),)
    all_facts["master-1"] = builders.altered(facts, tools=tools, config=config)
    host.program("curl", "exit 7")
    assert run(host, script(host, snapshot, all_facts, verify_s=WEEK)) == 0
    return host.root / "verify.sh"


def verify_files(host: FakeHost) -> list[str]:
    """Return the names of the verification's files in the backup directory."""
    return sorted(path.name.removesuffix(".prod-1.master-1") for path in (host.root / "backups").glob(".verify*"))


def replace_backup(host: FakeHost, content: bytes | bytearray, *, with_metadata: bool) -> None:
    """Overwrite the only backup. Without metadata, only etcd's tool can detect the damage."""
    path = host.root / "backups" / backups(host)[0]
    path.write_bytes(content)
    if not with_metadata:
        path.with_suffix(".json").unlink()


def test_good_backup_is_verified_and_unchanged(host: FakeHost, snapshot: Path) -> None:
    assert run(host, verify_script(host, snapshot)) == 0
    (name,) = backups(host)
    assert read_status(host, ".verify.last").split()[1:] == ["good"]
    assert read_status(host, ".verify.good").split()[2:] == ["32", Path(name).stem]  # 30 puts, one deletion, from 1 on
    assert verify_files(host) == [".verify.good", ".verify.last", ".verify.lock"]
    assert (host.root / "backups" / name).read_bytes() == snapshot.read_bytes()


def test_backup_changed_on_disk_is_detected(host: FakeHost, snapshot: Path) -> None:
    path = verify_script(host, snapshot)
    content = bytearray(snapshot.read_bytes())
    content[9000] ^= 1
    replace_backup(host, content, with_metadata=True)
    assert run(host, path) == 1
    assert "its sha256 differs" in read_status(host, ".verify.last")
    for file in (host.root / "backups/set-aside").iterdir():
        file.rename(host.root / "backups" / file.name)
    replace_backup(host, content, with_metadata=False)
    assert run(host, path) == 1
    assert "failed" in read_status(host, ".verify.last")
    assert "cannot be restored: Error: expected sha256" in read_status(host, ".verify.last")
    assert verify_files(host) == [".verify.last", ".verify.lock"]


@pytest.mark.parametrize(
    ("reads", "result"),
    [
        ("fail real", "good"),
        ("1 real", "good"),
        ("1 2 3", "reliably"),
        ("fail fail 1", "reliably"),
        ("fail 1 1", "moved"),
    ],
)
def test_backup_is_moved_only_after_two_equal_wrong_sums(
    host: FakeHost, snapshot: Path, reads: str, result: str
) -> None:
    path = verify_script(host, snapshot)
    (host.root / "reads").write_text("\n".join(reads.split()) + "\n")
    flaky = f"""sha256sum() {{
        read -r kind <{host.root}/reads && sed -i 1d {host.root}/reads
        case $kind in
        real) command sha256sum ;;
        fail) printf '%064d  -\\n' 1; false ;;
        *) printf '%064d  -\\n' "$kind" ;;
        esac
    }}"""
    path.write_text(f"{flaky}\n{path.read_text()}")
    run(host, path)
    assert result in read_status(host, ".verify.last")
    assert len(backups(host)) == (0 if result == "moved" else 1)


def test_page_damaged_before_backup_is_detected(host: FakeHost, snapshot: Path) -> None:
    """The sha256 matches, because the member itself sent the damaged page."""
    path = verify_script(host, snapshot)
    pages = bytearray(snapshot.read_bytes()[:-32])
    pages[2 * 4096 :] = bytes(len(pages) - 2 * 4096)
    replace_backup(host, pages + sha256(pages).digest(), with_metadata=False)
    assert run(host, path) == 1
    assert re.search("cannot be restored: (panic|fatal error): ", read_status(host, ".verify.last"))
    assert verify_files(host) == [".verify.last", ".verify.lock"]


def test_next_run_cleans_up_after_kill(host: FakeHost, snapshot: Path) -> None:
    """A stub tool writes part of the restore and then hangs."""
    slow = host.programs / "etcdutl"
    slow.write_text(
        f"""#!/bin/sh
case $2-$(ls {host.root}/again) in restore-) mkdir -p "$5/member" && touch {host.root}/began && exec sleep 60 ;; esac
exec {shlex.quote(str(snapshots.ETCDUTL))} "$@"
"""
    )
    slow.chmod(0o755)
    path = verify_script(host, snapshot, slow)
    process = subprocess.Popen((*host.shell, str(path)), start_new_session=True)
    deadline = time.monotonic() + 30
    while not (host.root / "began").exists():
        assert time.monotonic() < deadline
        time.sleep(0.02)
    os.killpg(process.pid, signal.SIGKILL)
    process.wait()
    subprocess.run(["flock", "--wait", "30", host.root / "backups/.verify.lock.prod-1.master-1", "true"], check=True)
    assert (host.root / "backups/.verify.prod-1.master-1/restored/member").exists()
    (host.root / "again").touch()
    assert run(host, path) == 0
    assert verify_files(host) == [".verify.good", ".verify.last", ".verify.lock"]


def test_verification_is_refused_without_disk_space(host: FakeHost, snapshot: Path) -> None:
    path = verify_script(host, snapshot)
    os.truncate(host.root / "backups" / backups(host)[0], shutil.disk_usage(host.root).free * 3 // 4)
    assert run(host, path) == 1
    assert "has not enough room" in read_status(host, ".verify.last")
    assert verify_files(host) == [".verify.last", ".verify.lock"]


def test_verification_fails_if_disk_fills_up(host: FakeHost, snapshot: Path) -> None:
    """A file size limit below the size of the restored WAL simulates the full disk."""
    path = verify_script(host, snapshot)
    limited = ("sh", "-c", 'ulimit -f 20000; exec "$@"', "sh", *host.shell, str(path))
    assert subprocess.run(limited, capture_output=True, check=False, timeout=60).returncode == 1
    assert "cannot be restored" in read_status(host, ".verify.last")
    assert verify_files(host) == [".verify.last", ".verify.lock"]


@pytest.mark.parametrize("name", ["claim", "hold"])
def test_verification_is_skipped_while_run_holds_host(host: FakeHost, snapshot: Path, name: str) -> None:
    path = verify_script(host, snapshot)
    (host.state / name).write_text("x")
    assert run(host, path) == 0
    assert read_status(host, ".verify.last").split()[1] == "skipped"


def test_verification_is_skipped_without_backup(host: FakeHost, snapshot: Path) -> None:
    path = verify_script(host, snapshot)
    (host.root / "backups/.good.prod-1.master-1").unlink()
    assert run(host, path) == 0
    assert "skipped there is no backup yet" in read_status(host, ".verify.last")


def test_tool_in_etcd_container_is_found_through_its_process(host: FakeHost, snapshot: Path) -> None:
    path = verify_script(host, snapshot, snapshots.ETCDUTL.resolve(), ToolLocation.RUNNING)
    assert run(host, path) == 1
    assert "failed no etcd runs on" in read_status(host, ".verify.last")
    (member,) = snapshots.members("etcd0")
    with snapshots.running(member, host.root / "etcd"):
        assert run(host, path) == 0
    assert read_status(host, ".verify.last").split()[1] == "good"


def test_tool_writable_by_others_does_not_run(host: FakeHost, snapshot: Path) -> None:
    tool = host.programs / "etcdutl"
    tool.write_text(f"#!/bin/sh\ntouch {host.root}/ran\necho 'etcdutl version: 3.5.1'\n")
    tool.chmod(0o777)
    assert run(host, verify_script(host, snapshot, tool)) == 1
    assert "others than root can change" in read_status(host, ".verify.last")
    assert not (host.root / "ran").exists()


SYSTEMCTL = """case $1 in
enable | restart) for unit; do touch "$units/$unit.on"; done ;;
stop) rm "$units/$2.on" ;;
is-active) [ -e "$units/$3.on" ] ;;
is-failed) [ "$3" = verify.service ] ;;
esac"""
"""A systemctl stub that tracks active timers in the directory ``$units``."""


def test_timers_are_installed_observed_and_removed(host: FakeHost) -> None:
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
        result = host.act("commit/set-timer.sh", files=texts)
        assert result.returncode == 0, result
        assert [path for path in paths if path.exists()] == wanted
        assert host.look("commit/is_timer_set.sh", files=sums).returncode == 0
        timers = [path.name for path in wanted if path.suffix == ".timer"]
        assert host.facts("observe/timer.sh", files=paths)["active"].split() == timers
    (units / "backup.timer.on").unlink()
    assert "backup.timer is inactive" in host.look("commit/is_timer_set.sh", files=sums).stdout


def test_status_is_read_from_backup_directory(host: FakeHost, snapshot: Path) -> None:
    path = verify_script(host, snapshot)
    assert run(host, path) == 0
    scripts = [(host.root / f"{kind}.sh").rename(host.root / f"{kind}-prod-1.sh") for kind in ("backup", "verify")]
    schedule = read_schedule("master-1", host.look("observe/timer.sh", files=scripts).stdout)
    assert (schedule.directory, schedule.last) == (str(host.root / "backups"), "good")
    assert schedule.verification is not None
    assert (schedule.verification.revision, schedule.verification.last) == (32, "good")
    assert f"{schedule.verification.name}.db" in backups(host)
    assert not schedule.verification.overdue
