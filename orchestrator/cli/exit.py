"""Run a command's body, print its result or its error, and exit with the right code, even if the terminal is gone."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Callable, Coroutine, Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, Any, NoReturn

from orchestrator.errors import InterruptedRunError, NextStep, OrchestratorError, suggest_command, suggest_retry

if TYPE_CHECKING:
    from orchestrator.app.runs.execute import CompletedRun
    from orchestrator.core.model.cost import ResourceCost
    from orchestrator.core.model.plan import Plan
    from orchestrator.frozen import Document


def run_sync_command(work: Callable[[], None]) -> None:
    """Run the synchronous body of a command, and handle errors and interruptions like `run_command`."""
    try:
        with _treat_signals_as_ctrl_c():
            work()
    except (KeyboardInterrupt, InterruptedRunError) as error:
        from orchestrator.engine.stop import interruption_error

        message = error.message if isinstance(error, InterruptedRunError) else "interrupted"
        fail(interruption_error(message), None)
    except OrchestratorError as error:
        fail(error, None)


@contextmanager
def _treat_signals_as_ctrl_c() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that the command cleans up. The first signal sets the exit code."""
    from orchestrator.engine.stop import record_signal

    is_first = True

    def handle(number: int, frame: FrameType | None) -> None:
        nonlocal is_first
        if is_first:
            is_first = False
            record_signal(number)
        # Use the current SIGINT handler, which may be asyncio's. A background job has none, so use Python's default.
        sigint_handler = signal.getsignal(signal.SIGINT)
        if not callable(sigint_handler):
            sigint_handler = signal.default_int_handler
        sigint_handler(signal.SIGINT, frame)

    # A signal that is ignored, as under nohup, stays ignored.
    numbers = [number for number in (signal.SIGTERM, signal.SIGHUP) if signal.getsignal(number) == signal.SIG_DFL]
    for number in numbers:
        signal.signal(number, handle)
    try:
        yield
    finally:
        for number in numbers:
            signal.signal(number, signal.SIG_DFL)


def run_command(work: Callable[[], Coroutine[Any, Any, None]], inventory: Path | None = None) -> None:
    """Run the asynchronous body of a command. On an error, print the error and exit with its exit code.

    ``inventory`` is the path to use in the suggested next command.
    """
    import asyncio

    try:
        asyncio.run(work())
    except OrchestratorError as error:
        fail(error, inventory)
    except (KeyboardInterrupt, asyncio.CancelledError):
        from orchestrator.engine.stop import interruption_error, was_run_interrupted

        message, next_step = "interrupted", suggest_retry()
        if was_run_interrupted():
            message, next_step = (
                "aborted; steps already running on hosts will finish on their own",
                suggest_command("resume"),
            )
        fail(interruption_error(message, next_step), inventory)


_json_printed = False
"""Whether this command has printed its JSON document."""


def print_json(document: Document) -> None:
    """Print the command's single JSON document on standard output. `orchestrator schema` describes each kind."""
    global _json_printed
    _json_printed = True
    print(json.dumps(document.model_dump(mode="json"), indent=2, sort_keys=True), flush=True)


def warn(text: str) -> None:
    """Print a warning that the command's output is incomplete. `--quiet` does not hide it."""
    from orchestrator.core.text import printable

    print(f"warning: {printable(text)}", file=sys.stderr, flush=True)


def print_dry_run(
    plan: Plan, next_step: NextStep, inventory: Path, as_json: bool, verbose: int, costs: Sequence[ResourceCost] = ()
) -> None:
    """Print a plan, the changes in ``costs`` that it would undo, and the command that would execute the plan."""
    from orchestrator.adapters.screen.plan_tables import print_plan
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.core.report.json_output import plan_json

    if as_json:
        print_json(plan_json(plan, costs))
    else:
        next_command = next_step.to_shell(str(inventory))
        print_plan(stdout_console(), plan, verbose=verbose, next_command=next_command, resource_costs=costs)


def print_run_result(completed: CompletedRun, inventory: Path, *, as_json: bool) -> None:
    """Print the result of an executed plan. Then raise ``completed.error``, if it is set."""
    from orchestrator.adapters.screen.reporters import stderr_console

    try:
        _print_result(completed, inventory, as_json=as_json)
    except OSError as error:  # a failure to print must not change the run's exit code
        with suppress(OSError):
            stderr_console().print(f"cannot write the report: {error.strerror}", soft_wrap=True)
    if completed.error:
        raise completed.error


def _print_result(completed: CompletedRun, inventory: Path, *, as_json: bool) -> None:
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.adapters.screen.run_tables import print_evidence, print_result
    from orchestrator.core.backups.locations import IDENTITY_FILE_VARIABLE

    if as_json:
        from orchestrator.core.report.json_output import result_json

        fields = (completed.plan, completed.result, completed.total_s, completed.evidence, completed.served)
        print_json(result_json(*fields, report_path=str(completed.report or "")))
    else:
        if completed.evidence and completed.plan.restored:
            print_evidence(stdout_console(), completed.plan.restored, completed.evidence)
        summary = (completed.plan, completed.result, completed.total_s, inventory, completed.served, completed.report)
        print_result(stdout_console(), *summary, identity=os.environ.get(IDENTITY_FILE_VARIABLE, ""))


def fail(error: OrchestratorError, inventory: Path | None) -> NoReturn:
    """Print the error and the suggested next command, and raise SystemExit with the error's exit code.

    With `--json`, the error is also printed as a JSON document, unless the command has already printed one.
    """
    from orchestrator.adapters.screen.check_tables import print_error
    from orchestrator.adapters.screen.reporters import stderr_console

    next_step = error.next_step.to_shell(str(inventory or ""), sys.argv[1:]) if error.next_step else ""
    log = _log_failure("%s (exit %s)", error.message, error.exit_code)
    with suppress(OSError):  # the terminal is gone
        print_error(stderr_console(), error, next_step, log)
    # Look at sys.argv, because a command with an invalid option fails before `--json` is parsed.
    if "--json" in sys.argv[1:] and not _json_printed:
        from orchestrator.core.report.json_output import error_json

        with suppress(OSError):
            print_json(error_json(error, next_step, log))
    raise SystemExit(error.exit_code) from error


def log_crash() -> None:
    """Write the exception that is being handled to the debug log, and print the log's path."""
    if log := _log_failure("unexpected error"):
        print(f"log: {log}", file=sys.stderr)


def _log_failure(message: str, *values: object) -> str:
    """Log a failure with its traceback. Return the log's path, or an empty string if there is no log."""
    import logging

    from orchestrator.adapters.debug_log import log_path

    if path := log_path():
        logging.getLogger(__name__).error(message, *values, exc_info=sys.exception())
    return str(path or "")


def flush_and_exit(code: int | str) -> NoReturn:
    """Exit with this code, even if the terminal is gone and buffered output cannot be written.

    Python replaces the exit code with 120 if its final flush fails. To prevent that, a failing stream is redirected to
    the null device, as the documentation of the `signal` module recommends.
    """
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError:
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
    raise SystemExit(code)
