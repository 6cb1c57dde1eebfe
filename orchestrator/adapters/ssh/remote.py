"""One host over SSH: the adapter's side of `ports.Remote`."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING

import asyncssh

from orchestrator.adapters.ssh.command_text import call_line, look_after_acts, look_words, run_text
from orchestrator.adapters.ssh.connection import NoAnswerError
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.adapters.ssh.streams import PIECE_BYTES, last_words
from orchestrator.core.inventory.inventory import Host
from orchestrator.core.model.outcome import (
    MAX_OUTPUT_BYTES,
    ActionOutcome,
    ActionResult,
    Command,
    Failure,
    Output,
    SettleResult,
)
from orchestrator.core.runs.markers import fenced, parse_acted, parse_settle
from orchestrator.core.scripts import FUNCTIONS
from orchestrator.core.timeouts import GRACE_S, SLACK_S
from orchestrator.ports import HostReadError, Progress, PushSource

if TYPE_CHECKING:
    from orchestrator.adapters.ssh.relay import End

log = logging.getLogger(__name__)


class SshRemote:
    """One host over SSH; implements ``Remote``."""

    def __init__(self, host: Host, shell: Shell, texts: Mapping[str, str]) -> None:
        self._host = host
        self._shell = shell
        self._functions = "\n".join(texts[name] for name in FUNCTIONS)
        self._relaying = texts["relay.sh"]
        self._wrapper = texts["act.sh"]
        self._run = ""
        self._fenced_by = ""
        self._heartbeat: asyncio.Task[None] | None = None

    @property
    def name(self) -> str:
        return self._host.name

    async def query(self, command: Command) -> Output:
        began_s = time.monotonic()
        output = await self._look(self._stretched(command))
        result = output.failure or f"exit {output.exit_code}"  # never its values or its output: they may hold secrets
        log.debug("%s: probe %s: %s after %.1f s", self.name, command.argv[0], result, time.monotonic() - began_s)
        return output

    async def _look(self, command: Command) -> Output:
        words, text = look_words(command)
        try:
            return await self._shell.ask_again(
                words, text, as_root=command.as_root, timeout_s=command.timeout_s, file_bytes=command.file_bytes
            )
        except NoAnswerError as error:
            return await self._after_timeout(command) if error.failure is Failure.TIMEOUT else error.output()

    async def _after_timeout(self, command: Command) -> Output:
        """Tell a slow host from one that has become unreachable meanwhile, by a command that takes no time."""
        try:
            await self._shell.ask(("true",), b"", as_root=command.as_root, timeout_s=self._shell.login_s, file_bytes=0)
        except NoAnswerError:
            return Output(None, failure=Failure.UNREACHABLE, detail=f"{self.name}: the connection no longer answers")
        detail = f"{self.name}: {' '.join(command.argv)} took longer than {command.timeout_s:g} s"
        return Output(None, failure=Failure.TIMEOUT, detail=detail, limit_s=command.timeout_s)

    def _stretched(self, command: Command) -> Command:
        """Apply `--host-timeout` to a command. A hook has the operator's own limit."""
        is_hook = command.argv[0] == "env"
        return command if is_hook else replace(command, timeout_s=command.timeout_s * self._shell.patience.factor)

    async def run_action(self, step: str, attempt: str, command: Command) -> ActionOutcome:
        return (await self.run_actions(attempt, ((step, command),)))[0]

    async def run_actions(
        self, attempt: str, actions: Sequence[tuple[str, Command]], query: Command | None = None
    ) -> tuple[ActionOutcome, ...]:
        actions, query = (
            [(step, self._stretched(command)) for step, command in actions],
            query and self._stretched(query),
        )
        values: list[object] = [self._host.paths.state, self._bound_run(), attempt, self._wrapper]
        for step, command in actions:
            values += [step, math.ceil(command.timeout_s), int(command.leaves_daemon), run_text(command)]
        give_up = time.monotonic() + sum(math.ceil(command.timeout_s) for _, command in actions) + GRACE_S
        while time.monotonic() < give_up:
            if ends := await self._join(values, query):
                for (step, _), end in zip(actions, ends, strict=False):
                    log.debug("%s: step %s: %s, exit %s", self.name, step, end.result, end.exit_code)
                return ends
        steps = " and ".join(step for step, _ in actions)
        detail = f"{self.name}: {steps} did not end within {GRACE_S:g} s after its time limit"
        return (ActionOutcome(ActionResult.LOST, detail=detail),)

    async def _join(self, values: Sequence[object], look: Command | None) -> tuple[ActionOutcome, ...]:
        """Start the acts, or join them, and wait for a while. Return how they ended; empty if they have not by then."""
        if self._fenced_by:
            return (ActionOutcome(ActionResult.FENCED, detail=fenced(self._fenced_by)),)
        join_s = self._shell.patience.join_s
        timeout_s = join_s + self._shell.patience.factor * SLACK_S + (look.timeout_s if look else 0)
        after = look_after_acts(look) if look else ""
        try:
            output = await self._shell.call(self._functions, "act", join_s, *values, timeout_s=timeout_s, after=after)
            ends = parse_acted(output)
        except NoAnswerError as error:
            if look:  # perhaps only the look has failed: whoever needs it asks for it again
                return await self._join(values, None)
            return (ActionOutcome(ActionResult.LOST, detail=error.detail),)
        except ValueError as error:
            return (ActionOutcome(ActionResult.LOST, detail=f"{self.name}: {error}: {_stderr_text(output)}"),)
        if ends and ends[-1].result is ActionResult.FAILED and ends[-1].exit_code is None:
            said = _stderr_text(output)
            return (*ends[:-1], replace(ends[-1], log=said, detail=f"{ends[-1].detail}: {said}"))
        return ends

    async def push(
        self, source: PushSource, path: str, sha256: str, attempt: str, progress: Progress | None = None
    ) -> ActionOutcome:
        from orchestrator.adapters.ssh.push import Pusher, Target  # most commands transfer nothing

        if self._fenced_by:
            return ActionOutcome(ActionResult.FENCED, detail=fenced(self._fenced_by))
        try:
            sha256 = sha256 or await source.sha256(source.size_bytes)
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))
        target = Target(self._host.paths.state, self._bound_run(), attempt, path, sha256)
        return await Pusher(self._shell, self._functions, source, target).push(progress)

    def end(self) -> End:
        """Return what a chain needs of this host, after a settle."""
        from orchestrator.adapters.ssh.relay import End

        return End(self._shell, f"{self._functions}\n{self._relaying}", self._host.paths.state, self._bound_run())

    async def read(self, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> AsyncIterator[bytes]:
        try:
            async with self._shell.channel(call_line("exec", "cat", "--", path)) as process:
                process.stdin.write_eof()
                while chunk := await self._shell.unless_stalled(process.stdout.read(PIECE_BYTES)):
                    max_bytes -= len(chunk)
                    if max_bytes < 0:
                        raise HostReadError(
                            f"{self.name}: {path} is longer than expected: it is growing, or the host lies"
                        )
                    yield chunk
                stderr = await self._shell.unless_stalled(last_words(process))
                exit_code = self._shell.exit_code(process)
        except (NoAnswerError, asyncssh.Error, OSError) as error:
            raise HostReadError(f"{self.name}: cannot read {path}: {error}") from error
        if exit_code:
            raise HostReadError(f"{self.name}: cannot read {path}: {stderr.decode('utf-8', 'replace').strip()}")

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        await self._stop_heartbeat()
        self._run, self._fenced_by = run, ""
        place = (self._host.paths.state, run, attempt)
        values = (*place, math.ceil(wait_s))
        try:
            output = await self._shell.call(self._functions, "settle", *values, timeout_s=wait_s + SLACK_S)
            settled = parse_settle(output.text)
        except NoAnswerError as error:
            return SettleResult(failure=error.failure, detail=error.detail)
        except ValueError as error:
            return SettleResult(failure=Failure.UNREACHABLE, detail=f"{self.name}: {error}: {_stderr_text(output)}")
        self._fenced_by = settled.fenced_by
        if settled.ok:
            self._shell.keep_ready()
            self._heartbeat = asyncio.create_task(self._beat(call_line("heartbeat", *place)))
        return settled

    def warm_up(self) -> None:
        self._shell.keep_ready()

    async def close(self) -> None:
        await self._stop_heartbeat()
        await self._shell.close()

    def _bound_run(self) -> str:
        if not self._run:
            raise RuntimeError(f"{self.name}: a step or a push needs a settle first")
        return self._run

    async def _stop_heartbeat(self) -> None:
        if self._heartbeat is not None:
            self._heartbeat.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._heartbeat
            self._heartbeat = None

    async def _beat(self, line: str) -> None:
        """Send a line at each interval, over a new connection if one breaks, until a later attempt fences us."""
        text = f"{self._functions}\n{line}"
        every_s = self._shell.patience.heartbeat_s
        while not self._fenced_by:
            try:
                async with self._shell.channel(text) as process:
                    while not self._fenced_by:
                        process.stdin.write(b"\n")
                        async with asyncio.timeout(every_s):
                            answer = (await process.stdout.readline()).decode("utf-8", "replace").split()
                        if not answer:
                            raise self._shell.broken("the heartbeat's channel has closed")
                        if answer[0] == "fenced":
                            self._fenced_by = " ".join(answer[1:]) or "unknown"
                        await asyncio.sleep(every_s)
            except (NoAnswerError, asyncssh.Error, OSError) as error:
                log.info("%s: heartbeat: %s", self.name, error)
                await asyncio.sleep(min(1.0, every_s))


def _stderr_text(output: Output) -> str:
    return output.stderr.decode("utf-8", "replace").strip()
