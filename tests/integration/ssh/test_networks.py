"""Network setups over a real sshd: IPv6, and an HTTP proxy in the laptop's environment."""

import socket
from pathlib import Path

import pytest

from harness.sshd import Sshd
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.core.inventory.inventory import Host
from tests.integration.ssh.conftest import SHORT_TIMEOUTS, TEXTS, check_every_operation, host, inventory


async def connect_and_check(declared: Host, directory: Path) -> None:
    async with ConnectionPool(inventory(declared), TEXTS, None, timeouts=SHORT_TIMEOUTS) as pool:
        await check_every_operation((await pool.open([declared.name])).remotes[declared.name], directory)


async def test_every_operation_works_over_ipv6(public_directory: Path, tmp_path: Path) -> None:
    server = Sshd.make(public_directory / "ipv6", address="::1")
    try:
        await connect_and_check(host(server, address="::1", state=tmp_path / "state"), tmp_path)
        assert "Connection from ::1 " in server.log
    finally:
        server.stop()


async def test_http_proxy_in_environment_is_ignored(
    sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
            for variable in (name, name.upper()):
                monkeypatch.setenv(variable, "" if name == "no_proxy" else f"http://127.0.0.1:{proxy.getsockname()[1]}")
        await connect_and_check(host(sshd, state=tmp_path / "state"), tmp_path)
        proxy.setblocking(False)
        with pytest.raises(BlockingIOError):
            proxy.accept()
