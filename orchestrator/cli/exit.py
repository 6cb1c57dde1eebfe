"""Run a use case, print its result or its error, and exit with the right code, even if the terminal is gone."""

import asyncio
import json
import logging
import signal
import sys
import traceback
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from types import FrameType
from typing import Any, NoReturn

from orchestrator.adapters.debug_log import log_path
from orchestrator.adapters.screen.errors import print_error, print_error_text
from orchestrator.adapters.screen.layout import print_summary
from orchestrator.adapters.screen.reporters import stderr_console, stdout_console
from orchestrator.app.session.optional import OptionalWorkExecutor
from orchestrator.app.session.session import Session
from orchestrator.cli.choices import foreign_options, render, render_remedy, typed_choices
from orchestrator.cli.groups import MODULES, import_commands
from orchestrator.cli.startup import resume_garbage_collection
from orchestrator.core.report.error import ErrorDocument, error_json, with_error_keys
from orchestrator.core.report.output import Export, Result, Suggesting
from orchestrator.core.text import ADVISED_OPTION, name_commands, printable
from orchestrator.engine.stop import IMMEDIATE_EXIT, interruption_error, record_signal, was_run_interrupted
from orchestrator.errors import MissingIdentityError, OrchestratorError, suggest_command, suggest_retry
from orchestrator.frozen import Document
lazy from orchestrator.adapters.screen import result_tables
lazy from orchestrator.app.runs.outage import record_down_components
lazy from orchestrator.cli.key_prompt import restart_with_key
lazy from orchestrator.core.report.runs.result import CompletedRun

_json_printed = False
"""Whether this command has printed its JSON document."""


def run_command[Request, Outcome](
    use_case: Callable[[Request, Session], Awaitable[Outcome]], request: Request, session: Session
) -> Outcome:
    """Run the use case within the session. If it fails or is interrupted, print the error and exit."""
    # The task does not return the outcome: when `asyncio.run` restores SIGINT's handler, Python builds the `repr` of
    # the task with its result, which takes seconds for a large one.
    outcomes: list[Outcome] = []
    typed = typed_choices()
    session.allows_logged_keys = typed.overrides("sudo-log")
    session.render = lambda step: render(step, typed, str(session.suggested_inventory or ""))
    session.preloads.append(lambda _plan: _preload_ending())

    async def work() -> None:
        asyncio.get_running_loop().set_default_executor(OptionalWorkExecutor())
        async with session:
            try:
                outcome = await use_case(request, session)
            except OrchestratorError as error:
                await _complete_error(error, typed.command, session)
                raise
            if isinstance(outcome, Result) and outcome.error:
                await _complete_error(outcome.error, typed.command, session)
            outcomes.append(outcome)

    resume_garbage_collection()
    try:
        with _treat_signals_as_ctrl_c():
            asyncio.run(work())
        return outcomes[0]
    except OrchestratorError as error:
        if isinstance(error, MissingIdentityError) and typed.can_ask_for_key:
            restart_with_key(printable(error.name), typed)
        fail(error, session.suggested_inventory)
    except KeyboardInterrupt, asyncio.CancelledError:
        message, next_step = "interrupted", suggest_retry()
        if was_run_interrupted():
            message = IMMEDIATE_EXIT
            next_step = suggest_command("resume")
        fail(interruption_error(message, next_step), session.suggested_inventory)


def _preload_ending() -> None:
    """Load what prints a run's result or error. Either may suggest any command, and needs that command's options."""
    _ = result_tables
    traceback.format_exception(OSError())  # the log needs the lazy imports of this call
    for module in MODULES:
        import_commands(module)


async def _complete_error(error: OrchestratorError, command: str, session: Session) -> None:
    if ADVISED_OPTION.search(error.message):  # commands share their checks, but not their options
        error.message = name_commands(error.message, foreign_options(command))
    if session.connected and session.connected.remotes:
        await record_down_components(session.connected, error)


@contextmanager
def _treat_signals_as_ctrl_c() -> Iterator[None]:
    """Treat SIGTERM and SIGHUP like Ctrl-C, so that the command cleans up. The first signal sets the exit code."""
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


def show[Shown: Result | Document](
    result: Shown, session: Session, as_json: bool, print_text: Callable[[Any, Shown], None] | None = None
) -> None:
    """Print a result, and then fail with its error, if it has one. A `Summary` needs no ``print_text``."""
    printer: Callable[[Any, Any], None] = print_text or print_summary
    if isinstance(result, Suggesting):
        result = replace(result, render=session.render, is_verbose=bool(session.verbose))
    try:
        if as_json:
            _print_result_json(result, session.suggested_inventory)
        else:
            printer(stdout_console(), result)
    except OSError as error:
        if not isinstance(result, CompletedRun):
            raise
        with suppress(OSError):  # a failure to print must not change the exit code of a run
            stderr_console().print(f"cannot write the report: {error.strerror}", soft_wrap=True)
    if isinstance(result, Result) and result.error:
        fail(result.error, session.suggested_inventory)


def show_around_error[Suggested: Suggesting](
    result: Suggested,
    session: Session,
    before: Callable[[Any, Suggested], None],
    after: Callable[[Any, Suggested], None],
) -> None:
    """Print a result that ends with its own advice, which must stay last on the screen."""
    result = replace(result, render=session.render)
    before(stdout_console(), result)
    if error := result.error:
        print_error_text(stderr_console(), error, _log_failure("%s (exit %s)", error.message, error.exit_code))
    after(stdout_console(), result)
    if error:
        raise SystemExit(error.exit_code) from error


def export(result: Export, session: Session) -> None:
    """Print objects exactly as they are, and then fail with their error, if there is one."""
    if isinstance(result.content, bytes):
        sys.stdout.buffer.write(result.content)
    else:
        sys.stdout.write(result.content)
    sys.stdout.flush()
    if result.error:
        fail(result.error, session.suggested_inventory)


def _print_result_json(result: Result | Document, inventory: Path | None) -> None:
    if not isinstance(result, Result):
        print_json(result)
        return
    failure = None
    if error := result.error:
        next_step = render_remedy(error, typed_choices(), str(inventory or ""))
        failure = error_json(error, next_step, str(log_path() or ""))
    print_json(result.document(), failure)


def print_json(document: Document, failure: ErrorDocument | None = None) -> None:
    """Print the command's single JSON document. `orchestrator schema` describes each kind."""
    global _json_printed
    _json_printed = True
    content = document.model_dump(mode="json")
    if failure:
        content = with_error_keys(content, failure)
    print(json.dumps(content, indent=2, sort_keys=True), flush=True)


def fail(error: OrchestratorError, inventory: Path | None) -> NoReturn:
    """Print the error and the suggested next command, and raise SystemExit with the error's exit code.

    With `--json`, the error is also printed as a JSON document, unless the command has already printed one.
    """
    typed = typed_choices()
    next_step = render_remedy(error, typed, str(inventory or ""))
    log = _log_failure("%s (exit %s)", error.message, error.exit_code)
    with suppress(OSError):  # the terminal is gone
        print_error(stderr_console(), error, next_step, log, lambda step: render(step, typed, str(inventory or "")))
    # Look at sys.argv, because a command with an invalid option fails before `--json` is parsed.
    if "--json" in sys.argv[1:] and not _json_printed:
        with suppress(OSError):
            print_json(error_json(error, next_step, log))
    raise SystemExit(error.exit_code) from error


def log_crash() -> None:
    """Write the exception that is being handled to the debug log, and print the log's path."""
    if log := _log_failure("unexpected error"):
        print(f"log: {log}", file=sys.stderr)


def _log_failure(message: str, *values: object) -> str:
    """Log a failure with its traceback. Return the log's path, or an empty string if there is no log."""
    if path := log_path():
        logging.getLogger(__name__).error(message, *values, exc_info=sys.exception())
    return str(path or "")
