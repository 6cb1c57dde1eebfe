"""Why a part of the control plane has ended, from the logs that a host has."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.integration.templates.host import WITHOUT_APPLETS, FakeHost

LIBRARY = (Path(__file__).parents[3] / "templates/host/lib/fatal_log_line.sh").read_text()
FATAL = '2026-12-18T18:43:54Z stderr F {"level":"fatal","msg":"discovery failed"}'
FAILED = '2026-12-18T18:43:54Z stderr F E1218 18:43:54.7 1 run.go:72] "command failed" err="no such file"'


def last_words(host: FakeHost, part: str = "etcd") -> str:
    """What a host says whose folder /var/log/pods is in its root."""
    text = LIBRARY.replace("/var/log/pods", str(host.root / "pods"))
    argv = [*host.shell, "-c", f'{text}\nfatal_log_line {part} "{host.root}/started"']
    environment = {"PATH": f"{host.programs}:{os.environ['PATH']}"}
    return subprocess.run(argv, capture_output=True, text=True, check=True, env=environment).stdout


def write_log(host: FakeHost, *lines: str, age_s: int = 0, part: str = "etcd") -> None:
    log = host.root / f"pods/kube-system_{part}-m1_5f1c/{part}/3.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    log.write_text("".join(f"{line}\n" for line in lines))
    began = (host.root / "started").stat().st_mtime
    os.utime(log, (began + 5 - age_s, began + 5 - age_s))


@pytest.fixture
def started(host: FakeHost) -> FakeHost:
    (host.root / "started").mkdir()
    for name in ("docker", "journalctl"):
        host.program(name, "exit 1")
    return host


@WITHOUT_APPLETS
def test_a_pods_last_fatal_line(started: FakeHost) -> None:
    write_log(started, FATAL.replace("discovery", "first"), FATAL, '... stderr F {"level":"info","msg":"later"}')
    assert last_words(started) == f"{FATAL}\n"
    write_log(started, FAILED, part="kube-apiserver")
    assert last_words(started, "kube-apiserver") == f"{FAILED}\n"


@WITHOUT_APPLETS
def test_what_was_written_before_the_start_does_not_count(started: FakeHost) -> None:
    """Before a restore, members crash-loop: that is often why there is one."""
    write_log(started, FATAL, age_s=60)
    assert last_words(started) == ""


@WITHOUT_APPLETS
def test_a_containers_and_a_units_log(started: FakeHost) -> None:
    started.program("docker", f"case $1 in ps) echo 5f1c ;; logs) echo '{FATAL}' >&2 ;; esac")
    assert last_words(started) == f"{FATAL}\n"
    started.program("docker", "exit 1")
    started.program("journalctl", f"echo '{FATAL}'")
    assert last_words(started) == f"{FATAL}\n"
