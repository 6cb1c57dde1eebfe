"""The command line: arguments -> one call into `app` -> print -> exit code.

Heavy imports are in the commands, so that `--help` answers at once. `cli.exit` turns our errors into exit codes.
"""

from __future__ import annotations

import os
import re
import signal
import sys
import warnings
from copy import copy
from difflib import get_close_matches
from inspect import getdoc
from pathlib import Path
from typing import Annotated

import typer
from typer.models import CommandInfo

from orchestrator.cli import objects, restore, resume, status, undo  # noqa: F401 - `objects` adds to `snapshot`
from orchestrator.cli.backup import backup_app
from orchestrator.cli.exit import fail, leave, load_fast, note_crash
from orchestrator.cli.fleet import fleet
from orchestrator.cli.groups import Grouped
from orchestrator.cli.init import init
from orchestrator.cli.put_back import put_back
from orchestrator.cli.recover import recover
from orchestrator.cli.rehearse import rehearse
from orchestrator.cli.repeated import repeated_option
from orchestrator.cli.salvage import salvage
from orchestrator.cli.schema import schema
from orchestrator.cli.snapshot import snapshot_app
from orchestrator.cli.streams import secure_streams
from orchestrator.errors import InterruptedRunError, OrchestratorError, UsageError, again, program

app = typer.Typer(
    name="orchestrator",
    help="Restore etcd on every master of a Kubernetes cluster from one snapshot.\n\n"
    "Begin with `orchestrator init ops@10.0.0.11`, then `orchestrator check`. They change nothing on any host.",
    no_args_is_help=True,
    pretty_exceptions_enable=False,
    rich_markup_mode=None,  # rich's own help takes twice as long to import as all else together
    context_settings={
        "max_content_width": 120,
        "help_option_names": ["-h", "--help"],
        "default_map": dict.fromkeys(("help", "install_completion", "show_completion"), False),  # None loads pydantic
    },
    add_completion=True,
    cls=Grouped,
)

_HARMLESS = {
    "orchestrator": ("check", "init", "plan", "rehearse", "report", "runs", "schema", "snapshot", "status", "version"),
    "orchestrator backup": ("list", "status"),
    "orchestrator snapshot": ("diff", "get", "inspect", "ls", "status", "verify"),
}
"""The commands that change no cluster: only these are suggested for a mistyped name."""

REINIT = """Replace one failed etcd member. This is another name of `join`.

Example: orchestrator reinit master-2 -i cluster.yml"""


def _version(wanted: bool) -> None:
    if wanted:
        from orchestrator.cli.version import versions

        print(versions())
        raise typer.Exit


def show_version() -> None:
    """Show the versions for a bug report.

    Example: orchestrator version
    """
    _version(wanted=True)


@app.callback()
def program_options(
    version: Annotated[
        bool, typer.Option("--version", callback=_version, is_eager=True, help="Show the versions for a bug report.")
    ] = False,
) -> None:
    """Options of the program itself."""


for command in (
    init,
    restore.check,
    restore.plan,
    restore.restore,
    restore.apply,
    resume.resume,
    status.status,
    status.runs,
    status.report,
):
    app.command()(command)
app.command("restart-workers")(resume.restart_workers)
app.command()(resume.join)
app.command("reinit", help=REINIT)(resume.join)
for kind, text in undo.COMMANDS.items():
    app.command(kind, help=f"{text}\n\nExample: orchestrator {kind} -i cluster.yml")(undo.command_of(kind))
app.command()(salvage)
app.command("put-back")(put_back)
app.command()(recover)
app.command()(rehearse)
app.command()(fleet)
app.command()(schema)
app.command("version")(show_version)
app.add_typer(snapshot_app, name="snapshot")
app.add_typer(backup_app, name="backup")


def main() -> None:
    """The entry point. Typer's own exit code for wrong usage is 2; ours is 64, so that 2 keeps its one meaning."""
    load_fast()
    secure_streams()
    sys.argv[1:] = expanded(sys.argv[1:])
    if not sys.warnoptions:  # a library's deprecation is not the operator's business; `python -W default` shows it
        warnings.simplefilter("ignore")
    try:
        _start_log()
        command = typer.main.get_command(with_only(typed_command()))
        if option := repeated_option(command, sys.argv[1:]):
            fail(UsageError(f"{option} is given twice, but takes only one value"), None)
        code = command(prog_name="orchestrator", standalone_mode=False)
    except SystemExit as stop:
        code = stop.code
    except typer.Exit as stop:
        code = stop.exit_code
    except typer.Abort:
        fail(InterruptedRunError("interrupted", signal_number=signal.SIGINT), None)
    except OSError as error:
        what = "write to standard output" if error.filename is None else f"use {error.filename}"
        fail(OrchestratorError(f"cannot {what}: {error.strerror}", again()), None)
    except Exception as error:  # Typer's usage errors share no public base class
        if not hasattr(error, "format_message"):
            note_crash()
            raise
        if type(error).__name__ == "NoArgsIsHelpError":  # `orchestrator` alone: its help is the answer
            print(error.format_message())
            leave(0)
        context = getattr(error, "ctx", None)
        path = context.command_path if context else "orchestrator"
        fail(UsageError(_without_guess(error.format_message(), path), program(*path.split(), "--help")), None)
    leave(code or 0)


def _start_log() -> None:
    """Start the debug log, except for help and completion, which must answer at once."""
    if sys.argv[1:] and {"-h", "--help"}.isdisjoint(sys.argv) and "_ORCHESTRATOR_COMPLETE" not in os.environ:
        import logging
        import shlex

        from orchestrator import __version__
        from orchestrator.adapters.debug_log import start_log

        start_log()
        logging.getLogger(__name__).info(
            "%s on Python %s: %s", __version__, sys.version.split()[0], shlex.join(sys.argv[1:])
        )


def typed_command() -> list[str]:
    """The name of the command that was typed, or whose options a shell wants to complete."""
    line = os.environ.get("COMP_WORDS") or os.environ.get("_TYPER_COMPLETE_ARGS") or ""
    complete = line[: line.rfind(" ") + 1].split()  # the last word is being typed
    words = complete[1:] if "_ORCHESTRATOR_COMPLETE" in os.environ else sys.argv[1:]
    return [word for word in words if word != "--"][:1]


def with_only(asked: list[str]) -> typer.Typer:
    """The program with the asked command alone; if there is none, with the names of all."""
    alone = copy(app)
    alone.registered_commands = [it for it in app.registered_commands if [_name(it)] == asked]
    alone.registered_groups = [it for it in app.registered_groups if [it.name] == asked]
    return alone if alone.registered_commands or alone.registered_groups else _names_only()


def _names_only() -> typer.Typer:
    """The program with all commands, without their options: Typer takes a tenth of a second to read these."""
    listed = copy(app)
    listed.registered_commands, listed.registered_groups = [], []
    for command in app.registered_commands:
        listed.command(_name(command), help=command.help or getdoc(command.callback))(_never_run)
    for group in app.registered_groups:
        of_group = group.typer_instance or app
        own = of_group.registered_callback
        listed.command(group.name, help=getdoc(own.callback) if own else of_group.info.help)(_never_run)
    return listed


def _name(command: CommandInfo) -> str:
    return str(command.name or getattr(command.callback, "__name__", ""))


def _never_run() -> None:
    """Stands for a command in a list of names. Whoever types a command gets ``with_only`` it."""
    raise AssertionError


def _without_guess(message: str, path: str = "orchestrator") -> str:
    """The message, without Typer's guess at a command, which may name one that deletes data, or at an option that has
    little in common with the typed one."""
    if message.startswith("No such command"):
        message = message.partition(" Did you mean")[0]
        guesses = get_close_matches(
            message.partition("'")[2].rpartition("'")[0], _HARMLESS.get(path, ()), n=1, cutoff=0.7
        )
        return f"{message} Did you mean `{path} {guesses[0]}`?" if guesses else message
    typed, _, guess = message.removeprefix("No such option: ").partition(" (Possible options: ")
    is_far = guess and not get_close_matches(typed, guess.rstrip(")").split(", "), cutoff=0.75)
    return message.partition(" (Possible")[0] if is_far else message


def expanded(words: list[str]) -> list[str]:
    """The command line with `--option=~/path` as the operator means it: shells leave that `~` as it is."""
    return [re.sub(r"^(--[a-z-]+=)~(?=/)", lambda found: f"{found[1]}{Path.home()}", word) for word in words]
