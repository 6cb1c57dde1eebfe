"""A kubectl that is slow is waited for. One that hangs ends in a reason, not in a traceback."""

import asyncio
import os
import socket

import pytest

from orchestrator.adapters.local_socket import short_socket_path
from orchestrator.adapters.objects import kubectl
from orchestrator.core.hosts.api_calls import ApiRequest
from orchestrator.errors import UnreachableError, UsageError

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


async def _answer(reader, writer):
    if await reader.read(4096):
        writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")
    writer.close()


async def test_request_waits_until_the_bound_socket_listens(tmp_path):
    with kubectl.Kubectl(tmp_path / "config") as api, socket.socket(socket.AF_UNIX) as late:
        with short_socket_path(api._socket_path) as path:
            late.bind(str(path))
        sending = asyncio.ensure_future(api.send_requests([ApiRequest("GET", "/api")]))
        await asyncio.sleep(0.3)
        async with await asyncio.start_unix_server(_answer, sock=late):
            (first,) = await sending
        (after_its_end,) = await api.send_requests([ApiRequest("GET", "/api")])
    assert first.status == 200
    assert after_its_end.status == 0


async def test_socket_that_never_listens_is_given_up(tmp_path, monkeypatch):
    with kubectl.Kubectl(tmp_path / "config") as api, socket.socket(socket.AF_UNIX) as deaf:
        with short_socket_path(api._socket_path) as path:
            deaf.bind(str(path))
        monkeypatch.setattr(kubectl, "CONNECT_S", 0.2)
        with pytest.raises(UnreachableError, match="no response"):
            await api.send_requests([ApiRequest("GET", "/api")])
