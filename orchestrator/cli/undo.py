"""The `abort`, `rollback`, `finish` and `unlock` commands, which undo or close a run."""

from typing import Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.option_groups import GroupedOptionsCommand
lazy from orchestrator.adapters.screen.result_tables import print_result
lazy from orchestrator.app.runs.options import RunOptions
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.stored_runs.undo import UndoRequest, undo_run
lazy from orchestrator.cli.exit import run_command, show

commands = typer.Typer()

OpenRun = Annotated[
    str | None, typer.Argument(description="Run id; default: the unfinished run.", autocompletion=complete.run_ids)
]
RunToRollBack = Annotated[
    str | None,
    typer.Argument(
        description="Run id; default: the unfinished run, or else the newest put-back or restore not yet undone.",
        autocompletion=complete.run_ids,
    ),
]
RunToFinish = Annotated[
    str | None,
    typer.Argument(
        description="Run id; default: the unfinished run, or else the newest that kept files.",
        autocompletion=complete.run_ids,
    ),
]


@commands.command()
def abort(
    inventory: options.Inventory,
    run: OpenRun = None,
    dry_run: options.DryRun = False,
    override: options.Override = None,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Undo a restore before its point of no return. Restarts the services on etcd's old data.

    Example: orchestrator abort -i cluster.yml
    """
    request = UndoRequest("abort", run, frozenset(override or ()), RunOptions(volumes_done), dry_run)
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        shows_steps=steps,
        confirm=confirm,
        without=without,
        destroyed=destroyed,
        workers_later=True,  # an abort needs no facts about the workers, and the API may be down
    )
    _run_and_show(request, session, as_json)


@commands.command(cls=GroupedOptionsCommand)
def rollback(
    inventory: options.Inventory,
    run: RunToRollBack = None,
    dry_run: options.DryRun = False,
    override: options.Override = None,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    protect: options.Protect = True,
    require_healthy: options.RequireApplications = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Undo a restore after its point of no return. Reverts etcd to its data from before the restore.

    Example: orchestrator rollback -i cluster.yml
    """
    run_options = RunOptions(volumes_done, require_healthy=require_healthy)
    request = UndoRequest("rollback", run, frozenset(override or ()), run_options, dry_run, protect)
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        shows_steps=steps,
        confirm=confirm,
        without=without,
        destroyed=destroyed,
    )
    _run_and_show(request, session, as_json)


@commands.command()
def finish(
    inventory: options.Inventory,
    run: RunToFinish = None,
    dry_run: options.DryRun = False,
    override: options.Override = None,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Delete the old data and files that a run has kept. Afterwards, the run cannot be rolled back.

    Example: orchestrator finish -i cluster.yml
    """
    request = UndoRequest("finish", run, frozenset(override or ()), RunOptions(volumes_done), dry_run)
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        shows_steps=steps,
        confirm=confirm,
        without=without,
        destroyed=destroyed,
    )
    _run_and_show(request, session, as_json)


@commands.command()
def unlock(
    inventory: options.Inventory,
    run: OpenRun = None,
    dry_run: options.DryRun = False,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Remove the lock of a run that has not stopped any service. The run's heartbeat must have expired.

    Example: orchestrator unlock -i cluster.yml
    """
    request = UndoRequest("unlock", run, frozenset(), RunOptions(volumes_done), dry_run)
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        shows_steps=steps,
        confirm=confirm,
        without=without,
        destroyed=destroyed,
    )
    _run_and_show(request, session, as_json)


def _run_and_show(request: UndoRequest, session: Session, as_json: bool) -> None:
    show(run_command(undo_run, request, session), session, as_json, print_result)
