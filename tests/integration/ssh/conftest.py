"""Fixtures for the contract tests of `Remote`.

A `Site` provides what the tests need besides the five operations of `Remote`: extra connections and injected
failures. To test another implementation, add a factory to `SITES`.
"""

import os
import shutil
import signal
import tempfile
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import AbstractAsyncContextManager, AsyncExitStack, asynccontextmanager
from pathlib import Path
from typing import Protocol

import pytest

from harness.sshd import Sshd, login_name
from orchestrator.adapters.push_source import FileSource
from orchestrator.adapters.ssh.connection import Timeouts
from orchestrator.adapters.ssh.pool import ConnectionPool
from orchestrator.adapters.templates import read_templates
from orchestrator.core.inventory.declared import Paths, Policies
from orchestrator.core.inventory.inventory import Host, Inventory, Role
from orchestrator.core.model.outcome import ActionResult, Command, Output
from orchestrator.ports import Remote

TEXTS = read_templates()
SHORT_TIMEOUTS = Timeouts(connect_timeout_s=5, reconnect_s=15, heartbeat_s=0.3, join_s=1)
"""Like the production timeouts, but shorter."""


class Site(Protocol):
    """One host that several laptops connect to, in turn or concurrently."""

    @property
    def state(self) -> Path:
        """The state directory on the host."""
        ...

    @property
    def directory(self) -> Path:
        """A directory on the host in which actions leave their effects."""
        ...

    async def connect(self) -> Remote:
        """Open another connection to the host."""
        ...

    def drop_connections(self) -> int:
        """Break all connections at once and return their number."""
        ...

    def kill_wrapper(self, step: str, attempt: str) -> None:
        """Send SIGKILL to an action's wrapper process, but not to its children."""
        ...


class SshSite:
    """A host behind a real sshd on this machine, so the tests can access its files directly."""

    def __init__(self, server: Sshd, directory: Path, stack: AsyncExitStack) -> None:
        self.state = directory / "state"
        self.directory = directory
        self._server = server
        self._stack = stack

    async def connect(self) -> Remote:
        pool = await self._stack.enter_async_context(
            ConnectionPool(inventory(host(self._server, state=self.state)), TEXTS, None, timeouts=SHORT_TIMEOUTS)
        )
        remote = (await pool.open(["master-1"])).remotes["master-1"]
        assert not isinstance(remote, Output), remote
        return remote

    def drop_connections(self) -> int:
        return self._server.kill_sessions()

    def kill_wrapper(self, step: str, attempt: str) -> None:
        started = next(self.state.glob(f"*/steps/{step}/{attempt}/started")).read_text()
        os.kill(int(started.split()[1]), signal.SIGKILL)


@pytest.fixture(scope="session")
def public_directory() -> Iterator[Path]:
    """A directory that other users of this machine can enter, unlike pytest's temporary directories."""
    directory = Path(tempfile.mkdtemp(prefix="orchestrator-contract-"))
    directory.chmod(0o755)
    yield directory
    shutil.rmtree(directory)


@pytest.fixture(scope="session")
def sshd(public_directory: Path) -> Iterator[Sshd]:
    server = Sshd.make(public_directory / "sshd")
    yield server
    server.stop()


@asynccontextmanager
async def ssh_site(server: Sshd, directory: Path) -> AsyncIterator[SshSite]:
    async with AsyncExitStack() as stack:
        yield SshSite(server, directory, stack)


SITES: dict[str, Callable[[Sshd, Path], AbstractAsyncContextManager[Site]]] = {"ssh": ssh_site}


@pytest.fixture(params=SITES)
async def site(request: pytest.FixtureRequest, sshd: Sshd, tmp_path: Path) -> AsyncIterator[Site]:
    async with SITES[request.param](sshd, tmp_path) as new_site:
        yield new_site


@pytest.fixture
async def remote(site: Site) -> Remote:
    return await site.connect()


def host(server: Sshd, *, state: Path = Path("/nonexistent"), **settings: object) -> Host:
    """Return the inventory entry for master-1 behind ``server``. ``settings`` override its fields."""
    declared: dict[str, object] = {
        "name": "master-1",
        "role": Role.MASTER,
        "address": "127.0.0.1",
        "node": "master-1",
        "port": server.port,
        "user": login_name(),
        "key": str(server.key),
        "known_hosts": (str(server.known_hosts),),
        "config": "none",
        "paths": Paths(state=str(state)),
    }
    return Host.model_validate(declared | settings)


def inventory(*hosts: Host) -> Inventory:
    return Inventory(format=1, cluster="contract", distribution="kublr", policies=Policies(), hosts=hosts)


async def check_every_operation(remote: Remote | Output, directory: Path) -> None:
    """Check that every `Remote` operation works as root, real or faked. The host's state is below ``directory``."""
    assert not isinstance(remote, Output), remote.detail
    data = os.urandom(1_000_000) + b"\n" + bytes(range(256)) * 100
    (directory / "source").write_bytes(data)
    probe = await remote.query(Command(("look.sh", "a b\\n"), 'cat; echo "$1"; id -un'))
    assert probe.text == f"a b\\n\n{login_name()}\n"
    assert (await remote.settle("run", "1-aaaa", 5)).ok
    outcome = await remote.run_action("stop.verb", "1-aaaa", Command(("act.sh",), "cat; id -un; exit 3"))
    assert (outcome.result, outcome.exit_code, outcome.log) == (ActionResult.FAILED, 3, f"{login_name()}\n")
    path = directory / "state" / "run" / "file"
    pushed = await remote.push(FileSource(directory / "source"), str(path), "", "1-aaaa")
    assert pushed.result is ActionResult.DONE
    assert path.read_bytes() == data
    assert path.owner() == login_name()
    assert b"".join([chunk async for chunk in remote.read(str(path))]) == data
