"""What a host is sent, and that a busy link makes no host look dead. A proxy in front of a bastion is the link."""

import asyncio
import os
import shutil
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, closing, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import pytest

from harness.sshd import Sshd
from orchestrator.adapters.push_source import BytesSource, FileSource
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.core.inventory.declared import Sudo
from orchestrator.core.inventory.inventory import Role
from orchestrator.core.model.outcome import ActionResult, Command
from orchestrator.core.scripts import Scripts
from orchestrator.ports import Remote
from tests.integration.ssh.conftest import TEXTS, check_every_operation, host, inventory

ATTEMPT = "1-aaaa"


def without_effect(name: str, first_line: str = "exit 0") -> Command:
    """Return a command that is as large as the real script, but ends before it does anything."""
    return Command((name,), f"{first_line}\n{Scripts(TEXTS)[name]}")


@dataclass
class Link:
    """Forwards to an sshd, with an endless queue. ``bytes_per_s`` limits only what the laptop sends."""

    sshd: Sshd
    bytes_per_s: float = 1e9
    sent_bytes: int = 0
    closed: asyncio.Event = field(default_factory=asyncio.Event)

    async def forward(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        from_sshd, to_sshd = await asyncio.open_connection("127.0.0.1", self.sshd.port)
        await asyncio.gather(self._copy(reader, to_sshd, is_up=True), self._copy(from_sshd, writer, is_up=False))
        self.closed.set()

    async def _copy(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter, *, is_up: bool) -> None:
        with suppress(ConnectionError), closing(writer):
            while data := await reader.read(4096):
                if is_up:
                    self.sent_bytes += len(data)
                    await asyncio.sleep(len(data) / self.bytes_per_s)
                writer.write(data)


@pytest.fixture(scope="module")
def server(public_directory: Path) -> Iterator[Sshd]:
    """One sshd stands in for the bastion and all hosts, so it must take all their logins at once."""
    new_server = Sshd.make(public_directory / "thin", options="MaxStartups 100\n")
    yield new_server
    new_server.stop()


@asynccontextmanager
async def cluster(link: Link, directory: Path, workers: int, ping_s: float = 600) -> AsyncIterator[ConnectionPool]:
    """Yield a pool that has logged in to master-1, and knows the workers w0, w1 and so on."""
    sshd = link.sshd
    proxy = await asyncio.start_server(link.forward, "127.0.0.1", 0)
    port = proxy.sockets[0].getsockname()[1]
    (directory / "gate").write_text(sshd.known_hosts.read_text().replace(f":{sshd.port} ", f":{port} "))
    hosts = [
        host(sshd, name="gate", role=Role.BASTION, port=port, known_hosts=(str(directory / "gate"),)),
        host(sshd, jump="gate", state=directory / "state"),
    ]
    for name in (f"w{number}" for number in range(workers)):
        files = (str(sshd.known_hosts), str(directory / name))  # equal endpoints would share a connection
        worker = host(sshd, name=name, role=Role.WORKER, jump="gate", known_hosts=files, state=directory / name)
        # The test for sudo is skipped for root, so the count would depend on who runs the tests.
        hosts.append(worker.model_copy(update={"sudo": Sudo.NEVER}))
    timeouts = Timeouts(join_s=1, heartbeat_s=600, ping_s=ping_s)
    try:
        async with ConnectionPool(inventory(*hosts), TEXTS, None, timeouts=timeouts) as pool:
            master = (await pool.open(["master-1"])).remotes["master-1"]
            await asyncio.gather(*(master.query(Command(("true",))) for _ in range(6)))
            # One shell may serve all those calls. The others' bytes would count as a worker's.
            await asyncio.gather(*master._shell.pool._starting)
            await master.query(Command(("true",)))  # the surplus shells' last bytes have passed the link
            yield pool
    finally:
        proxy.close()
        await asyncio.wait_for(link.closed.wait(), 30)


async def test_worker_is_sent_each_script_once(server: Sshd, tmp_path: Path) -> None:
    link = Link(server)
    async with cluster(link, tmp_path, 1) as pool:
        link.sent_bytes = 0
        worker = (await pool.open(["w0"])).remotes["w0"]
        pods = without_effect("observe/host_pods.sh")
        for command in (without_effect("observe/host.sh"), pods):
            assert (await worker.query(command)).exit_code == 0
        assert link.sent_bytes < 30_000

        link.sent_bytes = 0
        assert (await worker.query(pods)).exit_code == 0
        assert link.sent_bytes < 600

        assert (await worker.settle("run", ATTEMPT, 5)).ok
        link.sent_bytes = 0
        restart = without_effect("workers/restart.sh", "exec sleep 4")
        assert (await worker.run_action("workers.restart", ATTEMPT, restart)).result is ActionResult.DONE
        assert link.sent_bytes < 15_000
    assert restart.script in (tmp_path / "w0/run/steps/workers.restart" / ATTEMPT / "run").read_text()


async def test_plain_plan_is_sent_compressed(server: Sshd, tmp_path: Path) -> None:
    link = Link(server)
    plan = "".join(f'{{"host":"worker-{number}","step":"workers.restart"}},' for number in range(45_000)).encode()
    path = tmp_path / "state/run/plan.json"
    async with cluster(link, tmp_path, 0) as pool:
        master = (await pool.open(["master-1"])).remotes["master-1"]
        assert (await master.settle("run", ATTEMPT, 5)).ok
        link.sent_bytes = 0
        assert (await master.push(BytesSource(plan), str(path), "", ATTEMPT)).result is ActionResult.DONE
        assert link.sent_bytes < len(plan) / 10
    assert path.read_bytes() == plan


@pytest.mark.full
async def test_nobody_is_given_up_on_a_thin_link(server: Sshd, tmp_path: Path) -> None:
    """The link needs 5 s for the workers' scripts and 8 s for the upload, but every host gets only 4 s."""
    link = Link(server, bytes_per_s=500_000 / 8)
    names = [f"w{number}" for number in range(24)]
    (tmp_path / "snapshot").write_bytes(os.urandom(500_000))
    facts = replace(without_effect("observe/host.sh"), timeout_s=4)
    async with cluster(link, tmp_path, len(names), ping_s=2) as pool:
        remotes = (await pool.open(["master-1", *names], are_needed=False)).remotes
        master = remotes["master-1"]
        assert (await master.settle("run", ATTEMPT, 5)).ok
        push = master.push(FileSource(tmp_path / "snapshot"), f"{tmp_path}/state/run/file", "", ATTEMPT)
        pushing = asyncio.ensure_future(push)
        asking = asyncio.gather(*(remotes[name].query(facts) for name in names))
        while not (asking.done() and pushing.done()):
            assert (await asyncio.wait_for(master.query(Command(("true",))), 4)).exit_code == 0
        assert [output.detail for output in await asking] == [""] * len(names)
        assert (await pushing).result is ActionResult.DONE


async def test_calls_in_one_shell_see_nothing_of_each_other(remote: Remote) -> None:
    first = await remote.query(Command(("x.sh",), "(sleep 0.3; echo late) &", {"token": "s3cret"}))
    assert first.text.endswith("late\n")
    second = await remote.query(Command(("x.sh",), "set; env; ls /proc/$$/fd/3 /proc/$$/fd/4 /proc/$$/fd/5"))
    assert "s3cret" not in second.text
    assert second.stderr.count(b"No such file") == 3


async def test_host_without_gzip_works(public_directory: Path, tmp_path: Path) -> None:
    programs = public_directory / "broken"
    programs.mkdir()
    shutil.copy("/bin/false", programs / "gzip")
    command = f'PATH={programs}:$PATH; eval "$SSH_ORIGINAL_COMMAND"'
    bare = Sshd.make(public_directory / "bare", options=f"ForceCommand {command}\n")
    try:
        async with ConnectionPool(inventory(host(bare, state=tmp_path / "state")), TEXTS, None) as pool:
            remote = (await pool.open(["master-1"])).remotes["master-1"]
            assert (await remote.query(Command(("gzip", "--version")))).exit_code == 1
            await check_every_operation(remote, tmp_path)
    finally:
        bare.stop()
