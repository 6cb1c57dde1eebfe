"""Runs queries, actions and file transfers on one host over SSH. An action survives a broken connection."""

import asyncio
import contextlib
import logging
import math
import time
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from dataclasses import replace
from functools import partial

import asyncssh

from orchestrator.adapters.liveness import State
from orchestrator.adapters.ssh.command_text import (
    action_script,
    format_function_call,
    query_after_actions,
    query_argv_and_stdin,
    query_line,
    wrap_script,
)
from orchestrator.adapters.ssh.errors import SshError, is_worth_retrying
from orchestrator.adapters.ssh.push import Pusher, PushTarget
from orchestrator.adapters.ssh.relay import RelayHost
from orchestrator.adapters.ssh.shell import MAX_TRIES, Shell
from orchestrator.adapters.ssh.streams import CHUNK_BYTES, MAX_DIAGNOSTIC_BYTES, Watcher, read_to_end
from orchestrator.core.inventory.inventory import Host, Role
from orchestrator.core.model.outcome import (
    MAX_OUTPUT_BYTES,
    ActionOutcome,
    ActionResult,
    Command,
    Failure,
    Output,
    SettleResult,
)
from orchestrator.core.runs.markers import count_succeeded, fenced_message, parse_action_output, parse_settle
from orchestrator.core.scripts import FUNCTION_TEMPLATES
from orchestrator.core.timeouts import ACTION_GRACE_S, SLACK_S
from orchestrator.ports import BrokenStreamError, HostReadError, Progress, PushSource
from orchestrator.reasons import reason_for

log = logging.getLogger(__name__)


class SshRemote:
    """The SSH implementation of ``ports.Remote``. ``templates`` maps the name of each script template to its text."""

    def __init__(self, host: Host, shell: Shell, templates: Mapping[str, str]) -> None:
        self._host = host
        self._shell = shell
        self._functions = "\n".join(templates[name] for name in FUNCTION_TEMPLATES)
        self._relay_functions = templates["relay.sh"]
        self._action_wrapper = templates["act.sh"]
        self._run = ""
        self._fenced_by = ""
        self._heartbeat: asyncio.Task[None] | None = None

    @property
    def name(self) -> str:
        return self._host.name

    @property
    def is_unreachable(self) -> bool:
        return self._shell.connection.peer.state is State.UNREACHABLE

    @property
    def is_starting_shell(self) -> bool:
        return self._shell.pool.waiting > 0

    async def query(self, command: Command) -> Output:
        """Run a read-only command, and repeat it if the connection breaks."""
        began_s = time.monotonic()
        output = await self._run_query(self._scale_timeout(command))
        # Never log the command's values or its output, because they may contain secrets.
        result = output.failure or f"exit {output.exit_code}"
        log.debug("%s: probe %s: %s after %.1f s", self.name, command.argv[0], result, time.monotonic() - began_s)
        return output

    async def _run_query(self, command: Command) -> Output:
        try:
            return await self._shell.run_with_reconnect(
                *query_argv_and_stdin(command),
                as_root=command.as_root,
                timeout_s=command.timeout_s,
                label=" ".join(command.argv),
                file_bytes=command.file_bytes,
            )
        except SshError as error:
            return replace(error.to_output(), limit_s=command.timeout_s)

    def _scale_timeout(self, command: Command) -> Command:
        """Apply `--host-timeout` to a command's timeout. An operator's hook keeps its configured timeout."""
        if command.is_hook:
            return command
        return replace(command, timeout_s=command.timeout_s * self._shell.timeouts.factor)

    async def run_action(self, step: str, attempt: str, command: Command) -> ActionOutcome:
        """Start one action, or reattach to it if it has already started, and wait for its outcome."""
        return (await self.run_actions(attempt, ((step, command),)))[0]

    async def run_actions(
        self,
        attempt: str,
        actions: Sequence[tuple[str, Command]],
        query: Command | None = None,
        on_done: Callable[[int], None] | None = None,
    ) -> tuple[ActionOutcome, ...]:
        """Run the actions in order until one fails, and return the outcomes up to and including the failure.

        If all actions succeed, ``query`` runs in the same SSH call, and the last outcome carries its output.
        """
        actions = [(step, self._scale_timeout(command)) for step, command in actions]
        query = self._scale_timeout(query) if query else None
        values: list[object] = [self._host.paths.state, self._require_run(), attempt, self._action_wrapper]
        for step, command in actions:
            values += [step, math.ceil(command.timeout_s), int(command.leaves_daemon), action_script(command)]
        host_time_s = partial(self._shell.connection.uplink.host_time_s, self.name)
        deadline_s = host_time_s() + sum(math.ceil(command.timeout_s) for _, command in actions) + ACTION_GRACE_S
        watcher = (lambda output: on_done(count_succeeded(output))) if on_done else None
        while host_time_s() < deadline_s:
            if outcomes := await self._start_or_reattach(values, query, watcher):
                for (step, _), outcome in zip(actions, outcomes, strict=False):
                    log.debug("%s: step %s: %s, exit %s", self.name, step, outcome.result, outcome.exit_code)
                return outcomes
        steps = " and ".join(step for step, _ in actions)
        detail = f"{self.name}: {steps} did not end within {ACTION_GRACE_S:g} s after its time limit"
        return (ActionOutcome(ActionResult.LOST, detail=detail),)

    async def _start_or_reattach(
        self, values: Sequence[object], query: Command | None, watcher: Watcher | None
    ) -> tuple[ActionOutcome, ...]:
        """Start the actions or reattach to them, and wait for up to ``Timeouts.join_s``.

        ``values`` are the arguments for the shell function `act`. Return the actions' outcomes, or an empty tuple if
        the actions are still running.
        """
        if self._fenced_by:
            return (ActionOutcome(ActionResult.FENCED, detail=fenced_message(self._fenced_by)),)
        join_s = self._shell.timeouts.join_s
        timeout_s = join_s + self._shell.timeouts.factor * SLACK_S + (query.timeout_s if query else 0)
        after = query_after_actions(query) if query else ""
        try:
            output = await self._shell.call_function(
                self._functions, "act", join_s, *values, timeout_s=timeout_s, after=after, watcher=watcher
            )
            outcomes = parse_action_output(output)
        except SshError as error:
            if query:  # perhaps only the query failed, so retry without it; the caller can run the query separately
                return await self._start_or_reattach(values, None, watcher)
            return (ActionOutcome(ActionResult.LOST, detail=error.detail),)
        except ValueError as error:
            reason = reason_for(error, "invalid response")
            return (ActionOutcome(ActionResult.LOST, detail=f"{self.name}: {reason}: {_stderr_text(output)}"),)
        if outcomes and outcomes[-1].result is ActionResult.FAILED and outcomes[-1].exit_code is None:
            stderr = _stderr_text(output)
            return (*outcomes[:-1], replace(outcomes[-1], log=stderr, detail=f"{outcomes[-1].detail}: {stderr}"))
        return outcomes

    async def push(
        self, source: PushSource, path: str, sha256: str, attempt: str, progress: Progress | None = None
    ) -> ActionOutcome:
        """Copy a file to ``path`` on the host and verify its sha256. A copy with the wrong hash is deleted."""
        if self._fenced_by:
            return ActionOutcome(ActionResult.FENCED, detail=fenced_message(self._fenced_by))
        try:
            sha256 = sha256 or await source.sha256(source.size_bytes)
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))
        target = PushTarget(self._host.paths.state, self._require_run(), attempt, path, sha256)
        return await Pusher(self._shell, self._functions, source, target).push(progress)

    def relay_host(self) -> RelayHost:
        """Return what is needed to forward a file through this host to other hosts. Call ``settle`` first."""
        return RelayHost(
            self._shell, f"{self._functions}\n{self._relay_functions}", self._host.paths.state, self._require_run()
        )

    def read(self, path: str, max_bytes: int = MAX_OUTPUT_BYTES) -> AsyncIterator[bytes]:
        """Yield the content of a file on the host.

        Raises HostReadError if the file cannot be read to its end, or is larger than ``max_bytes``.
        """
        return self._stream(format_function_call("cat", "--", path), path, max_bytes, path)

    def stream(self, command: Command, max_bytes: int) -> AsyncIterator[bytes]:
        """Yield the output of a query that is too large for memory. Raises HostReadError, as `read` does."""
        return self._stream(query_line(self._scale_timeout(command)), f"the output of {command.argv[0]}", max_bytes)

    async def _stream(self, script: str, what: str, max_bytes: int, path: str | None = None) -> AsyncIterator[bytes]:
        """After a broken connection, a file continues. A query's output may differ, so its reader starts again."""
        done_bytes = 0
        failed_tries = 0
        while True:
            can_retry = False
            try:
                await self._shell.connection.wait_until_open()
                can_retry = True
                async with self._shell.call(wrap_script(script)) as (stdout, stderr):
                    while chunk := await self._shell.with_stall_timeout(stdout.read(CHUNK_BYTES)):
                        done_bytes += len(chunk)
                        if done_bytes > max_bytes:
                            raise HostReadError(
                                f"{self.name}: {what} is longer than expected: it is growing, or the host is faulty"
                            )
                        failed_tries = 0
                        yield chunk
                    message = await self._shell.with_stall_timeout(read_to_end(stderr, MAX_DIAGNOSTIC_BYTES))
                break
            except SshError as error:
                failed_tries += 1
                failure = f"{self.name}: cannot read {what}: {error.detail.removeprefix(f'{self.name}: ')}"
                if not (can_retry and is_worth_retrying(error)) or failed_tries == MAX_TRIES:
                    raise HostReadError(failure) from error
                if done_bytes and not path:
                    raise BrokenStreamError(failure) from error
            if path:
                script = format_function_call("tail", "-c", f"+{done_bytes + 1}", "--", path)
        if stdout.exit_code:
            raise HostReadError(f"{self.name}: cannot read {what}: {message.decode('utf-8', 'replace').strip()}")

    async def settle(self, run: str, attempt: str, wait_s: float) -> SettleResult:
        """Take over the host for this attempt, and return the recorded state of the run's actions there.

        This method waits for up to ``wait_s`` for older actions to finish, and then fences the older attempts. Except
        on a worker, it starts a heartbeat, which shows other operators' machines that this attempt is alive.
        """
        await self._stop_heartbeat()
        self._run, self._fenced_by = run, ""
        attempt_arguments = (self._host.paths.state, run, attempt)
        values = (*attempt_arguments, math.ceil(wait_s))
        timeout_s = wait_s + self._shell.timeouts.factor * SLACK_S
        try:
            output = await self._shell.call_function(self._functions, "settle", *values, timeout_s=timeout_s)
            settled = parse_settle(output.text)
        except SshError as error:
            return SettleResult(failure=error.failure, detail=error.detail)
        except ValueError as error:
            reason = reason_for(error, "invalid response")
            return SettleResult(failure=Failure.UNREACHABLE, detail=f"{self.name}: {reason}: {_stderr_text(output)}")
        self._fenced_by = settled.fenced_by
        if settled.ok and self._host.role is not Role.WORKER:  # no run claims a worker, so nobody reads its heartbeat
            self._shell.keep_shells_ready()
            self._heartbeat = asyncio.create_task(
                self._send_heartbeats(format_function_call("heartbeat", *attempt_arguments))
            )
        return settled

    def warm_up(self) -> None:
        """Start shells in advance, so that the next call takes a single round trip. The outage waits for no worker."""
        if self._host.role is not Role.WORKER:
            self._shell.keep_shells_ready()

    async def close(self) -> None:
        await self._stop_heartbeat()
        await self._shell.close()

    def _require_run(self) -> str:
        """Return the run that last settled the host. Raises RuntimeError if ``settle`` has not been called."""
        if not self._run:
            raise RuntimeError(f"{self.name}: a step or a push needs a settle first")
        return self._run

    async def _stop_heartbeat(self) -> None:
        if self._heartbeat is not None:
            self._heartbeat.cancel()
            with contextlib.suppress(asyncio.CancelledError):
                await self._heartbeat
            self._heartbeat = None

    async def _send_heartbeats(self, heartbeat_call: str) -> None:
        """Send heartbeats until a later attempt fences this one, and reconnect if the connection breaks."""
        script = f"{self._functions}\n{heartbeat_call}"
        interval_s = self._shell.timeouts.heartbeat_s
        while not self._fenced_by:
            try:
                async with self._shell.open_channel(script) as process:
                    while not self._fenced_by:
                        await self._shell.deliver(process, b"\n")
                        response = (await process.stdout.readline()).decode("utf-8", "replace").split()
                        if not response:
                            raise self._shell.unreachable_error("the heartbeat's channel has closed")
                        if response[0] == "fenced":
                            self._fenced_by = " ".join(response[1:]) or "unknown"
                        await asyncio.sleep(interval_s)
            except (SshError, asyncssh.Error, OSError) as error:
                log.info("%s: heartbeat: %s", self.name, error)
                await asyncio.sleep(min(1.0, interval_s))


def _stderr_text(output: Output) -> str:
    return output.stderr.decode("utf-8", "replace").strip()
