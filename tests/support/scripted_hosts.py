"""The real coordinator on small hand-made plans, in virtual time, with stand-ins for the hosts' connections."""

import asyncio
import json
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from functools import cache
from unittest.mock import AsyncMock, Mock

from orchestrator.core.model.call import Exec
from orchestrator.core.model.outcome import (
    ActionOutcome,
    ActionRecord,
    ActionResult,
    ActionState,
    Failure,
    Output,
    SettleResult,
)
from orchestrator.core.model.plan import Phase, Plan, Probe, Query, Step
from orchestrator.core.model.step_name import PhaseName
from orchestrator.core.runs.result import RunResult
from orchestrator.engine.coordinator import Coordinator
from orchestrator.engine.hooks import HookRunner
from orchestrator.engine.stop import StopState
from tests.sim.clock import VirtualClock, run_in_virtual_time
from tests.support import builders

MASTERS = ("master-1", "master-2", "master-3")
WORKERS = ("worker-1", "worker-2", "worker-3", "worker-4", "worker-5")
RESTART = "workers.restart"
_NO_NODES = json.dumps({"columnDefinitions": [{"name": "Name"}, {"name": "Status"}], "rows": []})
READY = {"readyz": "ok", "nodes": f"{_NO_NODES}\n200"}
ATTEMPT = "2-a1b2c3"
NEWER_ATTEMPT = "3-d4e5f6"

YES = Output(0)
NO = Output(1)
BROKEN = Output(127)
SILENT = Output(None, failure=Failure.UNREACHABLE)

DONE = ActionOutcome(ActionResult.DONE, 0)
FAILED = ActionOutcome(ActionResult.FAILED, 1)
LOST = ActionOutcome(ActionResult.LOST)
FENCED = ActionOutcome(ActionResult.FENCED)


def probe(hosts: Iterable[str] = MASTERS, **fields) -> Probe:
    return Probe(looks=tuple(Query(host=host, call=Exec(argv=("true",))) for host in hosts), poll_s=1, **fields)


def steps(name: str, hosts: Iterable[str] = MASTERS, **fields) -> tuple[Step, ...]:
    fields.setdefault("act", Exec(argv=("true",)))
    return tuple(Step(id=f"{name}/{host}", host=host, title=name, **fields) for host in hosts)


def phase(its_steps: tuple[Step, ...], **fields) -> Phase:
    name = PhaseName(its_steps[0].name.partition(".")[0])
    return Phase(name=name, title=name, steps=its_steps, **fields)


@cache
def _base_plan() -> Plan:
    return builders.plan(builders.inventory(len(MASTERS), len(WORKERS)))


@dataclass
class ScriptedHost:
    """A stand-in for a connection. Queries get the ``answers`` in order, and the last answer repeats."""

    answers: list[Output] = field(default_factory=lambda: [YES])
    outcomes: dict[str, ActionOutcome] = field(default_factory=dict)
    settled: SettleResult = field(default_factory=SettleResult)
    pushed: ActionOutcome = DONE
    newest_attempt: str = ATTEMPT
    action_s: float = 1
    on_action: Callable[[], None] = lambda: None
    started_at_s: dict[str, float] = field(default_factory=dict)
    commands: list[tuple[str, ...]] = field(default_factory=list)

    def add_marker(self, step: str, exit_code: int = 0) -> None:
        """Record that an earlier attempt has run the step."""
        self.settled = SettleResult((*self.settled.records, ActionRecord(step, 1, ActionState.ENDED, exit_code)))

    @property
    def is_unreachable(self):
        return self.answers == [SILENT]

    def warm_up(self):
        pass

    async def settle(self, run, attempt, wait_s):
        return self.settled

    async def push(self, source, path, sha256, attempt):
        return self.pushed

    async def read(self, path, max_bytes):
        yield self.newest_attempt.encode()

    async def query(self, command):
        return self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]

    async def run_action(self, name, attempt, command):
        self.commands.append(command.argv)
        self.started_at_s[name] = VirtualClock().monotonic()
        await asyncio.sleep(self.action_s)
        self.on_action()
        return self.outcomes.get(name, DONE)

    async def run_actions(self, attempt, actions, query, on_done):
        outcomes = []
        for name, command in actions:
            outcomes.append(await self.run_action(name, attempt, command))
            if outcomes[-1] != DONE:
                break
        return outcomes


class ScriptedCluster:
    def __init__(self) -> None:
        self.hosts = {name: ScriptedHost() for name in (*MASTERS, *WORKERS)}
        self.plan = _base_plan()
        self.stop = StopState()
        self.journal = Mock()
        self.reporter = Mock()
        self.before_outage = None
        self.verify_api = None
        self.workers = AsyncMock(
            role_of=lambda _: None, may_have_left=lambda _: False, **{"examine.return_value": None}
        )
        self.result = RunResult()
        self.confirms_pause = True

    def run(self, *phases: Phase) -> None:
        coordinator = Coordinator(
            plan=self.plan.model_copy(update={"phases": phases}),
            attempt=ATTEMPT,
            remotes=self.hosts,
            clock=VirtualClock(),
            journal=self.journal,
            reporter=self.reporter,
            before_outage=self.before_outage,
            plan_source=AsyncMock(),
            open_source=AsyncMock(),
            confirm_pause=AsyncMock(return_value=self.confirms_pause),
            hooks=HookRunner(self.plan, ATTEMPT, self.hosts, VirtualClock(), AsyncMock()),
            workers=self.workers,
            verify_api=self.verify_api,
            stop=self.stop,
            result=self.result,
        )
        run_in_virtual_time(coordinator.run())

    def starts(self, step: str) -> dict[str, float]:
        """Return the second at which the step started, for each host on which it did."""
        return {name: host.started_at_s[step] for name, host in self.hosts.items() if step in host.started_at_s}

    def mark_masters(self, step: str) -> None:
        for name in MASTERS:
            self.hosts[name].add_marker(step)

    def interrupt(self) -> None:
        self.stop.signal_number = 2
