"""Actions on a simulated host, with the markers and locking of `templates/act.sh` and `templates/host.sh`."""

import asyncio
from asyncio import Lock
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from orchestrator.core.model.outcome import (
    ActionOutcome,
    ActionRecord,
    ActionResult,
    ActionState,
    Command,
    SettleResult,
)
from tests.sim.clock import VirtualClock
from tests.sim.disk import Disk

TIMED_OUT = 124
ActionBody = Callable[["ScriptCall"], Awaitable[int]]


@dataclass(slots=True)
class ScriptCall:
    """One invocation of a script: its arguments, named values, output and, for an action, its environment."""

    args: tuple[str, ...]
    state: str = ""
    run: str = ""
    attempt: str = ""
    step: str = ""
    output: list[str] = field(default_factory=list)
    pace: Callable[[], Awaitable[None]] = field(default=lambda: asyncio.sleep(0))
    starts_services: bool = False
    values: Mapping[str, str] = field(default_factory=dict)

    def __getitem__(self, name: str) -> str:
        """Return a named value of the script. List values are in ``args``."""
        return self.values[name]

    def print_line(self, line: str) -> None:
        self.output.append(line)

    async def pause(self) -> None:
        """Let time pass between two effects. A fault can interrupt the action here."""
        await self.pace()

    @property
    def run_dir(self) -> str:
        return f"{self.state}/{self.run}"


@dataclass(frozen=True, slots=True)
class ActionFault:
    """A fault of one action on its host.

    The action starts only after the next settle, or at its n-th pause it is delayed, dies or finds the disk full.
    """

    after_settle_s: float | None = None
    slow_s: float = 0.0
    slow_at: int = 1
    dies_at: int = 0
    full_at: int = 0


NO_FAULT = ActionFault()


@dataclass(frozen=True, slots=True)
class SubmittedAction:
    """One action of the batch that a laptop submits in a single call."""

    call: ScriptCall
    command: Command
    body: ActionBody
    action_fault: ActionFault = NO_FAULT


class ActionKilledError(Exception):
    """Raised if the action's process is killed."""


class DiskFullError(Exception):
    """Raised if the disk is full. The action fails and keeps its partial effects."""


class HostActions:
    """The actions, lock and markers of one host. ``boot`` shows whether a started action can still be running."""

    def __init__(self, disk: Disk, state: str, on_start: Callable[[ScriptCall], None]) -> None:
        self.disk = disk
        self._on_start = on_start
        self.state = state
        self.lock = Lock()
        self.boot = 1
        self.settled = asyncio.Event()
        self._running: dict[str, asyncio.Task[Any] | None] = {}
        self._processes: set[asyncio.Task[Any]] = set()
        self.current_action = ""

    def spawn[T](self, process: Coroutine[Any, Any, T]) -> asyncio.Task[T]:
        """Start a process on this host. The process outlives the laptop, but not a power cut."""
        task = asyncio.create_task(process)
        self._processes.add(task)
        task.add_done_callback(self._processes.discard)
        return task

    # --- the operations of host.sh ----------------------------------------------------------------------

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        deadline_s = VirtualClock().monotonic() + wait_s
        while self.lock.locked():
            if VirtualClock().monotonic() >= deadline_s:
                return SettleResult(busy_with=self.current_action or "unknown")
            await asyncio.sleep(0.5)
        lock = self.lock
        await lock.acquire()
        try:
            newest = self.newest_attempt(run) or "0"
            if newest != attempt:
                if _attempt_number(newest) >= _attempt_number(attempt):
                    return SettleResult(fenced_by=newest)
                self.write_atomically(f"{self.state}/{run}/attempt", f"{attempt}\n")
            return SettleResult(self.records(run))
        finally:
            lock.release()
            self.settled.set()
            self.settled = asyncio.Event()

    def start(self, batch: Sequence[SubmittedAction]) -> None:
        """Submit actions, which run in order. Submitting the same actions again has no effect."""
        pending = list(batch)
        if self.newest_attempt(pending[0].call.run) != pending[0].call.attempt:
            return
        while pending and self.has_begun(marker := self.marker(pending[0].call)):
            if self.disk.text(f"{marker}/exit") != "0":
                return
            del pending[0]
        for action in pending:
            self.disk.write(f"{self.marker(action.call)}/run", " ".join(action.command.words))
        if pending:
            self.spawn(self._run_batch(pending))

    async def join(self, call: ScriptCall, wait_s: float) -> ActionOutcome | None:
        """Wait for an action to finish. Return None if it has not finished after ``wait_s`` seconds."""
        marker = self.marker(call)
        deadline_s = VirtualClock().monotonic() + wait_s
        while (remaining_s := deadline_s - VirtualClock().monotonic()) > 0:
            match self._state(marker):
                case ActionState.ENDED, int(code):
                    return _outcome(code, self.disk.text(f"{marker}/log"))
                case ActionState.DIED, _ if not self.lock.locked():
                    return ActionOutcome(ActionResult.DIED, detail="it was interrupted, and did not record a result")
                case ActionState.WAITING, _ if self.newest_attempt(call.run) != call.attempt:
                    return self._fenced_outcome(call)
            if task := self._running.get(marker):
                await asyncio.wait({task}, timeout=remaining_s)
            else:
                await asyncio.sleep(0.1)
        return None

    # --- one action, as act.sh runs it ------------------------------------------------------------------

    async def _run_batch(self, batch: Sequence[SubmittedAction]) -> None:
        for action in batch:
            await self._delay_start(action.action_fault)
        lock, leaks = self.lock, False
        await lock.acquire()
        try:
            for action in batch:
                if self.is_fenced(action.call) or self.has_begun(self.marker(action.call)):
                    return
                code = await self._run_action(action)
                leaks = leaks or (action.call.starts_services and not action.command.leaves_daemon)
                if code:
                    return
        except ActionKilledError:
            return
        finally:
            self.current_action = ""
            if not leaks:  # a service that inherited the lock still holds it
                lock.release()

    async def _run_action(self, action: SubmittedAction) -> int:
        """Run one action, and write its markers before and after."""
        call, marker = action.call, self.marker(action.call)
        self.current_action = f"{call.step}/{call.attempt}"
        self._running[marker] = asyncio.current_task()
        try:
            self.write_atomically(f"{marker}/started", f"{self.boot} {int(VirtualClock().time())}")
            self._on_start(call)
            call.pace = _pacer(action.action_fault)
            code = await self._run_with_timeout(action.command.timeout_s, action.body, call)
            self.write_atomically(f"{marker}/log", "\n".join(call.output))
            self.write_atomically(f"{marker}/exit", str(code))
            return code
        finally:
            self._running.pop(marker, None)

    async def _delay_start(self, action_fault: ActionFault) -> None:
        if action_fault.after_settle_s is not None:
            await self.settled.wait()
            await asyncio.sleep(action_fault.after_settle_s)

    async def finish_upload(
        self, call: ScriptCall, path: str, sha256: str, action_fault: ActionFault = NO_FAULT
    ) -> ActionOutcome:
        """Rename an upload's part file to its final name. The rename takes the lock, but writes no marker."""
        part = f"{path}.part.{call.attempt}.1"
        await self._delay_start(action_fault)
        lock = self.lock
        await lock.acquire()
        try:
            if self.is_fenced(call):
                return self._fenced_outcome(call)
            try:
                await _pacer(action_fault)()
            except DiskFullError:
                self.disk.remove(part)
                return ActionOutcome(ActionResult.FAILED, 1, detail="No space left on device")
            if not self.disk.is_file(part):
                return ActionOutcome(ActionResult.FAILED, 1, detail=f"{part} is gone")
            self.disk.sync(part)
            self.disk.move(part, path)
            if (actual_sha256 := self.disk.sha256(path)) == sha256:
                return ActionOutcome(ActionResult.DONE, 0)
            self.disk.remove(path)
            return ActionOutcome(ActionResult.FAILED, detail=f"the received file has sha256 {actual_sha256}")
        finally:
            lock.release()

    async def _run_with_timeout(self, timeout_s: float, program: ActionBody, call: ScriptCall) -> int:
        try:
            async with asyncio.timeout(timeout_s):
                await call.pause()
                return await program(call)
        except TimeoutError:
            return TIMED_OUT
        except DiskFullError:
            call.print_line("No space left on device")
            return 1

    def is_fenced(self, call: ScriptCall) -> bool:
        """Return True if a newer attempt has taken over. A fenced attempt may not change anything."""
        return self.newest_attempt(call.run) != call.attempt

    def _fenced_outcome(self, call: ScriptCall) -> ActionOutcome:
        return ActionOutcome(
            ActionResult.FENCED, detail=f"attempt {self.newest_attempt(call.run)} has taken over this host"
        )

    def has_begun(self, marker: str) -> bool:
        """Return True if the action has started. An action runs once per attempt, even if it is requested again."""
        return self.disk.is_file(f"{marker}/started")

    def kill(self, call: ScriptCall) -> None:
        """Send SIGKILL to the process of one action."""
        if task := self._running.get(self.marker(call)):
            task.cancel()

    def power_off(self) -> None:
        """Kill all processes. Markers and attempt numbers remain on the disk."""
        for task in self._processes:
            task.cancel()
        self.lock = Lock()
        self.boot += 1

    def write_atomically(self, path: str, content: str) -> None:
        """Write a file atomically, as a write to a temporary name, an fsync and a rename would."""
        self.disk.write(path, content, synced=False)
        self.disk.sync(path)

    # --- markers ----------------------------------------------------------------------------------------

    def marker(self, call: ScriptCall) -> str:
        return f"{self.state}/{call.run}/steps/{call.step}/{call.attempt}"

    def newest_attempt(self, run: str) -> str:
        return self.disk.text(f"{self.state}/{run}/attempt")

    def records(self, run: str) -> tuple[ActionRecord, ...]:
        """Return the state of every attempt at every step, from the markers."""
        root = f"{self.state}/{run}/steps/"
        markers = dict.fromkeys(path.rpartition("/")[0] for path in self.disk.files_under(root.rstrip("/")))
        records = []
        for marker in markers:
            step, attempt = marker.removeprefix(root).split("/")
            state, code = self._state(marker)
            records.append(ActionRecord(step, _attempt_number(attempt), state, code))
        return tuple(records)

    def _state(self, marker: str) -> tuple[ActionState, int | None]:
        if self.disk.text(f"{marker}/exit"):
            return ActionState.ENDED, int(self.disk.text(f"{marker}/exit"))
        if not self.disk.is_file(f"{marker}/started"):
            return ActionState.WAITING, None
        boot = self.disk.text(f"{marker}/started").partition(" ")[0]
        is_running = marker in self._running and boot == str(self.boot)
        return (ActionState.RUNNING if is_running else ActionState.DIED), None


def _attempt_number(attempt: str) -> int:
    return int(attempt.partition("-")[0])


def _outcome(code: int, log: str) -> ActionOutcome:
    if code == 0:
        return ActionOutcome(ActionResult.DONE, 0, log)
    return ActionOutcome(ActionResult.FAILED, code, log, f"exit status {code}")


def _pacer(action_fault: ActionFault) -> Callable[[], Awaitable[None]]:
    """Return a function that pauses 0.2 s between effects. A fault extends one pause, or fails the action in it."""
    count = 0

    async def pace() -> None:
        nonlocal count
        count += 1
        if count == action_fault.dies_at:
            raise ActionKilledError
        if count == action_fault.full_at:
            raise DiskFullError
        await asyncio.sleep(0.2 + (action_fault.slow_s if count == action_fault.slow_at else 0.0))

    return pace
