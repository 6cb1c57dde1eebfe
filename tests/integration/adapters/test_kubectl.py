"""A kubectl that hangs ends in a reason, not in a traceback."""

import os
import socket

import pytest

from orchestrator.adapters.local_socket import short_socket_path
from orchestrator.adapters.objects import kubectl
from orchestrator.core.hosts.api_calls import ApiRequest
from orchestrator.errors import UsageError

_STAND_IN = """#!/bin/sh
case "$*" in
*hanging*) ;;
*view*) exec echo '{"clusters": [{"name": "c", "cluster": {"server": "https://127.0.0.1"}}]}' ;;
esac
exec sleep 30
"""


@pytest.fixture(autouse=True)
def _stand_in(tmp_path, monkeypatch):
    (tmp_path / "kubectl").write_text(_STAND_IN)
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")


def test_timeout_while_reading_the_kubeconfig(tmp_path, monkeypatch):
    monkeypatch.setattr(kubectl, "API_REQUEST_S", 0.1)
    with pytest.raises(UsageError, match="hanging: no response in"):
        kubectl.Kubectl(tmp_path / "hanging")


async def test_timeout_of_a_request_answers_all_that_wait_behind_it(tmp_path, monkeypatch):
    with kubectl.Kubectl(tmp_path / "config") as api, socket.socket(socket.AF_UNIX) as silent:
        monkeypatch.setattr(kubectl, "API_REQUEST_S", 0.1)
        with short_socket_path(api._socket_path) as path:
            silent.bind(str(path))
        silent.listen()
        responses = await api.send_requests([ApiRequest("GET", "/api")] * 600)
    assert [(response.status, response.message) for response in responses] == 600 * [
        (0, "kubectl cannot reach https://127.0.0.1: no response in 0 s")
    ]
