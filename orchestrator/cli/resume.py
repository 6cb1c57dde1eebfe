"""Runs under way and parts of a restore: resume, restart-workers, join."""

from __future__ import annotations

from typing import Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.confirm import confirm_destroyed, confirm_plan
from orchestrator.cli.exit import print_dry_run, print_ended, run_command
from orchestrator.cli.session import opened, with_any_snapshot
from orchestrator.errors import suggest_command

commands = typer.Typer()


@commands.command()
def resume(
    inventory: options.Inventory,
    run: options.Run = None,
    snapshot: options.MaybeSnapshot = None,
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
    """Continue an interrupted run. Another laptop shows its plan first, and asks you to confirm it.

    Example: orchestrator resume -i cluster.yml
    """
    from orchestrator.app.runs import execute

    async def work() -> None:
        opening = opened(inventory, quiet=quiet, without=without, confirm=confirm, late=late)
        async with with_any_snapshot(snapshot, opening) as (cluster, found):
            await confirm_destroyed(cluster, cluster.inventory.left_out, destroyed)
            path = found.path if found else None
            ended = await execute.resume(
                cluster,
                run,
                snapshot=path,
                answers=options.answers(volumes_done),
                limit=limit_rate,
                confirm=lambda plan: confirm_plan(cluster, plan, confirm, verbose),
            )
        print_ended(ended, inventory, as_json=as_json)

    run_command(work, inventory)


@commands.command()
def restart_workers(
    inventory: options.Inventory,
    restart: Annotated[
        str,
        typer.Option(
            metavar=options.NAME,
            help="How: reboot, pods or services; default: the policy.",
            callback=options.only("reboot", "pods", "services"),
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
    """Restart the workers in batches. If a restore has workers left to restart, restarts only those, as it was planned.

    `--restart pods` also ends the containers on masters that are older than the last restore.

    Example: orchestrator restart-workers -i cluster.yml
    """
    from orchestrator.app.runs import execute, workers

    async def work() -> None:
        async with opened(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
            await confirm_destroyed(cluster, cluster.inventory.left_out, destroyed)
            unfinished = await workers.open_workers_run(cluster)
            if unfinished:
                ended = await execute.resume(
                    cluster, unfinished.run, confirm=lambda plan: confirm_plan(cluster, plan, confirm, verbose)
                )
            else:
                made = await workers.plan_workers(workers.with_restart(cluster, restart))
                await confirm_plan(cluster, made, confirm, verbose)
                ended = await execute.run_plan(cluster, made)
        print_ended(ended, inventory, as_json=as_json)

    run_command(work, inventory)


@commands.command()
def join(
    host: Annotated[
        str, typer.Argument(help="Master whose member is new, or has failed.", autocompletion=complete.masters)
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
    """Let one master's etcd join the others.

    It is new, was left out of a restore, or has failed. The others need a quorum; they keep serving.

    Example: orchestrator join master-2 -i cluster.yml
    """
    from orchestrator.app.restore import join as joining
    from orchestrator.app.runs import execute

    async def work() -> None:
        ended = None
        async with opened(inventory, quiet=quiet, confirm=confirm, master=host) as cluster:
            made = await joining.plan_join(cluster, host, frozenset(override or ()), etcd)
            if not dry_run:
                await confirm_plan(cluster, made, confirm, verbose)
                ended = await execute.run_plan(cluster, made)
                await joining.tell_result(cluster, made, host)
        if ended:
            print_ended(ended, inventory, as_json=as_json)
        else:
            print_dry_run(made, suggest_command("join", host), inventory, as_json, verbose)

    run_command(work, inventory)


commands.command(
    "reinit",
    help="Replace one failed etcd member. This is another name of `join`.\n\n"
    "Example: orchestrator reinit master-2 -i cluster.yml",
)(join)
