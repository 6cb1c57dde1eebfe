"""The scripts find and stop control plane processes, regardless of their names and ports.

The processes are real. They run in a separate network namespace, because other tests and clusters share this machine.
Each is a renamed copy of bash, which can ignore a signal and keep a file open.
"""

import os
import shutil
import signal
import stat
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

import pytest

from tests.integration.templates.host import FakeHost, ScriptResult

pytestmark = pytest.mark.e2e  # many systems allow namespaces only to root

NOWHERE = "00000000:0000"
EXITS_AT_ONCE = "trap 'exit 0' TERM"
HANGS = "trap 'signals=x$signals; [ $signals = x ] || exit 0' TERM"
IGNORES = "trap '' TERM"

Start = Callable[..., "subprocess.Popen[bytes]"]


@pytest.fixture
def nsenter(tmp_path: Path) -> Iterator[tuple[str, ...]]:
    """The command prefix that enters a separate network namespace."""
    ready = tmp_path / "ready"
    words = ("unshare", "--map-root-user", "--net", "sh", "-c", f"touch {ready}; exec sleep 600")
    with subprocess.Popen(words) as keeper:
        try:
            while not ready.exists():
                time.sleep(0.01)
            yield ("nsenter", f"--target={keeper.pid}", "--user", "--net", "--preserve-credentials")
        finally:
            keeper.kill()


@pytest.fixture
def isolated(host: FakeHost, nsenter: tuple[str, ...]) -> FakeHost:
    """The host inside the separate network namespace."""
    return replace(host, shell=(*nsenter, *host.shell))


@pytest.fixture
def start(tmp_path: Path, nsenter: tuple[str, ...]) -> Iterator[Start]:
    """A function that starts a named process in the namespace. The process runs ``trap`` and then waits."""
    with ExitStack() as running:

        def start_process(
            name: str, *words: str, trap: str = EXITS_AT_ONCE, network: tuple[str, ...] = nsenter
        ) -> object:
            program, ready, fifo = (tmp_path / f"{name}{suffix}" for suffix in ("", ".ready", ".fifo"))
            if not program.exists():
                shutil.copy("/bin/bash", program)
                os.mkfifo(fifo)  # lets bash wait without a child process of the same name
            # hyperkube's first argument is the component, and bash takes that argument as its script.
            script = tmp_path / (words[0] if words else f"{name}.sh")
            script.write_text(f"exec 8<>{fifo}\n{trap}\n: >{ready}\nwhile :; do read -rt 0.05 -u 8; done\n")
            argv = (*network, str(program), script.name, *words[1:])
            process = running.enter_context(subprocess.Popen(argv, cwd=tmp_path))
            running.callback(process.kill)
            while not ready.exists():
                time.sleep(0.01)
            return process

        yield start_process  # type: ignore[misc]


def is_quiet(host: FakeHost) -> ScriptResult:
    return host.look("stop/is_quiet.sh", sockets=NOWHERE)


def stop_processes(host: FakeHost, **values: object) -> ScriptResult:
    return host.act("stop/processes.sh", seconds=1, **values)


@pytest.mark.parametrize(
    "words",
    [
        ("kube-apiserver",),
        ("kube-controller-manager",),
        ("kube-scheduler",),
        ("hyperkube", "apiserver"),
        ("hyperkube", "kube-scheduler"),
    ],
)
def test_process_without_listening_socket_is_alive(isolated: FakeHost, start: Start, words: tuple[str, ...]) -> None:
    process = start(*words)
    name = f"kube-{words[-1].removeprefix('kube-')}"
    assert (is_quiet(isolated).returncode, is_quiet(isolated).stdout) == (
        1,
        f"{name} (pid {process.pid}) is still running\n",
    )
    process.terminate()
    process.wait(20)
    assert (is_quiet(isolated).returncode, is_quiet(isolated).stdout) == (0, "")


@pytest.mark.parametrize("words", [("kube-controllers",), ("kube-scheduler-extender",), ("hyperkube", "kubelet")])
def test_process_with_similar_name_is_not_counted(isolated: FakeHost, start: Start, words: tuple[str, ...]) -> None:
    start(*words)
    assert is_quiet(isolated).returncode == 0


def test_control_plane_of_another_cluster_in_a_pod_is_not_counted(isolated: FakeHost, start: Start) -> None:
    other = start("kube-apiserver", network=("unshare", "--map-root-user", "--net"))
    assert is_quiet(isolated).returncode == 0
    assert stop_processes(isolated).returncode == 0
    assert other.poll() is None


def test_zombie_is_not_counted(isolated: FakeHost, start: Start) -> None:
    process = start("kube-apiserver")
    process.send_signal(signal.SIGKILL)
    until = time.monotonic() + 5
    while is_quiet(isolated).returncode and time.monotonic() < until:
        time.sleep(0.05)
    assert is_quiet(isolated).returncode == 0
    assert process.returncode is None, "the process must still be a zombie"


def test_process_whose_binary_was_replaced_is_alive(isolated: FakeHost, start: Start, tmp_path: Path) -> None:
    start("kube-apiserver")
    (tmp_path / "kube-apiserver").unlink()
    assert is_quiet(isolated).returncode == 1


def test_running_process_is_accepted_once_start_has_begun(isolated: FakeHost, start: Start) -> None:
    start("kube-apiserver")
    lifts = isolated.steps("api.start")
    assert isolated.look("stop/is_quiet.sh", sockets=NOWHERE, lifts=lifts).returncode == 1
    (lifts / "1-aaaa").mkdir(parents=True)
    (lifts / "1-aaaa" / "started").touch()
    assert isolated.look("stop/is_quiet.sh", sockets=NOWHERE, lifts=lifts).returncode == 0


def test_hanging_process_gets_second_signal(isolated: FakeHost, start: Start) -> None:
    process = start("kube-apiserver", trap=HANGS)
    process.terminate()
    started_at = time.monotonic()
    result = stop_processes(isolated)
    assert (result.returncode, process.wait(20)) == (0, 0)
    assert result.stdout == f"kube-apiserver (pid {process.pid}) did not exit within 1 s: SIGTERM\n"
    assert time.monotonic() - started_at > 0.5


@pytest.mark.parametrize("listens", [True, False])
def test_api_server_that_has_closed_its_port_gets_second_signal_sooner(
    isolated: FakeHost, start: Start, nsenter: tuple[str, ...], listens: bool
) -> None:
    process = start("kube-apiserver", trap=HANGS)
    process.terminate()
    server = "import socket, time; s = socket.create_server(('', 6443)); print(flush=True); time.sleep(60)"
    with subprocess.Popen((*nsenter, sys.executable, "-c", server), stdout=subprocess.PIPE) as other:
        assert other.stdout
        other.stdout.readline()
        seconds, port = (2, 6443) if listens else (30, 6444)
        result = isolated.act("stop/processes.sh", seconds=seconds, port=port)
        other.kill()
    assert (result.returncode, process.wait(20)) == (0, 0)
    reason = "did not exit within 2 s" if listens else "has closed its port, but did not exit"
    assert result.stdout == f"kube-apiserver (pid {process.pid}) {reason}: SIGTERM\n"


def test_zero_timeout_sends_sigkill_first(isolated: FakeHost, start: Start) -> None:
    process = start("kube-apiserver", trap=IGNORES)
    result = isolated.act("stop/processes.sh", seconds=0)
    assert (result.returncode, process.wait(20), "SIGTERM" in result.stdout) == (0, -signal.SIGKILL, False)


def test_process_that_ignores_signals_is_killed(isolated: FakeHost, start: Start) -> None:
    processes = [start("kube-apiserver", trap=IGNORES), start("kube-scheduler", trap=IGNORES)]
    result = stop_processes(isolated)
    assert [process.wait(20) for process in processes] == [-signal.SIGKILL] * 2
    assert result.returncode == 0
    for process, name in zip(processes, ("kube-apiserver", "kube-scheduler"), strict=True):
        assert f"{name} (pid {process.pid}) did not exit within 1 s: SIGTERM\n" in result.stdout
        assert f"{name} (pid {process.pid}) did not exit within 2 s: SIGKILL\n" in result.stdout


@pytest.mark.parametrize("kubelet", ["active", "inactive"])
def test_script_sends_first_signal_if_kubelet_is_down(isolated: FakeHost, start: Start, kubelet: str) -> None:
    isolated.program("systemctl", f"[ {kubelet} = active ]")
    process = start("kube-apiserver")
    result = stop_processes(isolated, ender="kubelet.service")
    assert (result.returncode, process.wait(20)) == (0, 0)
    reason = (
        "did not exit within 1 s" if kubelet == "active" else "will not be stopped by kubelet.service, which is down"
    )
    assert result.stdout == f"kube-apiserver (pid {process.pid}) {reason}: SIGTERM\n"


def test_etcd_is_identified_by_its_open_database(isolated: FakeHost, start: Start, tmp_path: Path) -> None:
    isolated.write_member()
    link = tmp_path / "as-in-a-container"
    link.hardlink_to(isolated.member / "snap/db")
    other = tmp_path / "events"
    other.write_bytes(b"")
    ours, theirs = start("etcd", trap=f"exec 7<>{link}"), start("etcd-events", trap=f"exec 7<>{other}")
    result = isolated.look("down/is_down.sh", member=isolated.member, sockets=NOWHERE)
    assert (result.returncode, result.stdout) == (1, f"etcd is still running on {isolated.member}\n")
    isolated.program("systemctl", "exit 3")
    result = isolated.act("down/processes.sh", member=isolated.member, seconds=1, ender="kubelet.service")
    assert (result.returncode, ours.wait(20), theirs.poll()) == (0, -signal.SIGTERM, None)
    assert isolated.look("down/is_down.sh", member=isolated.member, sockets=NOWHERE).returncode == 0


@pytest.mark.parametrize("state", ["RUNNING", "CREATED", "STOPPED"])
def test_containerd_is_asked_by_component_only_if_one_runs(
    host: FakeHost, nsenter: tuple[str, ...], start: Start, state: str
) -> None:
    start("containerd")
    process = start("renamed")
    tasks = f"echo other 1 RUNNING; echo new {process.pid} {state}"
    host.program("ctr", f'case "$*" in *tasks*) {tasks} ;; *kube-scheduler*) echo old; echo new ;; esac')
    run = host.root / "run"
    (run / "containerd").mkdir(parents=True)
    os.mknod(run / "containerd/containerd.sock", stat.S_IFSOCK | 0o600)
    own_run = ("unshare", "--mount", "sh", "-c", f'mount -n --bind {run} /run && exec "$@"', "sh")
    shell = (*nsenter, *own_run, *host.shell)
    result = is_quiet(replace(host, shell=shell))
    if state != "STOPPED":
        assert (result.returncode, result.stdout) == (1, f"kube-scheduler (pid {process.pid}) is still running\n")
    else:
        assert (result.returncode, len(host.calls)) == (0, 2)
