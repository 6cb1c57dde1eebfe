"""Run the demo as a user would: the whole scenario with both kinds of hosts, and every way to stop it."""

import contextlib
import fcntl
import os
import re
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.integration.demo.visitor import assert_no_broken_word, greeting_commands, next_command, visit
from tools.demo.hosts import LAPTOP_NAMESPACES
from tools.demo.paths import remove_hosts_directory

PROJECT = Path(__file__).parents[3]
SCENARIO_S = 60
pytestmark = pytest.mark.full


@contextlib.contextmanager
def demo(directory: Path, *options: str) -> Iterator[subprocess.Popen[str]]:
    """Run a demo as from a terminal, in its own process group."""
    argv = [sys.executable, "-m", "tools.demo", "--folder", str(directory), *options]
    with subprocess.Popen(
        argv,
        cwd=PROJECT,
        text=True,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        process_group=0,
    ) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                process.terminate()


def processes_of(directory: Path) -> list[str]:
    """Return the command lines of the processes that have the directory in their arguments or environment."""
    commands = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            command = (process / "cmdline").read_bytes()
            if str(directory).encode() in command + (process / "environ").read_bytes():
                commands.append(command.replace(b"\0", b" ").decode())
    return commands


def wait_for(process: subprocess.Popen[str], text: str) -> None:
    """Read the demo's output until a line contains ``text``."""
    assert process.stdout is not None
    for line in process.stdout:
        if text in line:
            return
    pytest.fail(f"the demo exited before it printed {text!r}")


def test_demo_runs_without_namespaces_in_a_path_with_a_space(directory: Path) -> None:
    directory = directory.with_name("my demo")
    with visit(directory, "--keys", "500", "--no-namespaces", "--keep") as visitor:
        output = visitor.wait_for_shell()
        for command in greeting_commands(output):
            visitor.run(command)
        visitor.leave()
    until_check = output.rpartition("$ orchestrator check")[0]
    unwrapped = re.sub(r" *\\\n *", " ", output)
    assert f"$ {next_command(until_check)}" in unwrapped  # the demo has typed the last restore's suggestion itself
    assert len(re.findall(r"master-\d: 500 of 500 ConfigMaps as in the backup, 0 others", output)) == 3
    assert len(re.findall(r"master-\d: 700 of 700 ConfigMaps as before the disaster, 0 others", output)) == 3
    changes = output.partition("$ orchestrator changes")[2].partition("Disaster")[0]
    assert re.search(r"\d\d:\d\d:\d\dZ", changes) and " ? " not in changes, changes
    assert "+ configmap demo/before-00000" in changes, changes
    assert "unknown" not in changes.replace("author unknown", ""), changes  # the demo's writes have no author
    assert "on a loopback address" in " ".join(output.split())
    assert (directory / "hosts/master-1").is_dir()
    remove_hosts_directory(directory)
    assert {path.name for path in directory.iterdir()} <= {"README", "cache", "inventory.yml", "laptop", "snapshot.db"}


def test_restore_typed_by_hand(directory: Path) -> None:
    """Every runbook command gives the documented result on its host, and the cluster ends up with the backup's data."""
    with demo(directory, "--keys", "500", "--by-hand") as process:
        output, _ = process.communicate(timeout=10 * SCENARIO_S)
    assert process.returncode == 0, output
    assert len(re.findall(r"master-\d: 500 of 500 ConfigMaps as in the backup, 0 others", output)) == 3
    assert re.search(r"restore +\S+ ago +complete", output)  # `status` lists the run like any other
    assert re.search(r"Roll back run \S+ on demo", output)


def test_newcomer_restores_without_reading_the_docs(directory: Path) -> None:
    """A newcomer gets from an empty directory to a proven cluster in under ten commands, despite a Ctrl-C."""
    with demo(directory, "--keys", "500", "--newcomer") as process:
        output, _ = process.communicate(timeout=10 * SCENARIO_S)
    assert process.returncode == 0, output
    typed = re.findall(r"^\$ orchestrator (\S+)", output, re.MULTILINE)
    assert "in its own namespaces" in " ".join(output.split())
    assert processes_of(directory) == []
    assert not (directory / "hosts").exists()
    assert_no_broken_word(output)
    assert typed == ["init", "check", "plan", "restore", "status", "resume", "status", "report"]
    assert len(re.findall(r"master-\d: 500 of 500 ConfigMaps as in the backup, 0 others", output)) == 3


def test_suggestions_lead_from_the_disaster_to_ready_nodes(directory: Path) -> None:
    """The visitor repairs the cluster only with what the screen suggests."""
    with visit(directory, "--keys", "100", "--yourself") as visitor:
        (command,) = greeting_commands(visitor.wait_for_shell())
        for expected in ("orchestrator init", "orchestrator check", "orchestrator restore"):
            assert command.startswith(expected)
            output = visitor.run(command)
            assert_no_broken_word(output)
            command = next_command(output)
        assert command.startswith("orchestrator check")  # The masters have no kubeconfig.
        visitor.run(command)
        assert visitor.run("kubectl get nodes").split().count("Ready") == 5

        visitor.run("ssh master-3 'systemctl stop kublr kublr-kubelet && docker stop $(docker ps -q)'")
        repair = next_command(visitor.run("orchestrator check"))
        assert repair.startswith("ssh ")
        visitor.run(repair)
        visitor.run("ssh master-3 systemctl is-active kublr-kubelet")
        assert "Yes: all 400 ConfigMaps" in visitor.leave()


@pytest.mark.parametrize(
    ("number", "options"),
    [
        (signal.SIGINT, ()),
        (signal.SIGKILL, ()),
        pytest.param(signal.SIGKILL, ("--no-namespaces",), id="without_namespaces"),
    ],
)
def test_interrupted_demo_leaves_no_process(directory: Path, number: signal.Signals, options: tuple[str, ...]) -> None:
    """Ctrl-C reaches the whole process group; SIGKILL reaches only the demo's first process.

    No cleanup code runs after SIGKILL, so each kind of host has its own mechanism to exit.
    """
    with demo(directory, "--keys", "200", *options) as process:
        wait_for(process, "After the backup")
        assert processes_of(directory) != []
        if number is signal.SIGINT:
            os.killpg(process.pid, number)
        else:
            process.send_signal(number)
        assert process.wait(timeout=60) == {signal.SIGINT: 130, signal.SIGKILL: -9}[number]
    deadline = time.monotonic() + (10 if number is signal.SIGKILL else 0)
    while processes_of(directory) and time.monotonic() < deadline:
        time.sleep(0.1)
    assert processes_of(directory) == []


def refusal_output(directory: Path, *options: str) -> str:
    """Return the demo's output when it refuses to start."""
    with demo(directory, *options) as process:
        output, _ = process.communicate(timeout=60)
    assert process.returncode == 64, output
    return " ".join(output.split())


def test_port_in_use_is_refused_without_namespaces(directory: Path) -> None:
    with socket.create_server(("127.77.0.12", 2380)):
        assert "master-2 needs 127.77.0.12:2380" in refusal_output(directory, "--no-namespaces")


def test_directory_with_other_files_is_refused(directory: Path) -> None:
    directory.mkdir()
    (directory / "thesis.txt").write_text("mine")
    assert "contains files that are not a demo's" in refusal_output(directory)
    assert [path.name for path in directory.iterdir()] == ["thesis.txt"]


def test_directory_in_use_is_refused(directory: Path) -> None:
    directory.mkdir()
    with (directory / "README").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "another demo runs" in refusal_output(directory)


def test_reason_for_missing_namespaces(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulates a machine whose administrator forbids user namespaces."""
    command = 'echo 0 >/proc/sys/user/max_user_namespaces && exec "$@"'
    argv = [*LAPTOP_NAMESPACES, "sh", "-c", command, "sh", sys.executable, "-c"]
    probe = (
        "import pathlib; from tools.demo.hosts import why_no_namespaces; "
        f"print(why_no_namespaces(pathlib.Path({str(tmp_path)!r})))"
    )
    output = subprocess.run([*argv, probe], cwd=PROJECT, capture_output=True, text=True, check=True).stdout
    assert "unshare" in output
