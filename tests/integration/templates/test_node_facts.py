"""A container runtime that hangs is named within seconds, and one that is down is not asked."""

from __future__ import annotations

import os
import socket
import subprocess
import time

from tests.integration.templates.host import FakeHost
from tools.docs.markdown import ROOT


def hung(host: FakeHost, docker: str, *, active: bool = True) -> str:
    """What the look says about a docker that does this, on a socket of its own."""
    host.program("systemctl", f"exit {0 if active else 3}")
    host.program("docker", docker)
    text = (ROOT / "templates/host/lib/node_facts.sh").read_text()
    environment = {"PATH": f"{host.programs}:{os.environ['PATH']}"}
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"{host.root}/sock")
        argv = (*host.shell, "-c", f'{text}\nprint_if_hung docker "{host.root}/sock" docker info')
        return subprocess.run(argv, capture_output=True, text=True, check=True, env=environment, timeout=60).stdout


def test_a_runtime_that_hangs(host: FakeHost) -> None:
    began = time.monotonic()
    assert hung(host, "exec sleep 50") == "docker\n"
    assert time.monotonic() - began < 40


def test_a_runtime_that_answers_in_any_way(host: FakeHost) -> None:
    assert hung(host, "exit 1") == ""


def test_a_runtime_that_is_down_is_not_asked(host: FakeHost) -> None:
    assert hung(host, "exec sleep 50", active=False) == ""
    assert not [call for call in host.calls if call.startswith("docker")]
