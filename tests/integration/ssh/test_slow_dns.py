"""A slow name server does not make a live host look silent, and a failing one is named."""

import socket
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

from harness.sshd import Sshd
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.login_slots import MAX_CONCURRENT_LOGINS
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.ports import Connections
from tests.integration.ssh.conftest import TEXTS, host, inventory

TIMEOUTS = Timeouts(connect_timeout_s=60, briefly_silent_s=1)


def mock_resolver(monkeypatch: pytest.MonkeyPatch, delay: Callable[[], object]) -> list[str]:
    """Resolve every name to an address that refuses and to that of sshd. Return the names that are asked."""
    asked = []
    parse_address = socket.getaddrinfo

    def getaddrinfo(name: str, port: int, *_: object, **options: int) -> list[Any]:
        if options.get("flags") == socket.AI_NUMERICHOST:
            return parse_address(name, port, **options)
        asked.append(name)
        delay()
        return [(socket.AF_INET, socket.SOCK_STREAM, 0, "", (address, port)) for address in ("127.0.0.2", "127.0.0.1")]

    monkeypatch.setattr(socket, "getaddrinfo", getaddrinfo)
    return asked


def named(sshd: Sshd, name: str, **settings: object) -> Host:
    known_hosts = sshd.directory / f"known_hosts-{name}"
    known_hosts.write_text(sshd.known_hosts.read_text().replace("127.0.0.1", f"{name}.test"))
    return host(sshd, name=name, address=f"{name}.test", known_hosts=(str(known_hosts),), **settings)


async def log_in(*hosts: Host, timeouts: Timeouts = TIMEOUTS) -> Connections:
    async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=timeouts) as pool:
        return await pool.open([each.name for each in hosts if each.role is not Role.BASTION], are_needed=False)


async def test_silence_counts_from_the_first_packet(sshd: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    asked = mock_resolver(monkeypatch, lambda: time.sleep(1.5))
    hosts = (named(sshd, "direct"), host(sshd, jump="jump"), named(sshd, "jump", role=Role.BASTION))
    assert not (await log_in(*hosts)).failures
    assert sorted(asked) == ["direct.test", "jump.test"]


async def test_names_are_resolved_side_by_side(sshd: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    hosts = [named(sshd, f"m{number}") for number in range(2 * MAX_CONCURRENT_LOGINS)]
    everyone = threading.Barrier(len(hosts), timeout=4)

    def fail_together() -> None:
        everyone.wait()
        raise socket.gaierror(socket.EAI_NONAME, "unknown name")

    mock_resolver(monkeypatch, fail_together)
    connections = await log_in(*hosts, timeouts=replace(TIMEOUTS, connect_tries=1))
    assert all("unknown name (DNS" in connections.failures[each.name].detail for each in hosts)


async def test_name_server_that_never_answers_is_named(sshd: Sshd, monkeypatch: pytest.MonkeyPatch) -> None:
    ended = threading.Event()
    mock_resolver(monkeypatch, lambda: ended.wait(30))
    connections = await log_in(named(sshd, "m1"), timeouts=replace(TIMEOUTS, dns_s=1))
    ended.set()
    assert "cannot resolve the address: no response within 1 s (DNS" in connections.failures["m1"].detail
