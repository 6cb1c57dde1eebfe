"""The commands that restore a cluster: `check`, `plan`, `restore` and `apply`."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.option_groups import GroupedOptionsCommand
from orchestrator.errors import UsageError
lazy from orchestrator.adapters.screen.check_tables import print_check, print_verdict
lazy from orchestrator.adapters.screen.plan_tables import print_plan
lazy from orchestrator.adapters.screen.result_tables import print_result
lazy from orchestrator.app.check.command import CheckRequest, check_cluster
lazy from orchestrator.app.old_settings.preparation import OldSettingsRequest
lazy from orchestrator.app.rebuild.request import RebuildRequest
lazy from orchestrator.app.restore import commands as use_cases
lazy from orchestrator.app.restore.request import PlanRequest
lazy from orchestrator.app.restore.saved_plan import read_plan
lazy from orchestrator.app.restore.source import parse_source
lazy from orchestrator.app.runs.options import RunOptions
lazy from orchestrator.app.salvage.request import narrow_source
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.app.stale_runs import aborting_if_stale
lazy from orchestrator.app.stored_runs import apply as saved_plans
lazy from orchestrator.cli.exit import run_command, show, show_around_error
lazy from orchestrator.core.applications.scope import RUN_AT_ONCE, Purpose

commands = typer.Typer()
Salvage = Annotated[
    bool,
    typer.Option(
        "--salvage",
        description="Restore from the newest etcd data that survives on the masters; no snapshot is needed.",
    ),
]
WithSecrets = Annotated[
    bool,
    typer.Option(
        "--with-secrets",
        description="Also rebuild masters that have lost their certificates, keys and manifests, "
        "from the backup's secrets archive or, on kubeadm, a copy of `pki` near any snapshot, such as a cron job's.",
    ),
]
WithSettings = Annotated[
    bool,
    typer.Option(
        "--with-settings",
        description="Also revert the control plane's static pod manifests to the snapshot's, to undo an upgrade.",
    ),
]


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
        bool,
        typer.Option(
            "--compare-data", description="Compare the members' data even if it is large; pauses etcd's writes."
        ),
    ] = False,
    require_healthy: options.RequireHealthy = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Report whether a restore is needed and what blocks it.

    Does not change the cluster.

    Example: orchestrator check -i cluster.yml --snapshot backup.db
    """
    typed = options.optional_snapshot(snapshot, place)
    source = SnapshotRequest.parse(typed, identity) if typed else None
    request = CheckRequest(source, frozenset(override or ()), take_over, compare_data, require_healthy, identity)
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet, without=without, gone=gone, only_checks=True)
    result = run_command(check_cluster, request, session)
    if result.has_state and not as_json:
        show_around_error(result, session, print_check, print_verdict)
    else:
        show(result, session, as_json, print_check)


@commands.command(cls=GroupedOptionsCommand)
def plan(
    inventory: options.Inventory,
    place: options.SnapshotArgument = None,
    snapshot: options.SnapshotOption = None,
    salvage: Salvage = False,
    only: options.SalvageFrom = None,
    with_secrets: WithSecrets = False,
    with_settings: WithSettings = False,
    protect: options.Protect = True,
    at: options.At = "",
    wal: options.Wal = None,
    etcd: options.Etcd = None,
    out: Annotated[
        Path | None, typer.Option("-o", "--out", metavar="FILE", description="Save the plan for `apply`.")
    ] = None,
    runbook: Annotated[
        Path | None,
        typer.Option("--runbook", metavar="FILE", description="Save the plan as commands to run manually (Markdown)."),
    ] = None,
    strategy: options.Strategy = "",
    etcdutl: options.Etcdutl = None,
    identity: options.Identity = None,
    override: options.Override = None,
    without: options.Without = None,
    gone: options.Gone = None,
    take_over: options.TakeOver = "",
    diff: options.Diff = False,
    summary: Annotated[bool, typer.Option("--summary", description="Show only the summary (the default).")] = False,
    detailed_exitcode: Annotated[
        bool, typer.Option("--detailed-exitcode", description="Exit with 2 on success, as Terraform does for changes.")
    ] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Show what a restore will do and what will be lost.

    Does not change the cluster. With --at, it may run a temporary etcd on a master, and then deletes its files.

    Example: orchestrator plan -i cluster.yml --snapshot backup.db -o my.plan
    """
    overrides = frozenset(override or ())
    typed = (
        options.optional_snapshot(snapshot, place) if salvage else options.required_snapshot("plan", snapshot, place)
    )
    source = parse_source(typed or "", identity, at, wal, overrides, etcd, salvages=salvage)
    source = narrow_source(source, only)
    wanted = _request_class(with_secrets=with_secrets, with_settings=with_settings)(
        snapshot=source,
        overrides=overrides,
        strategy=strategy,
        tool=etcdutl,
        take_over=take_over,
        lists_objects=diff,
        protects=protect,
        purpose=Purpose.RUNBOOK if runbook else RUN_AT_ONCE,
    )
    request = use_cases.PreviewRequest(wanted, out, runbook)
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=0 if summary else verbose,
        shows_steps=steps and not summary,
        without=without,
        gone=gone,
    )
    show(run_command(use_cases.preview_restore, request, session), session, as_json, print_plan)
    if detailed_exitcode:
        raise typer.Exit(2)


@commands.command(cls=GroupedOptionsCommand)
def restore(
    inventory: options.Inventory,
    place: options.SnapshotArgument = None,
    snapshot: options.SnapshotOption = None,
    salvage: Salvage = False,
    only: options.SalvageFrom = None,
    with_secrets: WithSecrets = False,
    with_settings: WithSettings = False,
    protect: options.Protect = True,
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
    require_healthy: options.RequireApplications = False,
    limit_rate: options.LimitRate = "",
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Restore every master from one snapshot.

    Shows the plan and asks you to confirm it. Then stops the control plane, restores etcd on the masters (the hosts
    that run etcd), verifies the data, and starts the control plane again. Changes since the snapshot are reverted.

    Example: orchestrator restore -i cluster.yml --snapshot backup.db
    """
    overrides = frozenset(override or ())
    typed = (
        options.optional_snapshot(snapshot, place) if salvage else options.required_snapshot("restore", snapshot, place)
    )
    source = parse_source(typed or "", identity, at, wal, overrides, etcd, salvages=salvage)
    source = narrow_source(source, only)
    wanted = _request_class(with_secrets=with_secrets, with_settings=with_settings)(
        snapshot=source,
        overrides=overrides,
        strategy=strategy,
        tool=etcdutl,
        take_over=take_over,
        lists_objects=diff,
        protects=protect,
    )
    request = use_cases.RestoreRequest(wanted, RunOptions(volumes_done, limit_rate, identity, require_healthy), dry_run)
    session = Session(
        inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        shows_steps=steps,
        confirm=confirm,
        without=without,
        gone=gone,
        destroyed=destroyed,
    )
    show(run_command(aborting_if_stale(use_cases.restore), request, session), session, as_json, print_result)


@commands.command()
def apply(
    planfile: Annotated[Path, typer.Argument(description="Plan saved by `plan -o`.")],
    inventory: options.InventoryOverride = None,
    identity: options.Identity = None,
    destroyed: options.Destroyed = None,
    confirm: options.Confirm = None,
    volumes_done: options.VolumesDone = False,
    require_healthy: options.RequireApplications = False,
    limit_rate: options.LimitRate = "",
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    steps: options.Steps = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Run a saved plan, unless it is stale or already used.

    Example: orchestrator apply my.plan --confirm prod-1
    """
    saved = read_plan(planfile)
    request = saved_plans.ApplyRequest(saved, RunOptions(volumes_done, limit_rate, identity, require_healthy))
    absent = (*saved.inventory.left_out, *saved.inventory.skipped, *saved.inventory.passed_over)
    session = Session(
        inventory or Path(saved.inventory_path),
        declared=None if inventory else saved.inventory,
        host_timeout=host_timeout,
        quiet=quiet,
        verbose=verbose,
        shows_steps=steps,
        confirm=confirm,
        without=[host.name for host in absent],
        gone=saved.inventory.gone,
        destroyed=destroyed,
    )
    show(run_command(aborting_if_stale(saved_plans.apply), request, session), session, as_json, print_result)


def _request_class(*, with_secrets: bool, with_settings: bool) -> type[PlanRequest]:
    """Return the variant of the restore that these options choose. Each is a use case of its own."""
    if with_secrets and with_settings:
        raise UsageError("--with-secrets does not work with --with-settings: the archive has its own manifests")
    if with_secrets:
        return RebuildRequest
    if with_settings:
        return OldSettingsRequest
    return PlanRequest
