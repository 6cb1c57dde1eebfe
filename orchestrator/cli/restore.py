"""The commands that restore a cluster: `check`, `plan`, `restore` and `apply`."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.confirm import confirm_destroyed, confirm_plan
from orchestrator.cli.exit import fail, print_dry_run, print_json, print_run_result, run_command
from orchestrator.cli.replay import connect_with_snapshot_at, replay_request
from orchestrator.cli.session import connect, with_optional_snapshot
from orchestrator.errors import NextStep, UsageError, suggest_command, suggest_external

if TYPE_CHECKING:
    from orchestrator.app.replay.snapshot import ReplayRequest
    from orchestrator.core.model.plan import Plan

commands = typer.Typer()


@commands.command()
def check(
    inventory: options.Inventory,
    place: options.SnapshotArgument = None,
    snapshot: options.OptionalSnapshot = None,
    identity: options.Identity = None,
    override: options.Override = None,
    without: options.Without = None,
    gone: options.Gone = None,
    take_over: options.TakeOver = "",
    compare_data: Annotated[
        bool, typer.Option("--compare-data", help="Compare even large databases; pauses etcd's writes.")
    ] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Report whether a restore is needed and what blocks it.

    Changes nothing.

    Example: orchestrator check -i cluster.yml --snapshot backup.db
    """
    from orchestrator.adapters.screen.check_tables import print_findings
    from orchestrator.adapters.screen.layout import print_next_command, print_text
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.restore.diagnosis import diagnose_cluster

    async def work() -> None:
        connection = connect(inventory, quiet=quiet, without=without, gone=gone)
        async with with_optional_snapshot(options.optional_snapshot(snapshot, place), connection) as (cluster, source):
            checked, diagnosis = await diagnose_cluster(
                cluster, source, frozenset(override or ()), take_over, identity, compare_data=compare_data
            )
            hosts = (*checked.observation.facts_by_host, *checked.observation.unreachable)
            next_command = diagnosis.command.to_shell(str(inventory), sys.argv[1:])
            with cluster.reporter.suspended():
                if as_json:
                    from orchestrator.core.report.json_output import check_json

                    print_json(check_json(checked.findings, hosts, diagnosis.sentence, next_command))
                else:
                    print_findings(stdout_console(), checked.findings, hosts)
                    print_text(stdout_console(), diagnosis.sentence, "diagnosis: ")
            checked.require_passed(cluster.inventory, take_over, diagnosis.command)
        if not as_json:
            print_next_command(stdout_console(), next_command)

    run_command(work, inventory)


@commands.command()
def plan(
    inventory: options.Inventory,
    place: options.SnapshotArgument = None,
    snapshot: options.SnapshotOption = None,
    at: options.At = "",
    wal: options.Wal = None,
    etcd: options.Etcd = None,
    out: Annotated[Path | None, typer.Option("-o", "--out", metavar="FILE", help="Save the plan for `apply`.")] = None,
    runbook: Annotated[
        Path | None,
        typer.Option("--runbook", metavar="FILE", help="Save the plan as commands to type by hand (Markdown)."),
    ] = None,
    strategy: options.Strategy = "",
    etcdutl: options.Etcdutl = None,
    identity: options.Identity = None,
    override: options.Override = None,
    without: options.Without = None,
    gone: options.Gone = None,
    take_over: options.TakeOver = "",
    diff: options.Diff = False,
    summary: Annotated[bool, typer.Option("--summary", help="Show the phases without their steps.")] = False,
    detailed_exitcode: Annotated[
        bool, typer.Option("--detailed-exitcode", help="Exit 2 on success, as Terraform does for changes.")
    ] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Show what a restore will do and what will be lost.

    Changes nothing on any host.

    Example: orchestrator plan -i cluster.yml --snapshot backup.db -o restore.plan
    """
    from orchestrator.app.restore import planning, saved_plan

    async def work() -> None:
        if runbook and at:
            raise UsageError(
                "--runbook does not work with --at: write a snapshot with `snapshot replay`, and plan from that file"
            )
        connection = connect(inventory, quiet=quiet, without=without, gone=gone)
        request = _restore_replay_request(at, wal, etcd, override)
        async with connect_with_snapshot_at(
            options.required_snapshot("plan", snapshot, place), request, connection
        ) as (
            cluster,
            source,
        ):
            make = partial(planning.make_plan, strategy=strategy, tool=etcdutl, every_name=diff, take_over=take_over)
            planned = await make(cluster, source, frozenset(override or ()), inventory)
        restore_plan = planned.plan
        if out:
            saved_plan.write_plan(restore_plan, out)
        if runbook:
            saved_plan.write_runbook(restore_plan, runbook)
        next_step = (
            suggest_external("orchestrator", "apply", str(out), *_identity_options(identity))
            if out
            else _restore_command(restore_plan, source.address, identity)
        )
        if as_json:
            from orchestrator.core.report.json_output import plan_json

            print_json(plan_json(restore_plan, planned.rows))
        else:
            from orchestrator.adapters.screen.plan_tables import print_plan
            from orchestrator.adapters.screen.reporters import stdout_console

            next_command, rows = next_step.to_shell(str(inventory)), planned.rows if diff else ()
            print_plan(
                stdout_console(),
                restore_plan,
                verbose=verbose,
                brief=summary,
                next_command=next_command,
                resource_costs=rows,
            )
        if detailed_exitcode:
            raise typer.Exit(2)

    run_command(work, inventory)


@commands.command()
def restore(
    inventory: options.Inventory,
    place: options.SnapshotArgument = None,
    snapshot: options.SnapshotOption = None,
    at: options.At = "",
    wal: options.Wal = None,
    etcd: options.Etcd = None,
    strategy: options.Strategy = "",
    etcdutl: options.Etcdutl = None,
    identity: options.Identity = None,
    override: options.Override = None,
    without: options.Without = None,
    gone: options.Gone = None,
    take_over: options.TakeOver = "",
    diff: options.Diff = False,
    dry_run: options.DryRun = False,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    limit_rate: options.LimitRate = "",
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Restore every master from one snapshot.

    Shows the plan, asks you to confirm it, runs it and verifies the restored data.

    Example: orchestrator restore -i cluster.yml --snapshot backup.db
    """
    from orchestrator.app.restore import planning
    from orchestrator.app.runs import execute

    async def work() -> None:
        connection = connect(inventory, quiet=quiet, without=without, gone=gone, confirm=confirm)
        request = _restore_replay_request(at, wal, etcd, override)
        async with connect_with_snapshot_at(
            options.required_snapshot("restore", snapshot, place), request, connection
        ) as (
            cluster,
            source,
        ):
            make = partial(planning.make_plan, strategy=strategy, tool=etcdutl, every_name=diff, take_over=take_over)
            planned = await make(cluster, source, frozenset(override or ()), inventory)
            restore_plan, costs = planned.plan, planned.rows if diff else ()
            if dry_run:
                next_step = _restore_command(restore_plan, source.address, identity)
                with cluster.reporter.suspended():
                    print_dry_run(restore_plan, next_step, inventory, as_json, verbose, costs)
                return
            await confirm_plan(cluster, restore_plan, confirm, verbose, costs)
            await confirm_destroyed(cluster, restore_plan.inventory.left_out, destroyed)
            completed = await execute.run_plan(
                cluster,
                restore_plan,
                snapshot=source.path,
                answers=options.confirmation_flags(volumes_done),
                limit=limit_rate,
            )
        print_run_result(completed, inventory, as_json=as_json)

    run_command(work, inventory)


@commands.command()
def apply(
    planfile: Annotated[Path, typer.Argument(help="Plan saved by `plan -o`.")],
    inventory: options.InventoryOverride = None,
    identity: options.Identity = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    limit_rate: options.LimitRate = "",
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Run a saved plan, unless it is stale or already used.

    Example: orchestrator apply restore.plan --confirm prod-1
    """
    from orchestrator.app.restore import saved_plan
    from orchestrator.app.runs import execute

    async def work() -> None:
        async with connect(
            inventory or restore_plan.inventory,
            quiet=quiet,
            without=without,
            gone=restore_plan.inventory.gone,
            confirm=confirm,
        ) as cluster:
            await saved_plan.refuse_stale_plan(cluster, restore_plan)
            await confirm_plan(cluster, restore_plan, confirm, verbose)
            await confirm_destroyed(cluster, restore_plan.inventory.left_out, destroyed)
            completed = await execute.run_plan(
                cluster, restore_plan, answers=options.confirmation_flags(volumes_done), limit=limit_rate
            )
        print_run_result(completed, inventory_path, as_json=as_json)

    try:
        restore_plan = saved_plan.read_plan(planfile)
    except UsageError as error:
        fail(error, inventory)
    without = [host.name for host in (*restore_plan.inventory.left_out, *restore_plan.inventory.skipped)]
    inventory_path = inventory or Path(restore_plan.inventory_path)
    run_command(work, inventory_path)


def _restore_replay_request(
    at: str, wal: list[Path] | None, etcd: Path | None, overrides: list[str] | None
) -> ReplayRequest | None:
    """Return the request for `--at`. The snapshot will replace the cluster's data, so a real etcd must check it."""
    if not (request := replay_request(at, wal, overrides=overrides)):
        return None
    from dataclasses import replace

    from orchestrator.app.replay.snapshot import Confirmation

    return replace(request, confirmation=Confirmation.REQUIRED, etcd=etcd)


def _restore_command(restore_plan: Plan, snapshot: str, identity: Path | None) -> NextStep:
    """Return the `restore` command that has the same options as the plan."""
    from orchestrator.app.restore.planning import selection_options, strategy_options

    extra = selection_options(restore_plan.inventory, snapshot, restore_plan.overrides, restore_plan.undoes)
    extra += restore_plan.replay_options
    extra += strategy_options(restore_plan.strategy, restore_plan.tool)
    return suggest_command("restore", *extra, *_identity_options(identity))


def _identity_options(identity: Path | None) -> list[str]:
    return ["--identity", str(identity)] if identity else []
