"""Commands do not wait long for a host that drops every packet, and never take a slow host for such a one."""

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest

from harness.sshd import Sshd
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.app.runs.execute import run_plan
from orchestrator.app.session.checking import run_preflight
from orchestrator.app.session.session import Session
from orchestrator.core.hosts.host_facts import HostFacts
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.errors import RefusedError
from tests.integration.ssh.conftest import TEXTS, host, inventory
from tests.support import builders

PATIENT = Timeouts(connect_timeout_s=60, silent_s=60, briefly_silent_s=0.3)
IMPATIENT = replace(PATIENT, silent_s=0.5)


class Gate:
    """A port in front of an sshd. Until it opens, its backlog is full, so Linux drops every request to connect."""

    def __init__(self, sshd: Sshd) -> None:
        self._sshd = sshd
        self._listener = socket.create_server(("127.0.0.1", 0), backlog=0)
        self._server: asyncio.Server | None = None
        self.port: int = self._listener.getsockname()[1]
        socket.create_connection(("127.0.0.1", self.port)).close()

    def host(self, name: str = "master-1", **settings: object) -> Host:
        known_hosts = self._sshd.directory / f"known_hosts-{self.port}"
        known_hosts.write_text(self._sshd.known_hosts.read_text().replace(f":{self._sshd.port} ", f":{self.port} "))
        return host(self._sshd, name=name, port=self.port, known_hosts=(str(known_hosts),), **settings)

    def make_room(self) -> None:
        """Let the kernel accept a connection, which nobody serves yet."""
        self._listener.accept()[0].close()

    async def open(self) -> None:
        self._server = await asyncio.start_server(self._forward, sock=self._listener)

    def close(self) -> None:
        (self._server or self._listener).close()

    async def _forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_sshd, to_sshd = await asyncio.open_connection("127.0.0.1", self._sshd.port)
        await asyncio.gather(copy(reader, to_sshd), copy(from_sshd, writer))


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    try:
        with suppress(ConnectionError):
            while data := await reader.read(1 << 16):
                writer.write(data)
    finally:
        writer.close()


@pytest.fixture
async def gate(sshd: Sshd) -> AsyncIterator[Gate]:
    closed = Gate(sshd)
    yield closed
    closed.close()


@pytest.mark.parametrize("dead", ["master-1", "jump"])
async def test_silent_hop_is_named(gate: Gate, sshd: Sshd, dead: str) -> None:
    if dead == "jump":
        declared = inventory(host(sshd, jump="jump"), gate.host("jump", role=Role.BASTION))
    else:
        declared = inventory(gate.host(jump="jump"), host(sshd, name="jump", role=Role.BASTION))
    async with ConnectionPool(declared, TEXTS, None, timeouts=replace(PATIENT, briefly_silent_s=1)) as pool:
        connections = await pool.open(["master-1"], are_needed=False)
    assert connections.silent == {"master-1"}
    assert connections.failures["master-1"].detail.startswith(dead)


async def test_needed_host_is_given_up_before_its_login_times_out(gate: Gate) -> None:
    async with ConnectionPool(inventory(gate.host()), TEXTS, None, timeouts=IMPATIENT) as pool:
        assert (await pool.open(["master-1"])).failures["master-1"].detail.endswith("no response in time")
        assert pool.unanswered == ["master-1"]


async def test_host_that_has_accepted_keeps_its_time(gate: Gate) -> None:
    gate.make_room()
    timeouts = replace(PATIENT, briefly_silent_s=1)
    async with ConnectionPool(inventory(gate.host()), TEXTS, None, timeouts=timeouts) as pool:
        opening = asyncio.create_task(pool.open(["master-1"], are_needed=False))
        await asyncio.wait([opening], timeout=1.5)
        await gate.open()
        assert list((await opening).remotes) == ["master-1"]


async def test_proxy_command_keeps_its_time_if_the_host_is_needed(sshd: Sshd, tmp_path: Path) -> None:
    config = tmp_path / "config"
    config.write_text("ProxyCommand sleep 60\n")
    async with ConnectionPool(inventory(host(sshd, config=str(config))), TEXTS, None, timeouts=IMPATIENT) as pool:
        assert (await pool.open(["master-1"], are_needed=False)).silent == {"master-1"}
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(pool.open(["master-1"]), 0.3)


@pytest.fixture
def facts(monkeypatch: pytest.MonkeyPatch) -> dict[str, HostFacts]:
    """Made-up facts for the masters that are connected."""
    by_host = dict(builders.masters(3))

    async def gather_facts(master: Host, *_: object, **__: object) -> HostFacts:
        return by_host[master.name]

    monkeypatch.setattr("orchestrator.engine.observe._gather_facts", gather_facts)
    monkeypatch.setattr(Timeouts, "scaled_by", lambda _: PATIENT)
    return by_host


@pytest.fixture
async def session(gate: Gate, sshd: Sshd) -> AsyncIterator[Session]:
    unconnected = Session(declared=inventory(host(sshd), host(sshd, name="master-2"), gate.host("master-3")))
    yield unconnected
    await unconnected.cleanup.aclose()


@pytest.mark.usefixtures("facts")
async def test_left_out_master_that_answers_after_the_plan_blocks_the_run(gate: Gate, session: Session) -> None:
    session.without = ["master-3"]
    cluster = await session.cluster()
    preflight = await run_preflight(cluster, None, frozenset())
    assert any(finding.host == "master-3" and "will wait for" in finding.what for finding in preflight.findings)
    await gate.open()
    with pytest.raises(RefusedError, match="left-out: master-3"):
        await run_plan(cluster, builders.plan())


@pytest.mark.parametrize("has_quorum", [True, False])
async def test_silent_master_is_needed_only_without_a_quorum(
    gate: Gate, session: Session, facts: dict[str, HostFacts], has_quorum: bool
) -> None:
    facts.update(builders.masters(3, quorum=has_quorum))
    cluster = await session.cluster(needs=["master-1", "master-2"])
    observing = asyncio.create_task(cluster.observe_until_quorum(list(facts)))
    await asyncio.wait([observing], timeout=0.3)
    await gate.open()
    assert list((await observing).unreachable) == (["master-3"] if has_quorum else [])
