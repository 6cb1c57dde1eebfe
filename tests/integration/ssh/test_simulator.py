"""A simulated host meets the same contract as a real one: every scenario here runs on both."""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Protocol

import pytest

from harness.sshd import Sshd
from orchestrator.adapters.push_source import BytesSource
from orchestrator.core.model.outcome import ActionResult, ActionState, Command
from orchestrator.ports import HostReadError, Remote
from tests.integration.ssh.conftest import SshSite, ssh_site
from tests.sim import host_scripts
from tests.sim.actions import ScriptCall
from tests.sim.clock import run_in_virtual_time
from tests.sim.cluster import make_world
from tests.sim.faults import LaptopLink
from tests.sim.host import STATE, SimHost
from tests.sim.remote import SimRemote
from tests.sim.world import World

RUN, FIRST, SECOND = "run", "1-aaaa", "2-bbbb"
CONTENT = b"0123456789" * 1000


class ScenarioHost(Protocol):
    """One host, with the helpers that a scenario needs besides `Remote`."""

    @property
    def directory(self) -> str: ...

    async def connect(self) -> Remote: ...

    def write(self, path: str, content: bytes) -> None: ...

    def read(self, path: str) -> bytes | None: ...

    def kill(self, step: str, attempt: str) -> None: ...


class RealScenarioHost:
    """A host behind a real sshd."""

    def __init__(self, site: SshSite) -> None:
        self._site = site
        self.directory = f"{site.state}/{RUN}"

    async def connect(self) -> Remote:
        return await self._site.connect()

    def write(self, path: str, content: bytes) -> None:
        Path(path).write_bytes(content)

    def read(self, path: str) -> bytes | None:
        return Path(path).read_bytes() if Path(path).exists() else None

    def kill(self, step: str, attempt: str) -> None:
        self._site.kill_wrapper(step, attempt)


class SimScenarioHost:
    """The simulated master-1."""

    directory = f"{STATE}/{RUN}"

    def __init__(self) -> None:
        self._world = make_world()
        self._host = self._world.masters[0]

    async def connect(self) -> Remote:
        return SimRemote(self._world, self._host, LaptopLink())

    def write(self, path: str, content: bytes) -> None:
        self._host.disk.write(path, content)

    def read(self, path: str) -> bytes | None:
        return self._host.disk.read(path) if self._host.disk.is_file(path) else None

    def kill(self, step: str, attempt: str) -> None:
        self._host.actions.kill(ScriptCall((), run=RUN, attempt=attempt, step=step))


SLOW = Command(("slow.sh",), "sleep 1.5; exit 6", timeout_s=20)
FAILING = Command(("failing.sh",), "echo why; exit 9", timeout_s=20)


def remove(path: str) -> Command:
    return Command(("rm", "-f", path), timeout_s=20)


# --- scenarios --------------------------------------------------------------------------------------------


async def probe_returns_exit_status(target: ScenarioHost) -> None:
    remote = await target.connect()
    await remote.settle(RUN, FIRST, 5)
    target.write(f"{target.directory}/file", b"x")
    assert (await remote.query(Command(("test", "-s", f"{target.directory}/file")))).exit_code == 0
    assert (await remote.query(Command(("test", "-s", f"{target.directory}/none")))).exit_code == 1
    assert (await remote.query(Command(("stat", "-c", "%s", f"{target.directory}/file")))).stdout == b"1\n"


async def action_returns_its_outcome(target: ScenarioHost) -> None:
    remote = await target.connect()
    await remote.settle(RUN, FIRST, 5)
    assert (await remote.run_action("stop.good", FIRST, Command(("true",)))).result is ActionResult.DONE
    failed = await remote.run_action("stop.bad", FIRST, FAILING)
    assert (failed.result, failed.exit_code, failed.log.strip()) == (ActionResult.FAILED, 9, "why")
    records = {record.step: record for record in (await remote.settle(RUN, FIRST, 5)).records}
    assert [(records[step].state, records[step].exit_code) for step in ("stop.good", "stop.bad")] == [
        (ActionState.ENDED, 0),
        (ActionState.ENDED, 9),
    ]


async def action_runs_once_per_attempt(target: ScenarioHost) -> None:
    remote = await target.connect()
    await remote.settle(RUN, FIRST, 5)
    path = f"{target.directory}/file"
    for content in (b"one", b"two"):
        target.write(path, content)
        assert (await remote.run_action("stop.once", FIRST, remove(path))).result is ActionResult.DONE
    assert target.read(path) == b"two"
    await remote.settle(RUN, SECOND, 5)
    assert (await remote.run_action("stop.once", SECOND, remove(path))).result is ActionResult.DONE
    assert target.read(path) is None


async def action_without_settle_raises(target: ScenarioHost) -> None:
    with pytest.raises(RuntimeError, match="settle"):
        await (await target.connect()).run_action("stop.x", FIRST, Command(("true",)))


async def settle_waits_for_action_of_vanished_laptop(target: ScenarioHost) -> None:
    remote, other = await target.connect(), await target.connect()
    await remote.settle(RUN, FIRST, 5)
    task = asyncio.create_task(remote.run_action("stop.slow", FIRST, SLOW))
    await asyncio.sleep(0.8)
    task.cancel()
    assert (await other.settle(RUN, SECOND, 0)).busy_with == f"stop.slow/{FIRST}"
    settled = await other.settle(RUN, SECOND, 5)
    assert [(record.attempt, record.state, record.exit_code) for record in settled.records] == [
        (1, ActionState.ENDED, 6)
    ]


async def older_attempt_is_fenced(target: ScenarioHost) -> None:
    remote, other = await target.connect(), await target.connect()
    await remote.settle(RUN, FIRST, 5)
    assert (await other.settle(RUN, SECOND, 5)).ok
    path = f"{target.directory}/file"
    target.write(path, b"x")
    assert (await remote.run_action("stop.late", FIRST, remove(path))).result is ActionResult.FENCED
    assert (
        await remote.push(BytesSource(CONTENT), f"{target.directory}/pushed", "", FIRST)
    ).result is ActionResult.FENCED
    assert (await remote.settle(RUN, FIRST, 5)).fenced_by == SECOND
    assert (target.read(path), target.read(f"{target.directory}/pushed")) == (b"x", None)


async def second_laptop_with_same_attempt_number_is_fenced(target: ScenarioHost) -> None:
    remote, other = await target.connect(), await target.connect()
    assert (await remote.settle(RUN, FIRST, 5)).ok
    assert (await remote.settle(RUN, FIRST, 5)).ok
    assert (await other.settle(RUN, "1-zzzz", 5)).fenced_by == FIRST
    assert (await other.run_action("stop.x", "1-zzzz", Command(("true",)))).result is ActionResult.FENCED


async def killed_action_runs_again_only_in_later_attempt(target: ScenarioHost) -> None:
    remote = await target.connect()
    await remote.settle(RUN, FIRST, 5)
    task = asyncio.create_task(remote.run_action("stop.slow", FIRST, SLOW))
    await asyncio.sleep(0.8)
    target.kill("stop.slow", FIRST)
    assert (await task).result is ActionResult.DIED
    assert (await remote.run_action("stop.slow", FIRST, SLOW)).result is ActionResult.DIED
    settled = await remote.settle(RUN, SECOND, 5)
    assert [record.state for record in settled.records] == [ActionState.DIED]
    assert (await remote.run_action("stop.slow", SECOND, SLOW)).exit_code == 6


async def push_is_all_or_nothing(target: ScenarioHost) -> None:
    remote = await target.connect()
    await remote.settle(RUN, FIRST, 5)
    path, sha256 = f"{target.directory}/snapshot.db", hashlib.sha256(CONTENT).hexdigest()
    wrong = await remote.push(BytesSource(b"other"), path, sha256, FIRST)
    assert wrong.result is ActionResult.FAILED and hashlib.sha256(b"other").hexdigest() in wrong.detail
    assert target.read(path) is None
    for _ in range(2):
        assert (await remote.push(BytesSource(CONTENT), path, sha256, FIRST)).result is ActionResult.DONE
        assert target.read(path) == CONTENT
    assert b"".join([chunk async for chunk in remote.read(path)]) == CONTENT
    with pytest.raises(HostReadError, match="nothing"):
        [chunk async for chunk in remote.read(f"{target.directory}/nothing")]


SCENARIOS: list[Callable[[ScenarioHost], Awaitable[None]]] = [
    probe_returns_exit_status,
    action_returns_its_outcome,
    action_runs_once_per_attempt,
    action_without_settle_raises,
    settle_waits_for_action_of_vanished_laptop,
    older_attempt_is_fenced,
    second_laptop_with_same_attempt_number_is_fenced,
    killed_action_runs_again_only_in_later_attempt,
    push_is_all_or_nothing,
]


@pytest.mark.parametrize("scenario", SCENARIOS)
async def test_scenario_on_real_host(
    scenario: Callable[[ScenarioHost], Awaitable[None]], sshd: Sshd, tmp_path: Path
) -> None:
    async with ssh_site(sshd, tmp_path) as site:
        await scenario(RealScenarioHost(site))


@pytest.mark.parametrize("scenario", SCENARIOS)
def test_scenario_on_simulated_host(
    scenario: Callable[[ScenarioHost], Awaitable[None]], monkeypatch: pytest.MonkeyPatch
) -> None:
    async def slow(world: World, host: SimHost, call: ScriptCall) -> int:
        await asyncio.sleep(1.5)
        return 6

    async def failing(world: World, host: SimHost, call: ScriptCall) -> int:
        call.print_line("why")
        return 9

    monkeypatch.setitem(host_scripts.ACTIONS, "slow.sh", slow)
    monkeypatch.setitem(host_scripts.ACTIONS, "failing.sh", failing)

    async def run_scenario() -> None:
        await scenario(SimScenarioHost())

    run_in_virtual_time(run_scenario())
