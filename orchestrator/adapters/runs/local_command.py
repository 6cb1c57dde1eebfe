"""Run a local command, such as an operator's hook, in its own session and without a terminal.

The command is independent of this Python process, and Ctrl-C does not reach it. Its output goes to a file rather than a
pipe, so the command can keep running after this process exits.
"""

import os
import signal
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from orchestrator.adapters.runs.hook_process import group_exists
from orchestrator.core.model.outcome import ActionOutcome, ActionResult
from orchestrator.core.runs.markers import SIGNALLED, TIMED_OUT
from orchestrator.core.text import format_duration
from orchestrator.ports import Clock

NOT_STARTED_EXIT_CODE = 127
"""The exit status of a command that cannot be started. A shell uses the same status for a missing command."""
_POLL_S, _KILL_AFTER_S, _TAIL_BYTES = 0.2, 10.0, 4096


async def run_local_command(
    argv: Sequence[str],
    env: Mapping[str, str],
    timeout_s: float,
    log: Path,
    clock: Clock,
    timeout_signals: Sequence[int] = (signal.SIGTERM, signal.SIGKILL),
) -> ActionOutcome:
    """Run a command and wait for it to exit. Its output is appended to the file ``log``.

    After a timeout or a signal, the exit code is the one that a shell would report. If this coroutine is cancelled, the
    command keeps running.
    """
    try:
        process = _start(argv, env, log)
    except OSError as error:
        return ActionOutcome(
            ActionResult.FAILED, NOT_STARTED_EXIT_CODE, detail=f"cannot start {argv[0]}: {error.strerror}"
        )
    deadline_s = clock.monotonic() + timeout_s
    while process.poll() is None and clock.monotonic() < deadline_s:
        await clock.sleep(_POLL_S)
    if process.poll() is None:
        await _terminate(process, timeout_signals, clock)
        detail = f"it timed out after {format_duration(timeout_s)} and was killed; its output: {log}"
        return ActionOutcome(ActionResult.DIED, TIMED_OUT, _log_tail(log), detail)
    exit_code = process.returncode
    if exit_code < 0:
        detail = f"killed by signal {-exit_code}; its output: {log}"
        return ActionOutcome(ActionResult.DIED, SIGNALLED - exit_code, _log_tail(log), detail)
    return ActionOutcome(
        ActionResult.FAILED if exit_code else ActionResult.DONE, exit_code, _log_tail(log), f"its output: {log}"
    )


def _start(argv: Sequence[str], env: Mapping[str, str], log: Path) -> subprocess.Popen[bytes]:
    log.touch(mode=0o600)
    with log.open("ab") as file:
        return subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=file,
            stderr=subprocess.STDOUT,
            cwd="/",
            env=dict(env),
            start_new_session=True,
        )


async def _terminate(process: subprocess.Popen[bytes], signals: Sequence[int], clock: Clock) -> None:
    """Send one signal after another, until the command and its children have ended."""
    for signal_number in signals:
        with suppress(ProcessLookupError, PermissionError):  # it has just ended, or runs under sudo
            os.killpg(process.pid, signal_number)
        deadline_s = clock.monotonic() + _KILL_AFTER_S
        while clock.monotonic() < deadline_s:
            if process.poll() is not None and not group_exists(process.pid):
                return
            await clock.sleep(_POLL_S)


def _log_tail(log: Path) -> str:
    with log.open("rb") as file:
        file.seek(max(0, file.seek(0, os.SEEK_END) - _TAIL_BYTES))
        return file.read().decode("utf-8", "replace")
