"""The commands that continue an interrupted plan or repeat a part of a restore: `resume`, `restart-workers`, `join`."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.option_groups import GroupedOptionsCommand
lazy from orchestrator.adapters.screen.result_tables import print_result
lazy from orchestrator.app.join import command as joining
lazy from orchestrator.app.runs.options import RunOptions
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.app.stale_runs import aborting_if_stale
lazy from orchestrator.app.stored_runs import restart_workers as restarting
lazy from orchestrator.app.stored_runs import resume as resuming
lazy from orchestrator.cli.exit import run_command, show

commands = typer.Typer()


@commands.command(cls=GroupedOptionsCommand)
def resume(
    inventory: options.Inventory,
    run: options.Run = None,
    snapshot: options.OptionalSnapshot = None,
    identity: options.Identity = None,
    late: options.Late = None,
    override: options.Override = None,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    require_healthy: options.RequireApplications = False,
    limit_rate: options.LimitRate = "",
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Continue an interrupted run.

    If another laptop started the run, the command first shows the plan and asks you to confirm it.
    After exit code 21, it checks the applications again.

    Example: orchestrator resume -i cluster.yml
    """
    source = SnapshotRequest.parse(snapshot, identity) if snapshot else None
    run_options = RunOptions(volumes_done, limit_rate, identity, require_healthy)
    request = resuming.ResumeRequest(run, source, run_options, frozenset(override or ()))
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        confirm=confirm,
        without=without,
        late=late,
        workers_later=True,
        destroyed=destroyed,
    )
    show(run_command(aborting_if_stale(resuming.resume), request, session), session, as_json, print_result)


@commands.command()
def restart_workers(
    inventory: options.Inventory,
    restart: Annotated[
        str,
        typer.Option(
            metavar=options.NAME,
            description="reboot, pods or services; default: the inventory's.",
            callback=options.choice_validator("reboot", "pods", "services"),
            autocompletion=complete.one_of("reboot", "pods", "services"),
        ),
    ] = "",
    dry_run: options.DryRun = False,
    override: options.Override = None,
    confirm: options.Confirm = None,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Restart the workers in batches.

    If a restore still has workers to restart, only those are restarted.
    A worker restarts only if its kubelet reaches a ready API server.
    `--restart pods` and `reboot` stop every pod of a batch, without a drain.
    `pods` also affects the masters: there it stops every container that predates the last restore.

    Example: orchestrator restart-workers -i cluster.yml
    """
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        confirm=confirm,
        without=without,
        destroyed=destroyed,
    )
    request = restarting.RestartRequest(restart, frozenset(override or ()), dry_run)
    show(run_command(restarting.restart_workers, request, session), session, as_json, print_result)


@commands.command()
def join(
    host: Annotated[
        str,
        typer.Argument(
            description="Master whose etcd member is new or has failed.", autocompletion=complete.master_names
        ),
    ],
    inventory: options.Inventory,
    gone: Annotated[
        list[str] | None,
        typer.Option("--gone", metavar="MEMBER", description="Lost etcd member that the new machine replaces."),
    ] = None,
    dry_run: options.DryRun = False,
    etcd: Annotated[
        Path | None, typer.Option(metavar=options.FILE, description="etcd binary for a new member; default: its own.")
    ] = None,
    override: options.Override = None,
    confirm: options.Confirm = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Add one master's etcd to the running cluster.

    Use it for a master that is new, was excluded from a restore, or has failed. The other members need a quorum, and
    they keep running. On kubeadm, a new machine needs only the packages.

    Example: orchestrator join master-2 -i cluster.yml
    """
    request = joining.JoinRequest(host, frozenset(override or ()), etcd, dry_run, tuple(gone or ()))
    session = Session(
        inventory, host_timeout=host_timeout, quiet=quiet, verbose=verbose, shows_steps=steps, confirm=confirm
    )
    show(run_command(joining.join, request, session), session, as_json, print_result)


commands.command(
    "reinit",
    description="Alias of `join`.\n\nExample: orchestrator reinit master-2 -i cluster.yml",
)(join)
