"""The entry point and the root of the command tree.

The rest of the program is imported only when a command runs, so that help and completion are fast.
"""

import re
import signal
import sys
import warnings
from difflib import get_close_matches
from pathlib import Path
from typing import Annotated, Any, NoReturn
lazy import logging
lazy import shlex

import typer

from orchestrator.cli.groups import MODULES, LazyGroup, find_repeated_option
from orchestrator.cli.startup import is_completing, pause_garbage_collection, resume_garbage_collection
from orchestrator.cli.streams import flush_and_exit, prepare_streams
from orchestrator.errors import InterruptedRunError, OrchestratorError, UsageError, suggest_external
lazy from orchestrator import __version__
lazy from orchestrator.adapters.debug_log import start_log
lazy from orchestrator.app.runs.awaited import forget_awaited_runs
lazy from orchestrator.app.session.last_command import record_beginning, record_ending
lazy from orchestrator.cli.exit import fail, log_crash
lazy from orchestrator.cli.version import show_version

_CHANGING_COMMANDS = ("restore", "apply", "put-back", "join", "reinit", "restart-workers")
_UNDOS = ("abort", "rollback", "finish", "unlock")
_ONLY_SHOWS = re.compile(r"-h|--help|--dry-run|-[qv]*n[qv]*")

app = typer.Typer(
    name="orchestrator",
    description="Restore etcd on every master of a Kubernetes cluster from one snapshot.\n\n"
    "Start with `orchestrator init ops@10.0.0.11`, then `orchestrator check`. They do not change any host.",
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # rich's help formatter takes twice as long to import as all other modules together
    context_settings={"max_content_width": 120, "help_option_names": ["-h", "--help"]},
    add_completion=True,
    # Typer would suggest any command after a typo. `LazyGroup` inherits its own suggestions from `CommandGroup`,
    # which offers only read-only commands.
    suggest_commands=False,
    cls=LazyGroup,
)


def _print_version(is_requested: bool) -> None:
    if is_requested:
        show_version()
        raise typer.Exit


@app.callback()
def program_options(
    version: Annotated[
        bool,
        typer.Option(
            "--version", callback=_print_version, is_eager=True, description="Show the versions for a bug report."
        ),
    ] = False,
) -> None:
    """Declare the options that precede a command, such as `--version`."""


def load_all_commands() -> Any:
    """Return the root group with all commands loaded, for tools that inspect every command and option."""
    root: Any = typer.main.get_command(app)
    context = typer.Context(root)
    root.commands = {name: root.get_command(context, name) for name in root.list_commands(context)}
    return root


def main() -> None:
    """Run the command line and exit.

    Wrong usage exits with 64 instead of Typer's 2, because `plan --detailed-exitcode` uses 2 for its result.
    """
    prepare_streams()
    sys.argv[1:] = expand_tildes(sys.argv[1:])
    if not sys.warnoptions:  # hide the libraries' deprecation warnings; `python -W default` shows them
        warnings.simplefilter("ignore")
    pause_garbage_collection()  # until the use case starts
    is_recorded = False
    try:
        _start_log()
        is_recorded = record_command(sys.argv[1:])
        command = typer.main.get_command(app)
        if option := find_repeated_option(command, sys.argv[1:]):
            raise UsageError(f"{option} is given twice, but takes only one value")  # noqa: TRY301
        code = command(prog_name="orchestrator", standalone_mode=False)
    except SystemExit as stop:
        code = stop.code
    except typer.Exit as stop:
        code = stop.exit_code
    except OrchestratorError as error:  # an argument was refused before the command began
        _fail(error)
    except typer.Abort:
        _fail(InterruptedRunError("interrupted", signal_number=signal.SIGINT))
    except OSError as error:
        operation = "write to standard output" if error.filename is None else f"use {error.filename}"
        _fail(OrchestratorError(f"cannot {operation}: {error.strerror}"))
    except Exception as error:  # Typer's usage errors share no public base class
        if not hasattr(error, "format_message"):
            log_crash()
            raise
        context = getattr(error, "ctx", None)
        path = context.command_path if context else "orchestrator"
        _drop_unlikely_options(error)
        _fail(UsageError(error.format_message(), suggest_external(*path.split(), "--help")))
    finally:
        resume_garbage_collection()
        if is_recorded:
            record_ending()
    flush_and_exit(code or 0)


def _fail(error: OrchestratorError) -> NoReturn:
    fail(error, None)


def record_command(words: list[str]) -> bool:
    """Keep a later `resume` or `rollback` from taking an older run for this command's.

    Do this first, because the command may fail at any point, or be killed. An undo that fails must not keep the next
    `rollback` from its run. Return whether the command's ending must be recorded too.
    """
    if any(map(_ONLY_SHOWS.fullmatch, words)):
        return False
    command = _intended_command(words)
    if command in (*_CHANGING_COMMANDS, *_UNDOS) or words[:2] == ["backup", "schedule"]:
        forget_awaited_runs()
    if command in _CHANGING_COMMANDS:
        record_beginning(command)
    return command in _CHANGING_COMMANDS


def _intended_command(words: list[str]) -> str | None:
    """Return the command, even if it is mistyped or follows its options."""
    commands = [*names for names in MODULES.values()]
    if words and not words[0].startswith("-"):
        words = get_close_matches(words[0], commands, n=1)
    return next((word for word in words if word in commands), None)


def _start_log() -> None:
    """Start the debug log, except for help and shell completion, which must be fast."""
    if sys.argv[1:] and {"-h", "--help"}.isdisjoint(sys.argv) and not is_completing():
        start_log()
        logging.getLogger(__name__).info(
            "%s on Python %s: %s", __version__, sys.version.split()[0], shlex.join(sys.argv[1:])
        )


def _drop_unlikely_options(error: Any) -> None:
    """Remove the suggestions from a `NoSuchOption` error unless one of them closely resembles the typed option."""
    if getattr(error, "possibilities", None) and not get_close_matches(
        error.option_name, error.possibilities, cutoff=0.75
    ):
        error.possibilities = None


def expand_tildes(words: list[str]) -> list[str]:
    """Expand the `~` in arguments of the form `--option=~/path`, which shells leave unexpanded."""
    return [re.sub(r"^(--[a-z-]+=)~(?=/)", lambda match: f"{match[1]}{Path.home()}", word) for word in words]
