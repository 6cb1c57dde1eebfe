"""The end of a command: two lines and an exit code, even if the terminal is gone."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from orchestrator.errors import InterruptedRunError, NextStep, OrchestratorError, suggest_command, suggest_retry

if TYPE_CHECKING:
    from orchestrator.app.runs.execute import CompletedRun
    from orchestrator.core.model.document import Document
    from orchestrator.core.model.plan import Plan


def run_alone(work: Callable[[], None]) -> None:
    """Like `run_command`, for a command that asks no host."""
    try:
        with _like_ctrl_c():
            work()
    except (KeyboardInterrupt, InterruptedRunError) as error:
        from orchestrator.engine.stop import interruption

        what = error.message if isinstance(error, InterruptedRunError) else "interrupted"
        fail(interruption(what), None)
    except OrchestratorError as error:
        fail(error, None)


@contextmanager
def _like_ctrl_c() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that the command cleans up. The first signal sets the exit code."""
    from orchestrator.engine.stop import record_signal

    is_first = True

    def handle(number: int, frame: FrameType | None) -> None:
        nonlocal is_first
        if is_first:
            is_first = False
            record_signal(number)
        of_ctrl_c = signal.getsignal(signal.SIGINT)  # asyncio has its own, and a job in the background has none
        (of_ctrl_c if callable(of_ctrl_c) else signal.default_int_handler)(signal.SIGINT, frame)

    numbers = [it for it in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(it) == signal.SIG_DFL]  # see nohup
    for number in numbers:
        signal.signal(number, handle)
    try:
        yield
    finally:
        for number in numbers:
            signal.signal(number, signal.SIG_DFL)


def run_command(work: Callable[[], Coroutine[Any, Any, None]], inventory: Path | None = None) -> None:
    """Run one command, and turn an error into two lines and an exit code."""
    import asyncio

    try:
        asyncio.run(work())
    except OrchestratorError as error:
        fail(error, inventory)
    except (KeyboardInterrupt, asyncio.CancelledError):
        from orchestrator.engine.stop import interrupted_a_run, interruption

        what, following = "interrupted", suggest_retry()
        if interrupted_a_run():
            what, following = (
                "aborted; steps already running on hosts will finish on their own",
                suggest_command("resume"),
            )
        fail(interruption(what, following), inventory)


_answered = False
"""Whether this command has printed its document."""


def print_json(document: Document) -> None:
    """Print the command's only document on standard output. `schema` has the schema of each kind."""
    global _answered
    _answered = True
    print(json.dumps(document.model_dump(mode="json"), indent=2, sort_keys=True), flush=True)


def warn(text: str) -> None:
    """Say what is missing in the command's output. `--quiet` hides only progress, so it shows this."""
    from orchestrator.core.text import printable

    print(f"warning: {printable(text)}", file=sys.stderr, flush=True)


def print_dry_run(plan: Plan, following: NextStep, inventory: Path, as_json: bool, verbose: int) -> None:
    """Print a plan, and the command that carries it out."""
    from orchestrator.adapters.screen.plan_tables import print_plan
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.core.report.json_output import plan_json

    if as_json:
        print_json(plan_json(plan))
    else:
        print_plan(stdout(), plan, verbose=verbose, next_step=following.line(str(inventory)))


def print_ended(ended: CompletedRun, inventory: Path, *, as_json: bool) -> None:
    """Print the result. Then raises the error that keeps the run open, if there is one."""
    from orchestrator.adapters.screen.reporters import stderr

    try:
        _print_result(ended, inventory, as_json=as_json)
    except OSError as error:  # the run has ended as it has, whoever can read of it
        with suppress(OSError):
            stderr().print(f"cannot write the report: {error.strerror}", soft_wrap=True)
    if ended.error:
        raise ended.error


def _print_result(ended: CompletedRun, inventory: Path, *, as_json: bool) -> None:
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.adapters.screen.run_tables import print_evidence, print_result
    from orchestrator.core.backups.locations import IDENTITY

    if as_json:
        from orchestrator.core.report.json_output import result_json

        known = (ended.plan, ended.result, ended.total_s, ended.evidence, ended.served)
        print_json(result_json(*known, page=str(ended.report or "")))
    else:
        if ended.evidence and ended.plan.restored:
            print_evidence(stdout(), ended.plan.restored, ended.evidence)
        told = (ended.plan, ended.result, ended.total_s, inventory, ended.served, ended.report)
        print_result(stdout(), *told, identity=os.environ.get(IDENTITY, ""))


def fail(error: OrchestratorError, inventory: Path | None) -> NoReturn:
    """Print the error and the next command; with `--json`, also as the command's document. Raises SystemExit."""
    from orchestrator.adapters.screen.check_tables import print_error
    from orchestrator.adapters.screen.reporters import stderr

    following = error.next_step.line(str(inventory or ""), sys.argv[1:]) if error.next_step else ""
    log = _log_failure("%s (exit %s)", error.message, error.exit_code)
    with suppress(OSError):  # the terminal is gone
        print_error(stderr(), error, following, log)
    if "--json" in sys.argv[1:] and not _answered:  # asked here, for a command with a wrong option never begins
        from orchestrator.core.report.json_output import error_json

        with suppress(OSError):
            print_json(error_json(error, following, log))
    raise SystemExit(error.exit_code) from error


def note_crash() -> None:
    """Write the exception that is being handled to the debug log, and name the log."""
    if log := _log_failure("unexpected error"):
        print(f"log: {log}", file=sys.stderr)


def _log_failure(message: str, *values: object) -> str:
    """Log a failure with its traceback, and return the path of the log; empty without one."""
    import logging

    from orchestrator.adapters.debug_log import log_path

    if path := log_path():
        logging.getLogger(__name__).error(message, *values, exc_info=sys.exception())
    return str(path or "")


def leave(code: int | str) -> NoReturn:
    """Exit with this code, even if the terminal is gone and buffered output cannot be written.

    Python replaces the exit code with 120 if its final flush fails. Redirecting the stream to the null device is the
    remedy that the documentation of the `signal` module gives.
    """
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
    raise SystemExit(code)
