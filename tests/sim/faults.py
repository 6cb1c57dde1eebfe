"""Fault injection between a laptop and its hosts: what fails, and at which call."""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum
from typing import Any

from orchestrator.core.model.call import Exec, Script
from orchestrator.core.model.hooks import Hook
from orchestrator.core.model.outcome import Command
from orchestrator.core.model.plan import Plan, Reboot
from orchestrator.core.runs.parked_pods import GONE_SCRIPT, PARKED_SCRIPT
from orchestrator.core.runs.sweeps import sweep_steps


class FaultKind(StrEnum):
    """What goes wrong in a call: the laptop crashes, or the host or the laptop suffers another fault."""

    LOST = "lost"  # the call never reaches the host
    DONE = "done"  # the host runs the call, but no laptop receives the response
    LATE = "late"  # the call is still running when the next laptop settles
    AFTER_SETTLE = "late after settle"  # the call starts after the next laptop has settled
    DIED = "died"  # the action is killed partway
    REBOOTS = "host reboots"
    UNREACHABLE = "host unreachable"  # temporarily
    HANGS = "action hangs"  # temporarily, or until its timeout
    FULL = "disk is full"  # the action fails partway
    SLEEPS = "laptop sleeps"  # temporarily, before the call or before an action's response

    @property
    def crashes_laptop(self) -> bool:
        return self in CRASHES


CRASHES = (FaultKind.LOST, FaultKind.DONE, FaultKind.LATE, FaultKind.AFTER_SETTLE, FaultKind.DIED)


@dataclass(frozen=True, slots=True)
class Fault:
    """The kind and timing of one call's fault.

    ``at`` is the number of the pause in which the action dies or is delayed. ``after_s`` is the delay from the settle
    or the call until the fault takes effect. ``for_s`` is how long a host is unreachable, an action hangs or a laptop
    sleeps.
    """

    kind: FaultKind
    at: int = 1
    after_s: float = 0.0
    for_s: float = 90.0

    def delays_response(self, verb: str) -> bool:
        """Return True if the laptop sleeps after it has requested an action, rather than before."""
        return verb == "act" and self.kind is FaultKind.SLEEPS and self.at == 2


Faults = Mapping[int, Fault]
"""The faults of one laptop, by zero-based call number."""


@dataclass(frozen=True, slots=True)
class CallRecord:
    """The record of one call to a host."""

    verb: str
    host: str
    name: str


OUTSIDE_THE_PLAN = (
    PARKED_SCRIPT,
    "stat",
    "claim/end_heartbeat.sh",
    "observe/head.sh",
    "observe/host.sh",
    "observe/host_pods.sh",
    "observe/nodes.sh",
    "workers/is_api_reachable.sh",  # `restart-workers` also asks before it has a plan
    "observe/files.sh",
    "observe/is_finished.sh",
    "observe/last_words.sh",
    "observe/leftovers.sh",
    "observe/run.sh",
    "observe/stored_data.sh",
)
"""Commands that no plan lists. They read a run's state, its leftover files and the size and checksum of a relayed
file, or stop an attempt's heartbeat."""


@dataclass(slots=True)
class LaptopLink:
    """One laptop's link to the hosts, which records the calls in order and injects their faults."""

    faults: Faults = field(default_factory=dict)
    calls: list[CallRecord] = field(default_factory=list)
    phase: str = ""
    round_trips: dict[tuple[str, str], set[float]] = field(default_factory=dict)  # start times, by phase and host
    is_disconnected: bool = False
    sleeps_until_s: float = 0.0
    _laptop: asyncio.Future[Any] | None = None
    _heartbeats: list[asyncio.Task[None]] = field(default_factory=list)
    _detached_tasks: set[asyncio.Task[Any]] = field(default_factory=set)
    _planned_commands: frozenset[tuple[tuple[str, ...], str]] = frozenset()

    def attach_laptop(self, laptop: asyncio.Future[Any]) -> None:
        self._laptop = laptop

    def allow_plan(self, plan: Plan) -> None:
        self._planned_commands = planned_commands(plan)

    async def start_call(self, verb: str, host: str, what: str, *, awake: bool = False) -> Fault | None:
        """Record the start of a call and return its fault, if any.

        A crashed laptop blocks here forever. A laptop that falls asleep sleeps before this call or, with ``awake``,
        before the next one.
        """
        if self.is_disconnected:
            await asyncio.Event().wait()
        self.calls.append(CallRecord(verb, host, what))
        fault = self.faults.get(len(self.calls) - 1)
        if fault and fault.kind is FaultKind.SLEEPS and not fault.delays_response(verb):
            self.sleeps_until_s = self.now_s() + fault.for_s
        if not awake:
            await self._sleep_until_awake()
        return fault

    def count_round_trip(self, host: str) -> None:
        """Count a round trip to a host. Requests that start at the same time count once."""
        self.round_trips.setdefault((self.phase, host), set()).add(self.now_s())

    async def receive_response(self, verb: str, fault: Fault | None) -> None:
        """Receive an action's response. A laptop that fell asleep after the request receives it on waking."""
        if fault and fault.delays_response(verb):
            self.sleeps_until_s = self.now_s() + fault.for_s
            await self._sleep_until_awake()

    async def _sleep_until_awake(self) -> None:
        while self.is_asleep:
            await asyncio.sleep(self.sleeps_until_s - self.now_s())

    @staticmethod
    def now_s() -> float:
        return asyncio.get_running_loop().time()

    @property
    def is_asleep(self) -> bool:
        return self.now_s() < self.sleeps_until_s

    async def crash(self) -> None:
        """Kill the laptop's process and all its tasks."""
        self.disconnect()
        if self._laptop:
            self._laptop.cancel()
        await asyncio.Event().wait()

    def disconnect(self) -> None:
        self.is_disconnected = True
        for task in self._heartbeats:
            task.cancel()

    def add_heartbeat(self, task: asyncio.Task[None]) -> None:
        self._heartbeats.append(task)

    def keep_detached(self, task: asyncio.Task[Any]) -> None:
        """Hold a reference to a task that outlives the laptop."""
        self._detached_tasks.add(task)
        task.add_done_callback(self._detached_tasks.discard)

    def is_planned(self, command: Command) -> bool:
        """Return True if the plan lists this command, or if the command is of a kind that no plan lists."""
        if _without_pods(command) in self._planned_commands or command.argv[0] in OUTSIDE_THE_PLAN:
            return True
        if command.values.get("hash_at", "").isdecimal() and _at_any_revision(command) in self._planned_commands:
            return True
        if command.argv[:2] == ("sh", "-c") and command.argv[2].startswith("exit "):
            return True  # records the exit status of a hook on the laptop
        return command.argv == ("true",)


def _at_any_revision(command: Command) -> tuple[tuple[str, ...], str]:
    """Mask the revision, which a probe that hashes the members in turn learns only from the first member."""
    return replace(command, values={**command.values, "hash_at": "REVISION"}).words, command.script


def _without_pods(command: Command) -> tuple[tuple[str, ...], str]:
    """Drop the pods that the engine names when it knows them."""
    if command.argv[0] == "down/workloads.sh":
        return replace(command, values={**command.values, "chosen": ""}).words, command.script
    if command.argv[0] == GONE_SCRIPT:
        return replace(command, argv=command.argv[:1]).words, command.script
    return command.words, command.script


def planned_commands(plan: Plan) -> frozenset[tuple[tuple[str, ...], str]]:
    """Return every command line that a plan lists, with the text of its script."""
    commands: set[tuple[tuple[str, ...], str]] = set()
    for phase in plan.phases:
        probes = [phase.requires, phase.barrier]
        probes += [probe for step in phase.steps for probe in (step.requires, step.done_if, step.awaits)]
        calls: list[Exec | Script | Hook] = [query.call for probe in probes if probe for query in probe.looks]
        calls += [query.call for query in phase.queries]
        if phase.barrier:
            hosts = {query.host for query in phase.barrier.looks}
            calls += [step.act for host in hosts for step in sweep_steps(plan, phase.barrier, host)]
        hashing = (query for probe in probes if probe and probe.in_turn for query in probe.looks)
        commands |= {_at_any_revision(plan.command(query.call)) for query in hashing}
        for step in phase.all_steps:
            match step.act:
                case Exec() | Script() | Hook():
                    calls.append(step.act)
                case Reboot():
                    calls.append(step.act.call)
        for call in calls:
            command = plan.command(call)
            commands.add(_without_pods(command))
    return frozenset(commands)
