"""The `abort`, `rollback`, `finish` and `unlock` commands, which undo or close a run.

A run is the execution of one plan, such as a restore. The four commands share one implementation, because only their
own plans differ.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.confirm import confirm_destroyed, confirm_plan
from orchestrator.cli.exit import print_dry_run, print_run_result, run_command
from orchestrator.cli.session import connect
from orchestrator.errors import NextStep, suggest_command

if TYPE_CHECKING:
    from orchestrator.app.restore.undo import PlannedUndo, UndoKind

commands = typer.Typer()
HELP_BY_COMMAND: dict[UndoKind, str] = {
    "abort": "Undo a restore before its point of no return. Restarts the stopped services on the old data.",
    "rollback": "Undo a restore after its point of no return. Restarts all masters on their old data.",
    "finish": "Delete the old data and files that a proven run kept. Afterwards, the run cannot be rolled back.",
    "unlock": "Release the masters from a run that has stopped nothing. The run's heartbeat must be stale.",
}
"""The help text of each command."""

_DEFAULT_RUNS = {
    "abort": "the open run",
    "rollback": "the open run, or else the newest restore",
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
        host_timeout: options.HostTimeout = "",
        as_json: options.Json = False,
        verbose: options.Verbose = 0,
        quiet: options.Quiet = False,
    ) -> None:
        from orchestrator.app.restore import undo as undoing

        async def work() -> None:
            completed = None
            async with connect(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
                planned = await undoing.plan_undo(cluster, kind, run, frozenset(override or ()))
                if not dry_run:
                    await confirm_plan(cluster, planned.plan, confirm, verbose)
                    await confirm_destroyed(cluster, cluster.inventory.left_out, destroyed)
                    completed = await undoing.execute_undo(planned, answers=options.confirmation_flags(volumes_done))
            if completed:
                print_run_result(completed, inventory, as_json=as_json)
            else:
                print_dry_run(planned.plan, _real_run_command(planned, run, without or ()), inventory, as_json, verbose)

        run_command(work, inventory)

    command.__signature__ = _signature(command, kind)  # type: ignore[attr-defined]
    return command


def _signature(command: Callable[..., None], kind: UndoKind) -> inspect.Signature:
    """Return the signature that Typer sees for one of the four commands.

    The help for the run argument names that command's default, and only `rollback` has the `--override` option.
    """
    signature = inspect.signature(command, eval_str=True)
    parameters = dict(signature.parameters)
    argument = typer.Argument(help=f"Run id; default: {_DEFAULT_RUNS[kind]}.", autocompletion=complete.run_ids)
    parameters["run"] = parameters["run"].replace(annotation=Annotated[str | None, argument])
    if kind != "rollback":
        del parameters["override"]
    return signature.replace(parameters=list(parameters.values()))


def _real_run_command(undoing: PlannedUndo, run: str | None, without: Sequence[str]) -> NextStep:
    """Return the command to suggest after `--dry-run`, which executes the plan that was shown."""
    flags = [word for name in undoing.plan.overrides for word in ("--override", name)]
    flags += [word for name in without for word in ("--without", name)]
    # Without a run id, `finish` also deletes the files of earlier aborts and rollbacks. An id would change the plan.
    named = () if undoing.other_runs and not run else (undoing.plan.undoes,)
    return suggest_command(undoing.kind, *named, *flags)


for _kind, _summary in HELP_BY_COMMAND.items():
    commands.command(_kind, help=f"{_summary}\n\nExample: orchestrator {_kind} -i cluster.yml")(make_command(_kind))
