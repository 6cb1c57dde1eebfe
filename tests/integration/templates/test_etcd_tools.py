"""Binaries discovered on a host run as root, so only those that no other user can modify are used."""

import fcntl
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from harness.snapshots import INSTALLED_VERSION, Tools
from orchestrator.adapters.ssh.command_text import wrap_script
from orchestrator.adapters.templates import read_templates
from orchestrator.core.scripts import Scripts
from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost, volume_values

PRINT_VERSION = "echo etcdutl version: 9.9.9"


def discovered_tools(host: FakeHost) -> str:
    """Return the tools that the volume query discovered and ran."""
    urls = ("http://127.0.0.1:1", "http://127.0.0.1:1")
    return host.facts("observe/volume.sh", **volume_values(host.member.parent, host.member, *urls)).get("tools", "")


@contextmanager
def locked_by(directory: Path, file: Path) -> Iterator[None]:
    """Lock ``file`` with a fake etcd in ``directory``, and put an etcdutl next to that etcd."""
    directory.mkdir()
    locker = directory / "etcd"
    shutil.copy(shutil.which("flock") or "", locker)
    (directory / "etcdutl").write_text(f"#!/bin/sh\n{PRINT_VERSION}\n")
    (directory / "etcdutl").chmod(0o755)
    with subprocess.Popen([locker, file, "sh", "-c", "echo && read _"], stdin=-1, stdout=-1) as process:
        assert process.stdout
        process.stdout.readline()
        yield
        process.communicate(b"\n")


def test_tool_next_to_running_etcd_is_found(host: FakeHost, tmp_path: Path) -> None:
    host.write_member()
    with locked_by(tmp_path / "opt", host.member / "snap/db"):
        assert f"host 9.9.9 {tmp_path}/opt/etcdutl" in discovered_tools(host)


def test_tool_on_path_is_found_in_a_directory_with_a_space(host: FakeHost, tmp_path: Path) -> None:
    program = tmp_path / "my tools/etcdutl"
    program.parent.mkdir()
    program.write_text(f"#!/bin/sh\n{PRINT_VERSION}\n")
    program.chmod(0o755)
    host.environment["PATH"] = f"{program.parent}:{os.environ['PATH']}"
    assert f"host 9.9.9 {program}" in discovered_tools(host)


def test_stopped_etcd_reports_its_version(host: FakeHost, tmp_path: Path) -> None:
    program = shutil.copy(Tools().etcd, tmp_path / "etcd")
    values = volume_values(host.member.parent, host.member, "http://127.0.0.1:1", "http://127.0.0.1:1")
    assert host.facts("observe/volume.sh", program=program, **values)["etcd_version"].strip() == INSTALLED_VERSION


@contextmanager
def changing_locks(directory: Path) -> Iterator[None]:
    """Take and release unrelated locks continuously."""
    done = threading.Event()

    def change() -> None:
        while not done.wait(0.0002):
            with ExitStack() as files:
                for number in range(5):
                    fcntl.flock(files.enter_context((directory / f"lock-{number}").open("w")), fcntl.LOCK_EX)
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
    library = Scripts({**read_templates(), "host/observe/x.sh": '{% include "host/lib/etcd/etcd_tools.sh" %}\n'})[
        "observe/x.sh"
    ]
    script = f'{library}\nfor _ in $(seq 200); do etcd_pid "$1" || exit 1; done'
    with locked_by(tmp_path / "opt", host.member / "snap/db"), changing_locks(tmp_path):
        subprocess.run(["sh", "-c", script, "sh", host.member], check=True, capture_output=True)


@WITHOUT_APPLETS
def test_same_inode_on_another_disk_is_not_mistaken_for_etcd(host: FakeHost, tmp_path: Path) -> None:
    host.write_member()
    other = tmp_path / "other"
    other.touch()
    host.program("stat", f'[ "$2" != %i ] || {{ echo {other.stat().st_ino}; exit; }}; exec /usr/bin/stat "$@"')
    with locked_by(tmp_path / "opt", other):
        assert "9.9.9" not in discovered_tools(host)


@pytest.mark.parametrize("unsafe_part", ["file", "directory", pytest.param("owner", marks=pytest.mark.e2e), "link"])
def test_binary_writable_by_others_never_runs(host: FakeHost, tmp_path: Path, unsafe_part: str) -> None:
    directory, ran = tmp_path / "their's own", tmp_path / "ran"
    directory.mkdir()
    program = directory / "etcdutl"
    program.write_text(f"#!/bin/sh\ntouch {ran}\n{PRINT_VERSION}\n")
    program.chmod(0o757 if unsafe_part == "file" else 0o755)
    directory.chmod(0o757 if unsafe_part in ("directory", "link") else 0o755)
    host.environment["PATH"] = f"{directory}:{host.programs}:{os.environ['PATH']}"
    if unsafe_part == "link":
        (host.programs / "etcdutl").symlink_to(program)
        host.environment["PATH"] = f"{host.programs}:{os.environ['PATH']}"
    if unsafe_part == "owner":
        os.chown(program, 65534, 65534)
    assert "9.9.9" not in discovered_tools(host)
    copy = host.folder / "etcdutl"
    result = host.act("stage/tool.sh", place="host", path=program, version="9.9.9", copy=copy)
    assert result.returncode == 1
    assert "others than root can change" in result.stdout
    assert not copy.exists()
    assert not ran.exists()
    obstacle = next(line for line in discovered_tools(host).splitlines() if line.startswith("obstacle "))
    subprocess.run(["sh", "-c", obstacle.split("`")[1].replace("-h root", f"-h {os.getuid()}")], check=True)
    assert "9.9.9" in discovered_tools(host)


def test_image_of_a_stopped_runtime_is_unexamined_not_absent(host: FakeHost) -> None:
    host.program("systemctl", "echo inactive")
    values = volume_values(host.member.parent, host.member, "http://127.0.0.1:1", "http://127.0.0.1:1")
    tools = host.facts("observe/volume.sh", **values | {"image": "etcd:1", "runtime": "containerd"})["tools"]
    assert "obstacle the image etcd:1 was not examined" in tools
    assert "`systemctl restart containerd`" in tools


@pytest.mark.parametrize("runtime", ["containerd", ""])
def test_stopped_docker_is_not_woken_for_a_copy(host: FakeHost, runtime: str) -> None:
    for name in ("docker", "ctr", "systemctl"):
        host.program(name, "exit 1")
    host.act("stage/tool.sh", place="image", path="etcd:1", copy=host.folder / "etcdutl", runtime=runtime)
    assert {call.split()[0] for call in host.calls} - {"systemctl"} == {"ctr"}


def test_path_of_red_hats_sudo_is_completed(host: FakeHost) -> None:
    text = wrap_script("printenv PATH")
    result = subprocess.run(host.shell, input=text, env={"PATH": "/bin:/usr/bin"}, capture_output=True, check=True)
    assert b"/usr/local/bin" in result.stdout.split(b":")


def test_copy_uses_containerd_although_docker_runs(host: FakeHost) -> None:
    host.program("systemctl", "")
    host.program("docker", "")
    host.program(
        "ctr",
        """case $* in *' mount '*)
            for target; do :; done
            mkdir -p "$target/usr/local/bin"
            printf '#!/bin/sh\\necho etcdutl version: 3.5.1\\n' >"$target/usr/local/bin/etcdutl"
        esac""",
    )
    copy = host.folder / "etcdutl"
    result = host.act("stage/tool.sh", place="image", path="etcd:1", copy=copy, runtime="containerd")
    assert (result.returncode, copy.exists()) == (0, True), result.stdout + result.stderr
    assert {call.split()[0] for call in host.calls} == {"ctr"}
