"""Programs that are found on a host run there as root: only those that nobody else can change."""

from __future__ import annotations

import fcntl
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from orchestrator.adapters.templates import read_templates
from orchestrator.core.scripts import Scripts
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost, volume_values
from tests.support.snapshots import Tools

ANSWERS = "echo etcdutl version: 9.9.9"


def tools(host: FakeHost) -> str:
    """Return the tools that the look at the volume has found and run."""
    urls = ("http://127.0.0.1:1", "http://127.0.0.1:1")
    return host.facts("observe/volume.sh", **volume_values(host.member.parent, host.member, *urls)).get("tools", "")


@contextmanager
def locked_by(folder: Path, file: Path) -> Iterator[None]:
    """Lock a file by a program in that folder. An etcdutl lies next to it, as next to an etcd that runs."""
    folder.mkdir()
    locker = folder / "etcd"
    shutil.copy(shutil.which("flock") or "", locker)
    (folder / "etcdutl").write_text(f"#!/bin/sh\n{ANSWERS}\n")
    (folder / "etcdutl").chmod(0o755)
    with subprocess.Popen([locker, file, "sh", "-c", "echo && read _"], stdin=-1, stdout=-1) as process:
        assert process.stdout
        process.stdout.readline()
        yield
        process.communicate(b"\n")


def test_a_tool_next_to_the_etcd_that_runs_is_found(host: FakeHost, tmp_path: Path) -> None:
    host.write_member()
    with locked_by(tmp_path / "opt", host.member / "snap/db"):
        assert f"host 9.9.9 {tmp_path}/opt/etcdutl" in tools(host)


def test_etcd_that_is_down_tells_its_version(host: FakeHost, tmp_path: Path) -> None:
    program = shutil.copy(Tools().etcd, tmp_path / "etcd")
    values = volume_values(host.member.parent, host.member, "http://127.0.0.1:1", "http://127.0.0.1:1")
    assert host.facts("observe/volume.sh", program=program, **values)["etcd_version"].strip() == "3.5.1"


@contextmanager
def changing_locks(folder: Path) -> Iterator[None]:
    """Take and release other locks all the time."""
    done = threading.Event()

    def change() -> None:
        while not done.wait(0.0002):
            with ExitStack() as files:
                for number in range(5):
                    fcntl.flock(files.enter_context((folder / f"lock-{number}").open("w")), fcntl.LOCK_EX)
                done.wait(0.0002)

    changer = threading.Thread(target=change)
    changer.start()
    try:
        yield
    finally:
        done.set()
        changer.join()


def test_etcd_is_found_while_other_locks_come_and_go(host: FakeHost, tmp_path: Path) -> None:
    host.write_member()
    library = Scripts({**read_templates(), "host/observe/x.sh": '{% include "host/lib/etcd_tools.sh" %}\n'})[
        "observe/x.sh"
    ]
    script = f'{library}\nfor _ in $(seq 200); do etcd_pid "$1" || exit 1; done'
    with locked_by(tmp_path / "opt", host.member / "snap/db"), changing_locks(tmp_path):
        subprocess.run(["sh", "-c", script, "sh", host.member], check=True, capture_output=True)


@WITHOUT_APPLETS
def test_a_file_with_the_same_inode_on_another_disk_shows_no_etcd(host: FakeHost, tmp_path: Path) -> None:
    host.write_member()
    other = tmp_path / "other"
    other.touch()
    host.program("stat", f'[ "$2" != %i ] || {{ echo {other.stat().st_ino}; exit; }}; exec /usr/bin/stat "$@"')
    with locked_by(tmp_path / "opt", other):
        assert "9.9.9" not in tools(host)


@pytest.mark.parametrize("who", ["file", "folder", pytest.param("owner", marks=pytest.mark.e2e), "link"])
def test_a_program_that_others_can_change_never_runs(host: FakeHost, tmp_path: Path, who: str) -> None:
    folder, ran = tmp_path / "theirs", tmp_path / "ran"
    folder.mkdir()
    program = folder / "etcdutl"
    program.write_text(f"#!/bin/sh\ntouch {ran}\n{ANSWERS}\n")
    program.chmod(0o757 if who == "file" else 0o755)
    folder.chmod(0o757 if who in ("folder", "link") else 0o755)
    host.environment["PATH"] = f"{folder}:{host.programs}:{os.environ['PATH']}"
    if who == "link":
        (host.programs / "etcdutl").symlink_to(program)
        host.environment["PATH"] = f"{host.programs}:{os.environ['PATH']}"
    if who == "owner":
        os.chown(program, 65534, 65534)
    assert "9.9.9" not in tools(host)
    copy = host.folder / "etcdutl"
    ended = host.act("stage/tool.sh", place="host", path=program, version="9.9.9", copy=copy)
    assert ended.returncode == 1
    assert "others can change it" in ended.stdout
    assert not copy.exists()
    assert not ran.exists()
