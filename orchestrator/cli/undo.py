"""The commands that take a run back, or end it for good: they differ in their plans alone."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.confirm import confirm_destroyed, confirm_plan
from orchestrator.cli.exit import print_dry_run, print_ended, run_command
from orchestrator.cli.session import opened
from orchestrator.errors import NextStep, suggest_command

if TYPE_CHECKING:
    from orchestrator.app.restore.undo import Kind, Undoing

commands = typer.Typer()
COMMANDS: dict[Kind, str] = {
    "abort": "Undo a restore before its point of no return. Start what was stopped again, on the old data.",
    "rollback": "Undo a restore after its point of no return. Stop all masters, put the old data back, start them.",
    "finish": "Delete the old data and files that a proven run kept. The run can no longer be rolled back.",
    "unlock": "Free the masters from a run that has stopped nothing. The laptop of that run must be silent.",
}
"""Help texts by command."""

_DEFAULT_RUNS = {
    "abort": "the open run",
    "rollback": "the open run, or else the newest restore",
    "finish": "the open run, or else the newest that kept files",
    "unlock": "the open run",
}


def command_of(kind: Kind) -> Callable[..., None]:
    """The command that takes a run back in that way."""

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
            ended = None
            async with opened(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
                found = await undoing.plan_undo(cluster, kind, run, frozenset(override or ()))
                if not dry_run:
                    await confirm_plan(cluster, found.plan, confirm, verbose)
                    await confirm_destroyed(cluster, cluster.inventory.left_out, destroyed)
                    ended = await undoing.carry_out(found, answers=options.answers(volumes_done))
            if ended:
                print_ended(ended, inventory, as_json=as_json)
            else:
                print_dry_run(found.plan, _same_undo(found, run, without or ()), inventory, as_json, verbose)

        run_command(work, inventory)

    command.__signature__ = _signature(command, kind)  # type: ignore[attr-defined]
    return command


def _signature(command: Callable[..., None], kind: Kind) -> inspect.Signature:
    """Return the parameters that Typer sees: each undo has its own default run, and only a rollback has checks."""
    signature = inspect.signature(command, eval_str=True)
    parameters = dict(signature.parameters)
    argument = typer.Argument(help=f"Run id; default: {_DEFAULT_RUNS[kind]}.", autocompletion=complete.runs)
    parameters["run"] = parameters["run"].replace(annotation=Annotated[str | None, argument])
    if kind != "rollback":
        del parameters["override"]
    return signature.replace(parameters=list(parameters.values()))


def _same_undo(found: Undoing, run: str | None, without: Sequence[str]) -> NextStep:
    """Return the command that carries out the undo of a dry run."""
    flags = [word for name in found.plan.overrides for word in ("--override", name)]
    flags += [word for name in without for word in ("--without", name)]
    named = () if found.others and not run else (found.plan.undoes,)  # a finish of a named run deletes less
    return suggest_command(found.kind, *named, *flags)


for _kind, _summary in COMMANDS.items():
    commands.command(_kind, help=f"{_summary}\n\nExample: orchestrator {_kind} -i cluster.yml")(command_of(_kind))
