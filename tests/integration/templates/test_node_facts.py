"""A hung container runtime is reported within seconds, and a stopped one is not queried."""

import os
import socket
import subprocess
import time

from tests.integration.templates.host import FakeHost
from tools.docs.markdown import ROOT


def hung_runtimes(host: FakeHost, docker: str, *, active: bool = True) -> str:
    """Return the query's output for a docker stub that runs the given shell code."""
    host.program("systemctl", f"exit {0 if active else 3}")
    host.program("docker", docker)
    text = (ROOT / "templates/host/lib/facts/node_facts.sh").read_text()
    environment = {"PATH": f"{host.programs}:{os.environ['PATH']}"}
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{host.root}/sock")
        argv = (*host.shell, "-c", f'{text}\nprint_if_hung docker "{host.root}/sock" docker info')
        return subprocess.run(argv, capture_output=True, text=True, check=True, env=environment, timeout=60).stdout


def test_hung_runtime_is_reported(host: FakeHost) -> None:
    started_at = time.monotonic()
    assert hung_runtimes(host, "exec sleep 50") == "docker\n"
    assert time.monotonic() - started_at < 40


def test_failing_runtime_is_not_hung(host: FakeHost) -> None:
    assert hung_runtimes(host, "exit 1") == ""


def test_stopped_runtime_is_not_queried(host: FakeHost) -> None:
    assert hung_runtimes(host, "exec sleep 50", active=False) == ""
    assert not [call for call in host.calls if call.startswith("docker")]
