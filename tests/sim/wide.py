"""A restore of many workers over a modelled link, with the product's engine, gate and liveness monitor.

The masters and the first two workers are simulated hosts. The others are stand-ins, which only respond or time out.
"""

import asyncio
import json
import zlib
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import Any, cast
from unittest.mock import AsyncMock

from orchestrator.adapters.clock import SystemClock
from orchestrator.adapters.liveness import LivenessMonitor, LoginStage, State, WatchedPeer
from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.screen.reporters import QuietReporter
from orchestrator.adapters.templates import read_templates
from orchestrator.adapters.uplink import Priority, UplinkGate
from orchestrator.app.runs.workers import RunWorkers
from orchestrator.app.session.cluster import Cluster
from orchestrator.app.session.host_pods import read_host_pods
from orchestrator.core.inventory.declared import Restart
from orchestrator.core.model.outcome import ActionOutcome, ActionResult, Command, Failure, Output, SettleResult
from orchestrator.core.runs.result import RunResult
from orchestrator.core.scripts import FUNCTION_TEMPLATES
from orchestrator.core.timeouts import SILENT_S
from orchestrator.distros import KUBLR
from orchestrator.engine.coordinator import Coordinator
from orchestrator.engine.deadline import SharedDeadline
from orchestrator.engine.hooks import HookRunner
from orchestrator.errors import HaltedError
from orchestrator.ports import Connections, PushSource, Remote
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.sim.cluster import RUN, SNAPSHOT_FILE, make_plan, make_world
from tests.sim.faults import LaptopLink
from tests.sim.host import VendorBehaviour
from tests.sim.host_scripts import now_s
from tests.sim.remote import SimRemote
from tests.support import builders
from tests.support.facts_text import facts_text

ROUND_TRIP_S = 0.1
LOGIN_BYTES = 4000
"""A key exchange, a signature and the test of sudo."""
CALL_BYTES = 400
"""A new channel, and the lines around a call's values."""
RESTART_S = 10.0
_SILENCE = Output(None, failure=Failure.UNREACHABLE, detail="no response in time")
_LEASE = {"kind": "Lease", "metadata": {"name": "any"}, "spec": {"renewTime": "2100-01-01T00:00:00.000000Z"}}
_NODE = {"kind": "Node", "metadata": {"name": "any"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}}
_READY_NODE = Output(0, facts_text({"served_lease": json.dumps(_LEASE), "served_node": json.dumps(_NODE)}).encode())
_ANSWERS = {
    "observe/host.sh": Output(0, facts_text({"hostname": "worker"}).encode()),
    "observe/host_pods.sh": Output(0, facts_text({"running": "", "ended": ""}).encode()),
    "workers/is_restarted.sh": Output(0, b"1\n"),
}


@cache
def _compressed_bytes(script: str) -> int:
    return len(zlib.compress(script.encode()))


@cache
def _functions() -> str:
    templates = read_templates()
    return "\n".join(templates[name] for name in (*FUNCTION_TEMPLATES, "act.sh"))


@dataclass
class Wire:
    """The laptop's uplink: one queue without priorities, behind the product's gate. A host gets each script once."""

    bytes_per_s: float
    gate: UplinkGate = field(default_factory=UplinkGate)
    _free_at_s: float = 0.0
    _known: set[tuple[str, str]] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.monitor = LivenessMonitor(self.gate)

    def is_held_up(self, host: str) -> bool:
        return self.gate.is_waiting(host) and not self.monitor.is_suspect(host)

    def call_bytes(self, host: str, command: Command) -> int:
        size_bytes = CALL_BYTES + sum(map(len, command.values.values()))
        if (host, command.script) not in self._known:
            self._known.add((host, command.script))
            size_bytes += _compressed_bytes(command.script)
        return size_bytes

    async def send(self, host: str, size_bytes: int, *, is_heard: bool = True) -> None:
        ticket = await self.gate.admit(host, size_bytes, _priority(host))
        await self.carry(size_bytes)
        if is_heard:
            self.gate.confirm(ticket)

    async def carry(self, size_bytes: int) -> None:
        self._free_at_s = max(self._free_at_s, now_s()) + size_bytes / self.bytes_per_s
        await asyncio.sleep(self._free_at_s + ROUND_TRIP_S - now_s())


def _priority(host: str) -> Priority:
    return Priority.MASTER if host.startswith("master") else Priority.WORKER


class StandInWorker:
    async def query(self, command: Command) -> Output:
        return _ANSWERS.get(command.argv[0], Output(0))

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        return SettleResult()

    async def run_actions(self, *_: object) -> tuple[ActionOutcome, ...]:
        await asyncio.sleep(RESTART_S)
        return (ActionOutcome(ActionResult.DONE, 0),)


@dataclass
class WiredRemote:
    """Sends each call over the wire first. The host receives the call named ``hangs_at``, and then freezes."""

    name: str
    host: Any
    wire: Wire
    hangs_at: str = ""
    is_hung: bool = False
    _closed: asyncio.Event = field(default_factory=asyncio.Event)

    def __post_init__(self) -> None:
        self.peer = WatchedPeer(self.name, True, self, priority=_priority(self.name))

    @property
    def is_unreachable(self) -> bool:
        return self.peer.state is State.UNREACHABLE

    async def ping(self) -> bool:
        await self.wire.carry(CALL_BYTES)
        if self.is_hung:
            await self._closed.wait()
            return False
        self.wire.monitor.on_bytes(self.peer)
        return True

    def is_open(self) -> bool:
        return not self._closed.is_set()

    def abort(self) -> None:
        self._closed.set()

    def login_stage(self) -> LoginStage:
        """Only a hung host needs a new login, which then gets no response."""
        assert self.is_hung
        return LoginStage.DIALING

    async def deliver(self, what: str, size_bytes: int) -> None:
        with self.wire.monitor.watching(self.name):
            await self.wire.send(self.name, size_bytes, is_heard=not self.is_hung)
            self.is_hung |= what == self.hangs_at
            if self.is_hung:
                await asyncio.Event().wait()
        self.wire.monitor.on_bytes(self.peer)

    async def _deliver_command(self, command: Command) -> None:
        await self.deliver(command.argv[0], self.wire.call_bytes(self.name, command))

    async def query(self, command: Command) -> Output:
        try:
            async with self.wire.gate.timeout(self.name, command.timeout_s):
                await self._deliver_command(command)
        except TimeoutError:
            return _SILENCE
        if command.argv[0] == "workers/is_node_ready.sh":
            return _READY_NODE
        return cast(Output, await self.host.query(command))

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        await self._deliver_command(Command(("settle",), script=_functions()))
        return cast(SettleResult, await self.host.settle(run, attempt, wait_s))

    async def run_action(self, step: str, attempt: str, command: Command) -> ActionOutcome:
        return (await self.run_actions(attempt, ((step, command),), None, None))[0]

    async def run_actions(
        self, attempt: str, actions: Sequence[tuple[str, Command]], query: Command | None, on_done: object
    ) -> tuple[ActionOutcome, ...]:
        await self.deliver("act", sum(self.wire.call_bytes(self.name, command) for _, command in actions))
        return tuple(await self.host.run_actions(attempt, actions, query, on_done))

    async def push(self, source: PushSource, *arguments: object) -> ActionOutcome:
        await self.deliver("push", source.size_bytes)
        return cast(ActionOutcome, await self.host.push(source, *arguments))

    def read(self, *arguments: object) -> AsyncIterator[bytes]:
        return cast(AsyncIterator[bytes], self.host.read(*arguments))

    def warm_up(self) -> None:
        """Do nothing: a modelled call needs no preparation."""


@dataclass(frozen=True)
class WideResult:
    """``unknown`` has the workers that the plan lacks, and ``planned_s`` says when the others had responded."""

    result: RunResult
    unknown: set[str]
    planned_s: float
    violations: list[str]


def restore_wide(
    workers: int, mbit_s: float, *, dead: Sequence[str] = (), hanging: Mapping[str, str] | None = None
) -> WideResult:
    """Restore with parked pods, in batches of a tenth. ``hanging`` has the first call that a host does not answer."""
    return run_in_virtual_time(_restore(workers, Wire(mbit_s * 1e6 / 8), set(dead), hanging or {}))


async def _restore(workers: int, wire: Wire, dead: set[str], hanging: Mapping[str, str]) -> WideResult:
    batch = max(2, workers // 10)
    inventory = builders.inventory(3, workers, restart=Restart.SERVICES, batch=batch)
    world = make_world(VendorBehaviour(has_pods=True, parks=True, idle=True), builders.inventory(3, 2, batch=batch))
    world.start_ticking()
    link = LaptopLink()
    hosts = {name: SimRemote(world, host, link) for name, host in world.hosts.items()}
    remotes = {
        host.name: WiredRemote(host.name, hosts.get(host.name) or StandInWorker(), wire, hanging.get(host.name, ""))
        for host in inventory.hosts
    }

    async def log_in(names: Sequence[str], are_needed: bool) -> Connections:
        for name in names:
            if name in dead:
                await asyncio.sleep(SILENT_S)
                return Connections(failures={name: _SILENCE})
            await remotes[name].deliver("login", LOGIN_BYTES)
            wire.monitor.add(remotes[name].peer)
            wire.monitor.on_bytes(remotes[name].peer)
        return Connections({name: cast(Remote, remotes[name]) for name in names})

    clock = VirtualClock()
    cluster = Cluster(inventory, KUBLR, builders.scripts(), Connections(), cast(SystemClock, clock), QuietReporter())
    cluster.log_in = log_in
    cluster.deadline = SharedDeadline(remotes=cluster.remotes, is_held_up=wire.is_held_up)
    await cluster.connect(remotes)
    await cluster.observe([host.name for host in inventory.workers])
    await read_host_pods(cluster)
    planned_s = now_s()
    unknown = set(cluster.connections.failures)

    plan = make_plan.__wrapped__(inventory, RUN, manual=True, parks=True)
    plan = plan.model_copy(update={"host_keys": dict.fromkeys(cluster.remotes, "SHA256:key")})
    world.checker.register_plan(plan)
    link.allow_plan(make_plan(builders.inventory(3, 2, restart=Restart.SERVICES), RUN, manual=True, parks=True))
    coordinator = Coordinator(
        plan=plan,
        attempt="1-000001",
        remotes=cluster.remotes,
        clock=clock,
        journal=cast(Any, _NoJournal()),
        reporter=cluster.reporter,
        plan_source=BytesSource(b"{}"),
        open_source=AsyncMock(return_value=BytesSource(SNAPSHOT_FILE)),
        confirm_pause=AsyncMock(),
        hooks=HookRunner(plan, "1-000001", cluster.remotes, clock, AsyncMock(), frozenset()),
        workers=RunWorkers(cluster, plan),
        deadline=cluster.deadline,
    )
    await asyncio.sleep(10 - now_s() % 10)  # the simulated hosts act on whole seconds, which would blur the outage
    try:
        await coordinator.run()
    except HaltedError:
        if not coordinator.result.has_only_leftovers:
            raise
    return WideResult(coordinator.result, unknown, planned_s, list(world.checker.violations))


class _NoJournal:
    def write(self, kind: str, **fields: object) -> None:
        """Keep nothing. A mock would record every call."""
