"""Connecting to hundreds of hosts: concurrency, ordering and time to close, on a fake network in virtual time."""

import asyncio
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import asyncssh
import pytest

from orchestrator.adapters.config.text_file import read_lines
from orchestrator.adapters.ssh import connection as ssh_line
from orchestrator.adapters.ssh import known_hosts
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.known_hosts import HostKeyCheck
from orchestrator.adapters.ssh.login_slots import MAX_CONCURRENT_LOGINS
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.ssh.route import resolve_host_endpoint
from orchestrator.core.inventory.declared import Policies, Sudo
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.outcome import Output
from orchestrator.core.scripts import FUNCTION_TEMPLATES
from tests.sim.clock import run_in_virtual_time
from tests.support.logins import log_in_all

TEXTS = dict.fromkeys((*FUNCTION_TEMPLATES, "relay.sh", "act.sh"), "")
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIIgRyK1IoXcMnbsGYJzVbDqD8kCo9cTcBV+dTSPLMWPh"
ONE_TRY = Timeouts(connect_tries=1)


@dataclass
class Network:
    """A replacement for ``asyncssh.connect``. An unreachable host responds neither to a login nor to a close."""

    login_s: float = 0.01
    timeout_s: float = 0.0
    unreachable: frozenset[str] = frozenset()
    active_logins: int = 0
    peak_logins: int = 0
    events: list[str] = field(default_factory=list)

    async def connect(self, address: str, port: int, **_: object) -> Connection:
        self.active_logins += 1
        self.peak_logins = max(self.peak_logins, self.active_logins)
        try:
            if self.timeout_s and address in self.unreachable:
                await asyncio.sleep(self.timeout_s)
                self.events.append(f"gave up {address}")
                raise TimeoutError
            await asyncio.sleep(self.login_s)
        finally:
            self.active_logins -= 1
        self.events.append(f"opened {address}")
        return Connection(self, address)


@dataclass
class Connection:
    """The parts of a connection that the product uses. No command runs on it."""

    network: Network
    address: str

    def get_server_host_key(self) -> None:
        return None

    def get_extra_info(self, name: str, default: str) -> str:
        return default

    def data_received(self, data: bytes) -> None:
        pass

    async def create_session(self, *_: object, **__: object) -> None:
        pass

    def is_closed(self) -> bool:
        return False

    def close(self) -> None:
        self.network.events.append(f"closing {self.address}")

    async def wait_closed(self) -> None:
        if self.address in self.network.unreachable:
            await asyncio.Event().wait()
        await asyncio.sleep(self.network.login_s)
        self.network.events.append(f"closed {self.address}")

    def abort(self) -> None:
        self.network.events.append(f"cut {self.address}")

    async def create_process(self, *_: object, **__: object) -> None:
        raise asyncssh.ConnectionLost("no command runs here")


def inventory(names: Sequence[str], *, sudo: Sudo = Sudo.NEVER, jump: str | None = None) -> Inventory:
    hosts = [
        Host(name=name, role=Role.WORKER, address=name, node=name, config="none", sudo=sudo, jump=jump)
        for name in names
    ]
    if jump:
        hosts.append(Host(name=jump, role=Role.BASTION, address=jump, node=jump, config="none"))
    return Inventory(format=1, cluster="many", distribution="kublr", policies=Policies(), hosts=tuple(hosts))


def install_network(monkeypatch: pytest.MonkeyPatch, network: Network) -> Network:
    monkeypatch.setattr(asyncssh, "connect", network.connect)
    monkeypatch.setattr(ssh_line, "is_dns_name", lambda _: False)  # on this network, a name is an address
    return network


NAMES = [f"worker-{number}" for number in range(200)]


async def test_logins_are_bounded_and_all_hosts_are_opened(monkeypatch: pytest.MonkeyPatch) -> None:
    network = install_network(monkeypatch, Network())
    async with ConnectionPool(inventory(NAMES), TEXTS, None) as pool:
        opened = await log_in_all(pool, NAMES)
    assert list(opened) == NAMES and not any(isinstance(remote, Output) for remote in opened.values())
    assert network.peak_logins == MAX_CONCURRENT_LOGINS


def test_unreachable_hosts_do_not_delay_others(monkeypatch: pytest.MonkeyPatch) -> None:
    """There are three times as many unreachable hosts as concurrent logins.

    If each kept its slot until it timed out, the last host would have to wait for most of them.
    """
    monkeypatch.setattr("orchestrator.adapters.ssh.login_slots.MAX_LOGIN_SLOT_S", 0.02)
    unreachable = frozenset(NAMES[: 3 * MAX_CONCURRENT_LOGINS])
    network = install_network(monkeypatch, Network(unreachable=unreachable, timeout_s=3.0))

    async def scenario() -> dict[str, object]:
        async with ConnectionPool(inventory(NAMES), TEXTS, None, timeouts=ONE_TRY) as pool:
            return dict(await log_in_all(pool, NAMES))

    opened = run_in_virtual_time(scenario())
    assert {name for name, remote in opened.items() if isinstance(remote, Output)} == unreachable
    assert network.events.index(f"opened {NAMES[-1]}") < network.events.index(f"gave up {NAMES[0]}")


@pytest.mark.parametrize("sudo", [Sudo.NEVER, Sudo.AUTO], ids=["hosts", "logins that cannot become root"])
def test_unreachable_hosts_are_closed_concurrently(monkeypatch: pytest.MonkeyPatch, sudo: Sudo) -> None:
    monkeypatch.setattr(ssh_line, "SSH_CLOSE_S", 0.2)
    names = NAMES[:50]
    network = install_network(monkeypatch, Network(unreachable=frozenset(names)))

    async def scenario() -> tuple[dict[str, object], float]:
        loop = asyncio.get_running_loop()
        async with ConnectionPool(inventory(names, sudo=sudo), TEXTS, None) as pool:
            opened = await log_in_all(pool, names)
            started_at = loop.time()
        return dict(opened), loop.time() - started_at

    opened, took_s = run_in_virtual_time(scenario())
    assert took_s < 2 * 0.2
    assert all(isinstance(remote, Output) for remote in opened.values()) == (sudo is Sudo.AUTO)
    assert sum(event.startswith("cut ") for event in network.events) == 50


async def test_bastion_is_closed_after_hosts_behind_it(monkeypatch: pytest.MonkeyPatch) -> None:
    network = install_network(monkeypatch, Network())
    names = NAMES[:5]
    async with ConnectionPool(inventory(names, sudo=Sudo.AUTO, jump="gate"), TEXTS, None) as pool:
        await pool.open(names)
    assert network.events.index("closing gate") > max(network.events.index(f"closed {name}") for name in names)


def test_known_hosts_file_is_read_once_for_all_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "known_hosts"
    file.write_text("".join(f"{name} {KEY}\n" for name in NAMES[:100]))
    read: list[Path] = []

    def counted(path: Path) -> list[str]:
        read.append(path)
        return read_lines(path)

    monkeypatch.setattr(known_hosts, "read_lines", counted)

    def knows(name: str) -> bool:
        host = Host(name=name, role=Role.WORKER, address=name, node=name, config="none", known_hosts=(str(file),))
        check = HostKeyCheck(resolve_host_endpoint(host, inventory([name])))
        return bool(check.known_hosts.match(name, "", None)[0])

    assert [knows(name) for name in NAMES] == [True] * 100 + [False] * 100
    assert read.count(file) == 1
    with file.open("a") as more:
        more.write(f"{NAMES[-1]} {KEY}\n")
    assert knows(NAMES[-1]), "a key that was added meanwhile"
