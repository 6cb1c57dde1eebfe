"""The `backup schedule` and `backup status` commands."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.confirm import confirm_plan
from orchestrator.cli.exit import print_json, print_run_result, run_command
from orchestrator.cli.session import connect
from orchestrator.errors import OrchestratorError, UsageError


def schedule(
    inventory: options.Inventory,
    every: Annotated[str, typer.Option("--every", metavar="PERIOD", help="Interval, such as 15m, 6h or 1d.")] = "6h",
    on: Annotated[int, typer.Option("--on", metavar="N", min=1, help="How many masters take backups.")] = 2,
    keep: Annotated[
        int | None, typer.Option("--keep", metavar="N", min=1, help="Backups to keep on each master.")
    ] = 28,
    keep_days: Annotated[
        int | None, typer.Option("--keep-days", metavar="DAYS", min=1, help="Delete backups older than DAYS.")
    ] = None,
    folder: Annotated[
        str, typer.Option("--folder", metavar="PATH", help="Directory for the backups on the masters.")
    ] = "",
    encrypt_to: options.EncryptTo = None,
    verify: Annotated[
        str, typer.Option("--verify", metavar="PERIOD", help="Test-restore the newest backup this often, e.g. 7d.")
    ] = "",
    wal: Annotated[bool, typer.Option("--wal", help="Also archive the WAL, to recover any moment.")] = False,
    on_failure: Annotated[
        str, typer.Option("--on-failure", metavar="UNIT", help="systemd unit to start if a backup fails.")
    ] = "",
    remove: Annotated[
        bool, typer.Option("--remove", help="Remove the schedule from all masters; backups stay.")
    ] = False,
    dry_run: options.DryRun = False,
    confirm: options.Confirm = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Schedule backups on the masters with systemd timers.

    First shows a diff of what will change on each master.

    Example: orchestrator backup schedule -i cluster.yml --every 6h --keep 28
    """
    from orchestrator.adapters.screen.layout import print_lines
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.adapters.stores.age import read_public_keys
    from orchestrator.app.backups import schedules
    from orchestrator.app.runs import execute
    from orchestrator.core.backups.schedules import ScheduleSettings, backup_directory, parse_period, parse_unit

    async def work() -> None:
        if folder:
            _check_directory(folder)
        unit = parse_unit(on_failure) if on_failure else ""
        if verify and encrypt_to:
            raise UsageError(
                "--verify: masters cannot read encrypted backups; use `orchestrator fleet verify --identity`"
            )
        completed, period, keys = None, parse_period(every), read_public_keys(encrypt_to or ())
        verify_s = parse_period(verify, weekly=True) if verify else 0
        async with connect(inventory, quiet=quiet) as cluster:
            directory = backup_directory(cluster.inventory.cluster, folder)
            terms = ScheduleSettings(period, on, directory, keep, keep_days, unit, keys, verify_s, wal)
            planned = await schedules.plan_schedule(cluster, None if remove else terms, inventory)
            if not as_json:
                print_lines(stdout_console(), planned.diffs)
            if planned.plan and not dry_run:
                await confirm_plan(cluster, planned.plan, confirm, verbose)
                completed = await execute.run_plan(cluster, planned.plan)
        if completed:
            print_run_result(completed, inventory, as_json=as_json)
        elif as_json:
            from orchestrator.core.report.json_output import schedule_json

            print_json(schedule_json(planned.diffs))
        elif not planned.plan:
            print_lines(stdout_console(), ("nothing to change: the schedule is already in place",))

    run_command(work, inventory)


def status(
    inventory: options.Inventory,
    nagios: Annotated[bool, typer.Option("--nagios", help="Print one line for Nagios; exit 0, 1, 2 or 3.")] = False,
    warn_after: Annotated[
        str, typer.Option("--warn-after", metavar="PERIOD", help="Age for WARNING with --nagios.")
    ] = "12h",
    critical_after: Annotated[
        str, typer.Option("--critical-after", metavar="PERIOD", help="Age for CRITICAL with --nagios.")
    ] = "1d",
    prometheus: Annotated[
        Path | None, typer.Option("--prometheus", metavar="FILE", help="Write metrics to a node_exporter textfile.")
    ] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Show the scheduled backups of every master.

    Prints the last good backup with its age and size, the WAL archive's recoverable window, and any failures.

    Example: orchestrator backup status -i cluster.yml --nagios --warn-after 12h
    """
    from orchestrator.adapters.screen.layout import print_lines, print_pairs
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.backups import schedules
    from orchestrator.app.sources.schedules import query_schedules
    from orchestrator.core.backups import schedule_status
    from orchestrator.core.text import parse_seconds

    async def work() -> None:
        try:
            await report_status()
        except OrchestratorError as error:
            if not nagios:
                raise
            reason = error.message.replace("|", "/")  # Nagios treats the text after a `|` as performance data
            print_lines(stdout_console(), (f"ETCD BACKUP UNKNOWN - {reason}",))
            raise typer.Exit(3) from error

    async def report_status() -> None:
        async with connect(inventory, quiet=quiet or nagios) as cluster:
            schedules_by_host, unreachable = await query_schedules(cluster)
            name = cluster.inventory.cluster
        statuses = schedule_status.backup_statuses(schedules_by_host.values())
        if prometheus:
            is_up = {host.name: host.name in schedules_by_host for host in cluster.inventory.masters}
            schedules.write_metrics(prometheus, schedule_status.prometheus_metrics(name, statuses, is_up))
        if nagios:
            warn_s, critical_s = parse_seconds(warn_after), parse_seconds(critical_after)
            result = schedule_status.nagios_result(
                statuses, unreachable, warn_after_s=warn_s, critical_after_s=critical_s
            )
            print_lines(stdout_console(), (result.line,))
            raise typer.Exit(result.code)
        if as_json:
            from orchestrator.core.report.json_output import backup_status_json

            print_json(backup_status_json(statuses, unreachable))
        else:
            print_pairs(stdout_console(), schedule_status.status_lines(statuses, unreachable))

    run_command(work, inventory)


def _check_directory(directory: str) -> None:
    """Raise UsageError for a path with characters that are special in a systemd unit or in a shell."""
    from orchestrator.core.inventory.values import validate_host_path

    try:
        validate_host_path(directory)
    except ValueError as error:
        raise UsageError(f"--folder: {error}") from error
