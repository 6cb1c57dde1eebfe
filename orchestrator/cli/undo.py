"""The commands that take a run back, or end it for good: they differ in their plans alone."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from orchestrator.cli import options
from orchestrator.cli.confirm import confirm_destroyed, confirm_plan
from orchestrator.cli.exit import print_dry_run, print_ended, run_command
from orchestrator.cli.session import opened
from orchestrator.errors import NextStep, ours

if TYPE_CHECKING:
    from orchestrator.app.undo import Kind, Undoing


COMMANDS: dict[Kind, str] = {
    "abort": "Undo a restore before its point of no return. Start what was stopped again, on the old data.",
    "rollback": "Undo a restore after its point of no return. Stop all masters, put the old data back, start them.",
    "finish": "Delete the old data and files that a proven run kept. The run can no longer be rolled back.",
    "unlock": "Free the masters from a run that has stopped nothing. The laptop of that run must be silent.",
}
"""Help texts by command."""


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
        from orchestrator.app import undo as undoing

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

    return command if kind == "rollback" else _without_override(command)


def _without_override(command: Callable[..., None]) -> Callable[..., None]:
    """Hide the option from Typer: only a rollback has checks to override."""
    signature = inspect.signature(command, eval_str=True)
    parameters = [parameter for parameter in signature.parameters.values() if parameter.name != "override"]
    command.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]
    return command


def _same_undo(found: Undoing, run: str | None, without: Sequence[str]) -> NextStep:
    """Return the command that carries out the undo of a dry run."""
    flags = [word for name in found.plan.overrides for word in ("--override", name)]
    flags += [word for name in without for word in ("--without", name)]
    named = () if found.others and not run else (found.plan.undoes,)  # a finish of a named run deletes less
    return ours(found.kind, *named, *flags)
