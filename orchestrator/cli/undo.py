"""The `abort`, `rollback`, `finish` and `unlock` commands, which undo or close a run.

The four commands share one implementation, because only their plans differ.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import complete, options

if TYPE_CHECKING:
    from orchestrator.app.stored_runs.undo import UndoKind


commands = typer.Typer()
HELP_BY_COMMAND: dict[UndoKind, str] = {
    "abort": "Undo a restore before its point of no return. Restarts the stopped services; no data is lost.",
    "rollback": "Undo a restore after its point of no return. Puts back the data from before the restore.",
    "finish": "Delete the data and files that a run has set aside. Afterwards, the run cannot be rolled back.",
    "unlock": "Release the masters from a run that has stopped nothing. The run's heartbeat must be stale.",
}
"""The help text of each command."""

_DEFAULT_RUNS = {
    "abort": "the open run",
    "rollback": "the open run, or else the newest put-back or restore not yet undone",
    "finish": "the open run, or else the newest that kept files",
    "unlock": "the open run",
}
"""The run on which each command acts if the operator names none, in the words of the help text."""


def make_command(kind: UndoKind) -> Callable[..., None]:
    """Build the Typer command function for `abort`, `rollback`, `finish` or `unlock`."""

    def command(
        inventory: options.Inventory,
        run: options.Run = None,
        dry_run: options.DryRun = False,
        override: options.Override = None,
        without: options.Without = None,
        destroyed: options.Destroyed = None,
        confirm: options.Confirm = None,
        volumes_done: options.VolumesDone = False,
        require_healthy: options.RequireApplications = False,
        host_timeout: options.HostTimeout = "",
        as_json: options.Json = False,
        steps: options.Steps = False,
        verbose: options.Verbose = 0,
        quiet: options.Quiet = False,
    ) -> None:
        from orchestrator.adapters.screen.result_tables import print_result
        from orchestrator.app.runs.execute import RunOptions
        from orchestrator.app.session.session import Session
        from orchestrator.app.stored_runs.undo import UndoRequest, undo_run
        from orchestrator.cli.exit import run_command, show

        run_options = RunOptions(volumes_done, require_healthy=require_healthy)
        request = UndoRequest(kind, run, frozenset(override or ()), run_options, dry_run)
        session = Session(
            inventory,
            host_timeout=host_timeout,
            quiet=quiet,
            verbose=verbose,
            shows_steps=steps,
            confirm=confirm,
            without=without,
            destroyed=destroyed,
            workers_later=kind == "abort",  # it needs no facts of theirs, and the API may be down
        )
        show(run_command(undo_run, request, session), session, as_json, print_result)

    command.__signature__ = _signature(command, kind)  # type: ignore[attr-defined]
    return command


def _signature(command: Callable[..., None], kind: UndoKind) -> inspect.Signature:
    """Return the signature that Typer sees for one of the four commands.

    The help for the run argument names that command's default, and not every command has every option.
    """
    signature = inspect.signature(command, eval_str=True)
    parameters = dict(signature.parameters)
    argument = typer.Argument(help=f"Run id; default: {_DEFAULT_RUNS[kind]}.", autocompletion=complete.run_ids)
    parameters["run"] = parameters["run"].replace(annotation=Annotated[str | None, argument])
    if kind not in ("abort", "rollback"):
        del parameters["override"]
    if kind != "rollback":
        del parameters["require_healthy"]
    return signature.replace(parameters=list(parameters.values()))


for _kind, _summary in HELP_BY_COMMAND.items():
    commands.command(_kind, help=f"{_summary}\n\nExample: orchestrator {_kind} -i cluster.yml")(make_command(_kind))
