"""Pushes (uploads) a file to one host.

The data is streamed into a partial file, so an interrupted push can resume. The push succeeds only if the finished
file has the expected sha256. On the host, the shell functions of `templates/host.sh` do the work.

Within one attempt, an interrupted push is repeated. Each repetition is a *try*.
"""

import asyncio
import contextlib
import itertools
import logging
from dataclasses import dataclass

import asyncssh

from orchestrator.adapters.push_source import BytesSource
from orchestrator.adapters.ssh.command_text import format_function_call
from orchestrator.adapters.ssh.errors import SshError
from orchestrator.adapters.ssh.shell import Shell
from orchestrator.adapters.ssh.streams import Process, wait_and_read_stderr
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.runs.markers import PartialUpload, parse_upload_state
from orchestrator.core.timeouts import HASH_S
from orchestrator.ports import HostReadError, Progress, PushSource
from orchestrator.reasons import CONNECTION_LOST, reason_for

log = logging.getLogger(__name__)

MAX_TRIES = 8
"""How many times one push is tried before it counts as lost."""


@dataclass(frozen=True, slots=True)
class PushTarget:
    """The destination of a push.

    Attributes:
        state_dir: The directory on the host that holds the state of all runs.
        attempt: The ID of the run's current attempt. The host rejects the file if a newer attempt has taken over.
    """

    state_dir: str
    run: str
    attempt: str
    path: str
    sha256: str


class Pusher:
    """Pushes one file to one host. If a try is interrupted, the next try resumes after the verified bytes.

    ``functions`` is the shell code that defines the functions of host.sh.
    """

    def __init__(self, shell: Shell, functions: str, source: PushSource, target: PushTarget) -> None:
        self._shell = shell
        self._functions = functions
        self._source = source
        self._target = target
        self._try_numbers = itertools.count(1)

    async def push(self, progress: Progress | None) -> ActionOutcome:
        """Push the file and return the outcome.

        An SSH failure is returned as an outcome, not raised. So is a read error if the file comes from another host.
        """
        try:
            if isinstance(self._source, BytesSource) and (text := self._source.inline_text):
                return await self._store_text(text)
            for _ in range(MAX_TRIES):
                outcome = await self._try_once(progress)
                if outcome is not None:
                    return outcome
        except SshError as error:
            return ActionOutcome(ActionResult.LOST, detail=error.detail)
        except HostReadError as error:
            return ActionOutcome(ActionResult.FAILED, detail=str(error))
        return ActionOutcome(
            ActionResult.LOST, detail=f"the push of {self._target.path} was interrupted {MAX_TRIES} times"
        )

    async def _store_text(self, text: str) -> ActionOutcome:
        """Write a short text file with a single call, instead of streaming it."""
        part_path = f"{self._target.path}.part.{self._target.attempt}"
        outcome = await call_part_function(self._shell, self._functions, "store", self._target, part_path, text)
        assert isinstance(outcome, ActionOutcome)  # `store` never reports a partial file
        return outcome

    async def _try_once(self, progress: Progress | None) -> ActionOutcome | None:
        """Try the push once. Return its outcome, or None if the push should be tried again.

        Another try is needed if the stream was interrupted, or if the partial file of an earlier try turned out to be
        wrong and was removed.
        """
        target = self._target
        part_path = f"{target.path}.part.{target.attempt}.{next(self._try_numbers)}"
        status = await self._call_function("part", part_path)
        if isinstance(status, ActionOutcome):
            return status
        offset = await count_verified_bytes(self._source, status)
        try:
            failure = await self._send(part_path, offset, progress)
        except SshError as error:
            log.info("the push of %s was interrupted: %s", target.path, error.detail)
            return None
        if failure is not None:
            await self._call_function("drop", part_path)
            return failure
        outcome = await self._call_function("finish", part_path)
        if isinstance(outcome, PartialUpload) or (outcome.result is ActionResult.FAILED and offset):
            return None
        return outcome

    async def _call_function(self, function: str, part_path: str) -> PartialUpload | ActionOutcome:
        return await call_part_function(self._shell, self._functions, function, self._target, part_path)

    async def _send(self, part_path: str, offset: int, progress: Progress | None) -> ActionOutcome | None:
        """Stream the bytes from ``offset`` on. Return a failure if the host could not write them, otherwise None.

        Raises SshError if the stream is interrupted.
        """
        text = f"{self._functions}\n{format_function_call('receive', self._target.path, part_path, offset)}"
        async with self._shell.open_channel(text) as process:
            await self._stream(process, offset, progress)
            try:
                async with asyncio.timeout(HASH_S):
                    stderr = await wait_and_read_stderr(process)
            except (asyncssh.Error, OSError) as error:
                raise self._shell.unreachable_error(reason_for(error, CONNECTION_LOST)) from error
            exit_code = self._shell.exit_code(process)
        if exit_code and not stderr:
            # The receiving process was killed or its partial file is gone, because a newer upload has taken over.
            # The next try finds out more when it calls the shell function `part`.
            raise self._shell.unreachable_error(f"the receiver exited with status {exit_code}")
        return failed_write_outcome(exit_code, stderr) if exit_code else None

    async def _stream(self, process: Process, offset: int, progress: Progress | None) -> None:
        """Send the source until it ends or the receiver stops reading. The receiver's exit status then says why."""
        async with self._shell.upload_to(process) as upload:
            async for chunk in self._source.chunks(offset):
                try:
                    await self._shell.with_stall_timeout(upload.write(chunk))
                except asyncssh.Error, OSError:
                    break
                offset += len(chunk)
                if progress is not None:
                    progress(offset)
        with contextlib.suppress(OSError):
            process.stdin.write_eof()


async def call_part_function(
    shell: Shell, functions: str, function: str, target: PushTarget, part_path: str, *more: str
) -> PartialUpload | ActionOutcome:
    """Call a shell function that operates on the partial file at ``part_path``.

    ``functions`` is the shell code that defines the function, and ``function`` is one of these names:

    - `part` reports how much of the file the host has.
    - `drop` deletes the partial file.
    - `finish` verifies the partial file and gives it its final name.
    - `adopt` gives an already verified partial file its final name.
    - `store` writes the text in ``more`` and then acts like `finish`.

    Return the size and hash of the partial file or, if the push is over, its outcome. Raises SshError.
    """
    arguments = (target.state_dir, target.run, target.attempt, target.path, target.sha256, part_path, *more)
    output = await shell.call_function(functions, function, *arguments, timeout_s=HASH_S)
    try:
        return parse_upload_state(output.text)
    except ValueError:
        return failed_write_outcome(output.exit_code, output.stderr)


async def count_verified_bytes(source: PushSource, part: PartialUpload) -> int:
    """Return the size of the partial file if it matches the start of the source, otherwise 0. Raises HostReadError."""
    if not 0 < part.size_bytes <= source.size_bytes:
        return 0
    return part.size_bytes if await source.sha256(part.size_bytes) == part.sha256 else 0


def failed_write_outcome(exit_code: int | None, stderr: bytes) -> ActionOutcome:
    """Return the outcome of a host command that failed to write the file, or whose output cannot be parsed."""
    message = stderr.decode("utf-8", "replace").strip()
    reason = "the disk is full" if "No space left" in message else (message or f"exit status {exit_code}")
    return ActionOutcome(ActionResult.FAILED, exit_code, log=message, detail=reason)
