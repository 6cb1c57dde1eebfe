"""Finding the log line that explains why a control plane component exited."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

LIBRARIES = Path(__file__).parents[3] / "templates/host/lib/kubernetes"
LIBRARY = (LIBRARIES / "fatal_log_line.sh").read_text()
FATAL = '2026-12-18T18:43:54Z stderr F {"level":"fatal","msg":"discovery failed"}'
FAILED = '2026-12-18T18:43:54Z stderr F E1218 18:43:54.7 1 run.go:72] "command failed" err="no such file"'


def fatal_log_line(host: FakeHost, component: str = "etcd") -> str:
    return call(host, f"{LIBRARY}\nfatal_log_line {component}")


def call(host: FakeHost, script: str, *, check: bool = True) -> str:
    """Run the shell function with /var/log/pods redirected into the host's root."""
    text = script.replace("/var/log/pods", str(host.root / "pods"))
    argv = [*host.shell, "-c", f'{text} "{host.root}/started"']
    environment = {"PATH": f"{host.programs}:{os.environ['PATH']}"}
    return subprocess.run(argv, capture_output=True, text=True, check=check, env=environment).stdout


def write_log(host: FakeHost, *lines: str, age_s: int = 0, component: str = "etcd") -> None:
    log = host.root / f"pods/kube-system_{component}-m1_5f1c/{component}/3.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.write_text("".join(f"{line}\n" for line in lines))
    started_at = (host.root / "started").stat().st_mtime
    os.utime(log, (started_at + 5 - age_s, started_at + 5 - age_s))


@pytest.fixture
def started(host: FakeHost) -> FakeHost:
    (host.root / "started").mkdir()
    for name in ("docker", "journalctl"):
        host.program(name, "exit 1")
    return host


@WITHOUT_APPLETS
def test_last_fatal_line_of_pod_is_printed(started: FakeHost) -> None:
    write_log(started, FATAL.replace("discovery", "first"), FATAL, '... stderr F {"level":"info","msg":"later"}')
    assert fatal_log_line(started) == f"{FATAL}\n"
    write_log(started, FAILED, component="kube-apiserver")
    assert fatal_log_line(started, "kube-apiserver") == f"{FAILED}\n"


@WITHOUT_APPLETS
def test_lines_from_before_start_are_ignored(started: FakeHost) -> None:
    """Members often crash-loop before a restore."""
    write_log(started, FATAL, age_s=60)
    assert fatal_log_line(started) == ""


@WITHOUT_APPLETS
def test_container_log_and_journal_are_searched(started: FakeHost) -> None:
    started.program("docker", f"case $1 in ps) echo 5f1c ;; logs) echo '{FATAL}' >&2 ;; esac")
    assert fatal_log_line(started) == f"{FATAL}\n"
    started.program("docker", "exit 1")
    started.program("journalctl", f"echo '{FATAL}'")
    assert fatal_log_line(started) == f"{FATAL}\n"


@WITHOUT_APPLETS
def test_exit_is_forgotten_once_etcd_has_served(started: FakeHost) -> None:
    write_log(started, FATAL, '... stderr F {"level":"info","msg":"ready to serve client requests"}')
    assert fatal_log_line(started) == ""


@WITHOUT_APPLETS
@pytest.mark.parametrize(("age_s", "runs", "is_dying"), [(0, "false", True), (0, "true", False), (60, "false", False)])
def test_pod_that_is_killed_without_a_word_is_noticed(started: FakeHost, age_s: int, runs: str, is_dying: bool) -> None:
    write_log(started, "serving", age_s=age_s, component="kube-apiserver")
    started.program("journalctl", "echo 'Memory cgroup out of memory: Killed process 71 (kube-apiserver) total-vm:9kB'")
    library = (LIBRARIES / "keeps_exiting.sh").read_text()
    said = call(started, f"{library}\npod_runs() {{ {runs}; }}\nkeeps_exiting kube-apiserver", check=False)
    assert said == "kube-apiserver keeps exiting (restart 3): it was killed for lack of memory\n" * is_dying
