"""The commands that continue an interrupted plan or repeat a part of a restore: `resume`, `restart-workers`, `join`."""

from __future__ import annotations

from typing import Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.confirm import confirm_destroyed, confirm_plan
from orchestrator.cli.exit import print_dry_run, print_run_result, run_command
from orchestrator.cli.session import connect, with_optional_snapshot
from orchestrator.errors import suggest_command

commands = typer.Typer()


@commands.command()
def resume(
    inventory: options.Inventory,
    run: options.Run = None,
    snapshot: options.OptionalSnapshot = None,
    identity: options.Identity = None,
    late: options.Late = None,
    without: options.Without = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    limit_rate: options.LimitRate = "",
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Continue an interrupted run.

    If another laptop started the run, the command first shows the plan and asks you to confirm it.

    Example: orchestrator resume -i cluster.yml
    """
    from orchestrator.app.runs import execute

    async def work() -> None:
        connection = connect(inventory, quiet=quiet, without=without, confirm=confirm, late=late)
        async with with_optional_snapshot(snapshot, connection) as (cluster, source):
            await confirm_destroyed(cluster, cluster.inventory.left_out, destroyed)
            path = source.path if source else None
            completed = await execute.resume(
                cluster,
                run,
                snapshot=path,
                answers=options.confirmation_flags(volumes_done),
                limit=limit_rate,
                confirm=lambda plan: confirm_plan(cluster, plan, confirm, verbose),
            )
        print_run_result(completed, inventory, as_json=as_json)

    run_command(work, inventory)


@commands.command()
def restart_workers(
    inventory: options.Inventory,
    restart: Annotated[
        str,
        typer.Option(
            metavar=options.NAME,
            help="reboot, pods or services; default: the inventory's.",
            callback=options.choice_validator("reboot", "pods", "services"),
            autocompletion=complete.one_of("reboot", "pods", "services"),
        ),
    ] = "",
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
    `--restart pods` also affects the masters: there it stops every container that predates the last restore.

    Example: orchestrator restart-workers -i cluster.yml
    """
    from orchestrator.app.runs import execute

    async def work() -> None:
        async with connect(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
            await confirm_destroyed(cluster, cluster.inventory.left_out, destroyed)
            completed = await execute.restart_workers(
                cluster, restart, confirm=lambda plan: confirm_plan(cluster, plan, confirm, verbose)
            )
        print_run_result(completed, inventory, as_json=as_json)

    run_command(work, inventory)


@commands.command()
def join(
    host: Annotated[
        str, typer.Argument(help="Master whose etcd member is new or has failed.", autocompletion=complete.master_names)
    ],
    inventory: options.Inventory,
    dry_run: options.DryRun = False,
    etcd: options.Etcd = None,
    override: options.Override = None,
    confirm: options.Confirm = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Add one master's etcd to the running cluster.

    Use it for a master that is new, was left out of a restore, or has failed. The other members need a quorum, and
    they keep serving.

    Example: orchestrator join master-2 -i cluster.yml
    """
    from orchestrator.app.restore import join as joining
    from orchestrator.app.runs import execute

    async def work() -> None:
        completed = None
        async with connect(inventory, quiet=quiet, confirm=confirm, master=host) as cluster:
            plan = await joining.plan_join(cluster, host, frozenset(override or ()), etcd)
            if not dry_run:
                await confirm_plan(cluster, plan, confirm, verbose)
                completed = await execute.run_plan(cluster, plan)
                await joining.report_agent_result(cluster, plan, host)
        if completed:
            print_run_result(completed, inventory, as_json=as_json)
        else:
            print_dry_run(plan, suggest_command("join", host), inventory, as_json, verbose)

    run_command(work, inventory)


commands.command(
    "reinit",
    help="Replace one failed etcd member. This is an alias of `join`.\n\n"
    "Example: orchestrator reinit master-2 -i cluster.yml",
)(join)
