"""Networks as they are, over real sshd: IPv6, and a proxy in the laptop's environment."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from orchestrator.adapters.ssh.fleet import Fleet
from orchestrator.core.inventory.inventory import Host
from tests.integration.ssh.conftest import HASTE, TEXTS, host, inventory, use_every_verb
from tests.integration.ssh.sshd import Sshd


async def use(declared: Host, folder: Path) -> None:
    async with Fleet(inventory(declared), TEXTS, None, patience=HASTE) as fleet:
        await use_every_verb((await fleet.open([declared.name]))[declared.name], folder)


async def test_every_verb_works_over_ipv6(public_folder: Path, tmp_path: Path) -> None:
    server = Sshd.make(public_folder / "ipv6", address="::1")
    try:
        await use(host(server, address="::1", state=tmp_path / "state"), tmp_path)
        assert "Connection from ::1 " in server.log
    finally:
        server.stop()


async def test_proxy_of_the_laptop_is_not_asked(sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with socket.create_server(("127.0.0.1", 0)) as proxy:
        for name in ("http_proxy", "https_proxy", "all_proxy", "no_proxy"):
            for spelled in (name, name.upper()):
                monkeypatch.setenv(spelled, "" if name == "no_proxy" else f"http://127.0.0.1:{proxy.getsockname()[1]}")
        await use(host(sshd, state=tmp_path / "state"), tmp_path)
        proxy.setblocking(False)
        with pytest.raises(BlockingIOError):
            proxy.accept()
