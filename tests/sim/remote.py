"""One laptop's connection to a simulated host: ``ports.Remote`` with fault injection."""

import asyncio
import hashlib
import math
from collections.abc import AsyncIterator, Sequence
from dataclasses import replace
from functools import partial

from orchestrator.core.model.outcome import (
    MAX_OUTPUT_BYTES,
    ActionOutcome,
    ActionResult,
    Command,
    Failure,
    Output,
    SettleResult,
)
from orchestrator.ports import HostReadError, Progress, PushSource
from tests.sim.actions import NO_FAULT, ActionFault, ScriptCall, SubmittedAction
from tests.sim.faults import Fault, FaultKind, LaptopLink
from tests.sim.host import STATE, SimHost
from tests.sim.host_scripts import ACTIONS, SimScript, UnknownCommandError, now_s
from tests.sim.manual import MANUAL_ACTIONS, MANUAL_PROBES
from tests.sim.pod_scripts import POD_ACTIONS, POD_PROBES
from tests.sim.probes import PROBES
from tests.sim.put_back import PUT_BACK_ACTIONS, PUT_BACK_PROBES
from tests.sim.undo_actions import UNDO_ACTIONS
from tests.sim.undo_probes import UNDO_PROBES
from tests.sim.world import World

RECONNECT_S, HEARTBEAT_S, LATENCY_S = 30.0, 15.0, 0.05
JOIN_S, GRACE_S = 20.0, 60.0
VERDICT_S = 8.0
SLOW_S = 100.0
"""Longer than the heartbeat timeout before a takeover, so a late action still runs when the next laptop settles."""


class SimRemote:
    """Implement ``ports.Remote``. The laptop's link counts the calls and injects the faults."""

    def __init__(self, world: World, host: SimHost, link: LaptopLink) -> None:
        self._world = world
        self._host = host
        self._link = link
        self._run = ""
        self._waiting_since_s = math.inf
        self._heartbeat: asyncio.Task[None] | None = None

    @property
    def name(self) -> str:
        return self._host.name

    @property
    def is_unreachable(self) -> bool:
        """A stand-in for the liveness monitor's verdict."""
        self._track_silence()
        return now_s() - self._waiting_since_s >= VERDICT_S

    # --- the five operations ----------------------------------------------------------------------------

    async def query(self, command: Command) -> Output:
        self._link.count_round_trip(self.name)
        return await self._probe(command)

    async def _probe(self, command: Command) -> Output:
        if _crashes_laptop(await self._start_call("look", command.argv[0])):
            await self._link.crash()
        handler = _find_handler(command, PROBES, UNDO_PROBES, MANUAL_PROBES, PUT_BACK_PROBES, POD_PROBES)
        self._world.checker.record_command(command.words, self._link.is_planned(command))
        if not await self._wait_until_reachable():
            return Output(None, failure=Failure.UNREACHABLE, detail=f"{self.name} does not respond")
        await asyncio.sleep(LATENCY_S)
        call = ScriptCall(command.argv[1:], values=command.values)
        code = await handler(self._world, self._host, call)
        output = Output(code, "".join(f"{line}\n" for line in call.output).encode())
        return await self._world.byzantine.probe(self.name, command, output) if self._world.byzantine else output

    async def run_action(self, step: str, attempt: str, command: Command) -> ActionOutcome:
        return (await self.run_actions(attempt, ((step, command),)))[0]

    async def run_actions(
        self, attempt: str, actions: Sequence[tuple[str, Command]], query: Command | None = None, on_done=None
    ) -> tuple[ActionOutcome, ...]:
        """Run a batch of actions and an optional probe.

        Each action and the probe count as separate calls, so that each can have a fault. A laptop that crashes at any
        of the actions has already submitted the whole batch.
        """
        faults = [await self._start_call("act", step) for step, _ in actions]
        self._link.count_round_trip(self.name)
        batch = []
        for (step, command), fault in zip(actions, faults, strict=True):
            self._world.checker.record_command(command.words, self._link.is_planned(command))
            handler = partial(
                _find_handler(command, ACTIONS, UNDO_ACTIONS, MANUAL_ACTIONS, PUT_BACK_ACTIONS, POD_ACTIONS),
                self._world,
                self._host,
            )
            action_fault = _action_fault(fault) if fault else NO_FAULT
            batch.append(SubmittedAction(self._make_call(attempt, step, command), command, handler, action_fault))
        if fatal := next((fault for fault in faults if fault and fault.kind.crashes_laptop), None):
            if fatal.kind is not FaultKind.LOST and self._host.responds:
                self._host.actions.start(batch)
            await self._link.crash()
        if not await self._wait_until_reachable():
            return (ActionOutcome(ActionResult.LOST, detail=f"{self.name} does not respond"),)
        await asyncio.sleep(LATENCY_S)
        if self._world.byzantine and (
            forged := await self._world.byzantine.action_outcomes(self.name, [command for _, command in actions])
        ):
            return forged
        outcomes = await self._start_and_join(batch, on_done)
        if query and len(outcomes) == len(actions) and outcomes[-1].result is ActionResult.DONE:
            output = await self._probe(query)
            if output.failure:
                outcomes = await self._start_and_join(batch)
            else:
                outcomes = (*outcomes[:-1], replace(outcomes[-1], query_output=output))
        self._world.checker.check()
        for fault in faults:
            await self._link.receive_response("act", fault)
        return outcomes

    async def _start_and_join(self, batch: Sequence[SubmittedAction], on_done=None) -> tuple[ActionOutcome, ...]:
        """Start the actions and wait for them. Resubmit them while an outcome is missing, which is harmless."""
        deadline_s = now_s() + sum(action.command.timeout_s for action in batch) + GRACE_S
        while now_s() < deadline_s:
            if not await self._wait_until_reachable():
                return (ActionOutcome(ActionResult.LOST, detail=f"{self.name} does not respond"),)
            self._host.actions.start(batch)
            outcomes: list[ActionOutcome] = []
            while outcome := await self._host.actions.join(batch[len(outcomes)].call, JOIN_S):
                outcomes.append(outcome)
                if outcome.result is not ActionResult.DONE or len(outcomes) == len(batch):
                    return tuple(outcomes)
                if on_done:
                    on_done(len(outcomes))
        detail = f"{batch[0].call.step} did not end within {GRACE_S:g} s after its time limit"
        return (ActionOutcome(ActionResult.LOST, detail=detail),)

    async def push(
        self, source: PushSource, path: str, sha256: str, attempt: str, progress: Progress | None = None
    ) -> ActionOutcome:
        fault = await self._start_call("push", path.rpartition("/")[2])
        fault = fault if _crashes_laptop(fault) else None
        if fault and fault.kind is FaultKind.LOST:
            await self._link.crash()
        call = self._make_call(attempt, "", Command(()))
        if not await self._wait_until_reachable():
            return ActionOutcome(ActionResult.LOST, detail=f"{self.name} does not respond")
        try:
            content = b"".join([chunk async for chunk in source.chunks(0)])
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))
        if self._host.actions.is_fenced(call):
            return ActionOutcome(
                ActionResult.FENCED,
                detail=f"attempt {self._host.actions.newest_attempt(self._run)} has taken over this host",
            )
        sha256 = sha256 or hashlib.sha256(content).hexdigest()
        if self._host.disk.is_file(path) and self._host.disk.sha256(path) == sha256:
            if fault:
                await self._link.crash()
            return ActionOutcome(ActionResult.DONE, 0)
        return await self._send(call, path, content, sha256, fault)

    async def _send(
        self, call: ScriptCall, path: str, content: bytes, sha256: str, fault: Fault | None
    ) -> ActionOutcome:
        disk, part = self._host.disk, f"{path}.part.{call.attempt}.1"
        for older in [
            candidate
            for candidate in disk.files_under(path.rpartition("/")[0])
            if candidate.startswith(f"{path}.part.")
        ]:
            disk.move(older, part)
        disk.write(part, content[: len(content) // 2])
        if fault and fault.kind is FaultKind.DIED:
            await self._link.crash()
        await asyncio.sleep(LATENCY_S)
        disk.write(part, content, synced=False)
        acts, action_fault = self._host.actions, _action_fault(fault) if fault else NO_FAULT
        finishing = acts.spawn(acts.finish_upload(call, path, sha256, action_fault))
        if fault:
            await self._link.crash()
        await asyncio.wait({finishing})
        while finishing.cancelled() and await self._wait_until_reachable():
            finishing = acts.spawn(acts.finish_upload(call, path, sha256))
            await asyncio.wait({finishing})
        return (
            ActionOutcome(ActionResult.LOST, detail=f"{self.name} has gone")
            if finishing.cancelled()
            else finishing.result()
        )

    async def read(self, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> AsyncIterator[bytes]:
        if _crashes_laptop(await self._start_call("read", path.rpartition("/")[2])):
            await self._link.crash()
        if not await self._wait_until_reachable() or not self._host.disk.is_file(path):
            raise HostReadError(f"{self.name}: cannot read {path}")
        content = self._host.disk.read(path)
        yield self._world.byzantine.read(self.name, content) if self._world.byzantine else content

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        fault = await self._start_call("settle", attempt)
        if fault and fault.kind.crashes_laptop:
            if fault.kind is not FaultKind.LOST and self._host.responds:
                self._host.actions.spawn(self._settle_late(run, attempt, _action_fault(fault)))
            await self._link.crash()
        self._run = run
        if not await self._wait_until_reachable():
            return SettleResult(failure=Failure.UNREACHABLE, detail=f"{self.name} does not respond")
        settled = await self._host.actions.settle(run, attempt, wait_s)
        if self._world.byzantine:
            settled = self._world.byzantine.settle(self.name, settled)
        if settled.ok:
            self._touch_heartbeat(create=True)
            self._heartbeat = asyncio.create_task(self._send_heartbeats(attempt))
            self._link.add_heartbeat(self._heartbeat)
        return settled

    def warm_up(self) -> None:
        """Do nothing: a simulated call needs no preparation."""

    async def close(self) -> None:
        if self._heartbeat:
            self._heartbeat.cancel()

    # --- helpers ----------------------------------------------------------------------------------------

    def _make_call(self, attempt: str, step: str, command: Command) -> ScriptCall:
        if not self._run:
            raise RuntimeError(f"{self.name}: a step or a push needs a settle first")
        return ScriptCall(command.argv[1:], STATE, self._run, attempt, step, values=command.values)

    async def _start_call(self, verb: str, what: str) -> Fault | None:
        """Start a call and return its fault. If the fault is a reboot or a lost connection, schedule it instead."""
        fault = await self._link.start_call(verb, self.name, what)
        if fault is None or fault.kind not in (FaultKind.REBOOTS, FaultKind.UNREACHABLE):
            return fault
        self._link.keep_detached(asyncio.create_task(self._disrupt_host(fault)))
        return None

    async def _disrupt_host(self, fault: Fault) -> None:
        await asyncio.sleep(fault.after_s)
        if fault.kind is FaultKind.REBOOTS:
            self._host.reboot(now_s())
            return
        self._host.is_reachable = False
        await asyncio.sleep(fault.for_s)
        self._host.is_reachable = True

    async def _wait_until_reachable(self) -> bool:
        """Wait up to ``RECONNECT_S`` seconds for an unreachable host. Return True if the host is reachable."""
        deadline_s = now_s() + RECONNECT_S
        self._track_silence()
        while not self._host.responds and now_s() < deadline_s:
            await asyncio.sleep(0.5)
        self._track_silence()
        return self._host.responds

    def _track_silence(self) -> None:
        self._waiting_since_s = math.inf if self._host.responds else min(self._waiting_since_s, now_s())

    async def _settle_late(self, run: str, attempt: str, action_fault: ActionFault) -> None:
        await asyncio.sleep(action_fault.slow_s)
        if action_fault.after_settle_s is not None:
            await self._host.actions.settled.wait()
        await self._host.actions.settle(run, attempt, RECONNECT_S)

    async def _send_heartbeats(self, attempt: str) -> None:
        while self._host.actions.newest_attempt(self._run) == attempt:
            await asyncio.sleep(HEARTBEAT_S)
            if (
                self._host.responds
                and not self._link.is_asleep
                and self._host.actions.newest_attempt(self._run) == attempt
            ):
                self._touch_heartbeat(create=False)

    def _touch_heartbeat(self, *, create: bool) -> None:
        run_lock, alive = f"{STATE}/claim", f"{STATE}/alive"
        if f'"run":"{self._run}"' not in self._host.disk.text(run_lock):
            return
        if create:
            self._host.disk.write(alive, "")
        if self._host.disk.is_file(alive):
            self._host.alive_at_s = now_s()


def _find_handler(command: Command, *registries: dict[str, SimScript]) -> SimScript:
    for registry in registries:
        if handler := registry.get(command.argv[0]):
            return handler
    raise UnknownCommandError(" ".join(command.argv))


def _crashes_laptop(fault: Fault | None) -> bool:
    return fault is not None and fault.kind.crashes_laptop


def _action_fault(fault: Fault) -> ActionFault:
    """Return the effect that a call's fault has on the action on the host."""
    match fault.kind:
        case FaultKind.LATE:
            return ActionFault(slow_s=SLOW_S, slow_at=fault.at)
        case FaultKind.AFTER_SETTLE:
            return ActionFault(after_settle_s=fault.after_s)
        case FaultKind.DIED:
            return ActionFault(dies_at=fault.at)
        case FaultKind.FULL:
            return ActionFault(full_at=fault.at)
        case FaultKind.HANGS:
            return ActionFault(slow_s=fault.for_s)
    return NO_FAULT
