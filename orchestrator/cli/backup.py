"""The `backup` command and its subcommands."""

from functools import partial
from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.encryption import Unencrypted, choose_plaintext, refuse_contradiction
from orchestrator.cli.groups import CommandGroup
from orchestrator.cli.option_groups import GroupedOptionsCommand
from orchestrator.core.option_values import DEFAULT_INVENTORY
from orchestrator.errors import UsageError, suggest_external
lazy from orchestrator.adapters.screen.backup_tables import print_backups, print_schedule_change
lazy from orchestrator.adapters.screen.layout import print_whole
lazy from orchestrator.adapters.screen.reporters import stderr_console, stdout_console
lazy from orchestrator.adapters.stores.age import read_public_keys
lazy from orchestrator.adapters.stores.codec import make_codec_options
lazy from orchestrator.app.backups import listing, schedules
lazy from orchestrator.app.backups.status import (
    StatusRequest,
    evaluate_copy_for_nagios,
    evaluate_for_nagios,
    show_copy_status,
    show_status,
)
lazy from orchestrator.app.backups.take import BackupRequest, take_backup
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.cli.choices import typed_choices
lazy from orchestrator.cli.exit import run_command, show
lazy from orchestrator.core.backups.locations import parse_destination
lazy from orchestrator.core.backups.schedules import (
    DEFAULT_KEEP,
    ScheduleSettings,
    parse_unit,
    retention_days,
    timer_period,
    whole_retention_days,
)
lazy from orchestrator.core.backups.uploads import validate_upload_command
lazy from orchestrator.core.inventory.values import validate_host_path
lazy from orchestrator.core.report.backups.results import ScheduleChange
lazy from orchestrator.core.text import printable

commands = typer.Typer(name="backup", cls=CommandGroup)


@commands.callback(invoke_without_command=True)
def backup(
    context: typer.Context,
    inventory: options.Inventory,
    to: Annotated[
        str | None,
        typer.Option("--to", metavar=options.LOCATION, description="DIR, sftp://USER@HOST/PATH or s3://BUCKET/PREFIX."),
    ] = None,
    all_masters: Annotated[
        bool, typer.Option("--all-masters", description="Compare snapshots of all masters, and keep one.")
    ] = False,
    keep: Annotated[
        int | None, typer.Option(metavar="N", ge=1, description="Number of backups of this cluster to keep.")
    ] = None,
    keep_days: Annotated[
        str | None, typer.Option(metavar="DAYS", description="Delete backups older than this, such as 14 or 2w.")
    ] = None,
    compress: Annotated[
        str,
        typer.Option(
            metavar=options.NAME, description="Compress with zstd or gzip.", autocompletion=one_of("zstd", "gzip")
        ),
    ] = "",
    encrypt_to: options.EncryptTo = None,
    unencrypted: Unencrypted = False,
    with_secrets: Annotated[
        bool, typer.Option("--with-secrets", description="Also archive the masters' files, including keys.")
    ] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Take a snapshot, verify it, and store it elsewhere.

    The snapshot comes from the member with the highest revision. The newest good backup is never deleted.

    Example: orchestrator backup -i cluster.yml --to ~/backups --keep 14
    """
    if context.invoked_subcommand:
        return

    help_step = suggest_external("orchestrator", "backup", "--help")
    if to is None:
        raise UsageError("specify the backup's destination with --to", help_step)
    if with_secrets and not encrypt_to:
        raise UsageError(
            "--with-secrets stores every key of the cluster: specify a public key with --encrypt-to", help_step
        )
    refuse_contradiction(encrypt_to, unencrypted)
    packing = make_codec_options(compress, encrypt_to or ())
    days = None if keep_days is None else retention_days(keep_days)
    plaintext = choose_plaintext(unencrypted)
    request = BackupRequest(parse_destination(to), packing, all_masters, keep, days, with_secrets, plaintext=plaintext)
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet, workers_later=True)
    show(run_command(take_backup, request, session), session, as_json)


@commands.command("schedule", cls=GroupedOptionsCommand)
def schedule(
    inventory: options.Inventory,
    every: Annotated[
        str, typer.Option("--every", metavar="PERIOD", description="Interval, such as 90m, 6h or daily.")
    ] = "6h",
    on: Annotated[
        int | None,
        typer.Option("--on", metavar="N", ge=1, description="How many masters take backups; by default up to 2."),
    ] = None,
    keep: Annotated[
        int | None,
        typer.Option(
            "--keep",
            metavar="N",
            ge=1,
            description="Backups to keep on each master; by default 28, or all within --keep-days.",
        ),
    ] = None,
    keep_days: Annotated[
        str | None,
        typer.Option("--keep-days", metavar="DAYS", description="Delete backups older than this, such as 14 or 2w."),
    ] = None,
    folder: Annotated[
        str, typer.Option("--folder", metavar="PATH", description="Directory for the backups on the masters.")
    ] = "",
    encrypt_to: options.EncryptTo = None,
    with_secrets: Annotated[
        bool, typer.Option("--with-secrets", description="Also save the masters' files and keys when they change.")
    ] = False,
    verify: Annotated[
        str,
        typer.Option("--verify", metavar="PERIOD", description="Test-restore the newest backup this often, e.g. 1w."),
    ] = "",
    wal: Annotated[
        bool, typer.Option("--wal", description="Also archive etcd's WAL, to restore to any time between backups.")
    ] = False,
    upload: Annotated[
        str | None,
        typer.Option("--upload", metavar="COMMAND", description="Shell command that stores $FILE elsewhere as $NAME."),
    ] = None,
    unencrypted: Unencrypted = False,
    on_failure: Annotated[
        str, typer.Option("--on-failure", metavar="UNIT", description="systemd unit to start if a backup fails.")
    ] = "",
    remove: Annotated[
        bool, typer.Option("--remove", description="Remove the schedule from all masters, but keep the backups.")
    ] = False,
    override: options.Override = None,
    dry_run: options.DryRun = False,
    confirm: options.Confirm = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Schedule backups on the masters with systemd timers.

    First shows what will run, when and where. With -v, also shows the units and scripts as a diff. A new schedule
    runs its jobs once.

    Example: orchestrator backup schedule -i cluster.yml --every 6h --keep 28
    """
    if folder:
        _check_directory(folder)
    unit = parse_unit(on_failure) if on_failure else ""
    if verify and encrypt_to:
        raise UsageError("--verify: masters cannot read encrypted backups; use `fleet verify --identity FILE`")
    if with_secrets and not encrypt_to:
        raise UsageError("--with-secrets stores every key of the cluster: specify a public key with --encrypt-to")
    refuse_contradiction(encrypt_to, unencrypted)
    period = timer_period(every)
    keys = read_public_keys(encrypt_to or ())
    verify_s = timer_period(verify, weekly=True) if verify else 0
    days = None if keep_days is None else whole_retention_days(keep_days)
    if keep is None and days is None:
        keep = DEFAULT_KEEP
    command = "" if upload is None else validate_upload_command(upload, with_wal=wal)
    settings = ScheduleSettings(period, on, folder, keep, days, unit, keys, verify_s, wal, command, with_secrets)
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet, verbose=verbose, confirm=confirm)
    print_change = partial(print_schedule_change, verbose=verbose)
    preview = partial(print_change, stderr_console())
    choices = schedules.ScheduleChoices(frozenset(typed_choices().options), frozenset(override or ()), unencrypted)
    request = schedules.ScheduleRequest(None if remove else settings, choices, dry_run, preview)
    result = run_command(schedules.schedule_backups, request, session)
    if isinstance(result, ScheduleChange):
        show(result, session, as_json, print_change)
    else:
        show(result, session, as_json)


@commands.command("status")
def status(
    inventory: options.Inventory,
    place: Annotated[
        str | None,
        typer.Argument(metavar=options.LOCATION, description="Read only this copy: DIR, sftp://... or s3://..."),
    ] = None,
    nagios: Annotated[
        bool, typer.Option("--nagios", description="Print one line for Nagios; exit 0, 1, 2 or 3.")
    ] = False,
    warn_after: Annotated[
        str,
        typer.Option(
            "--warn-after", metavar="PERIOD", description="Backup age for WARNING, with --nagios or LOCATION."
        ),
    ] = "12h",
    critical_after: Annotated[
        str, typer.Option("--critical-after", metavar="PERIOD", description="Backup age for CRITICAL.")
    ] = "1d",
    prometheus: Annotated[
        Path | None,
        typer.Option("--prometheus", metavar="FILE", description="Write metrics to a node_exporter textfile."),
    ] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Show the scheduled backups of every master.

    Says whether `restore --snapshot latest` would work, and how to clear each problem. Also shows up to when the
    masters' disks, and the uploaded files alone, can recover the cluster. Fails if the status is critical. With a
    LOCATION, checks the copy there instead, without an inventory or a key.

    Example: orchestrator backup status -i cluster.yml --nagios --warn-after 12h
    """
    is_default = inventory == Path(DEFAULT_INVENTORY)
    used = None if place is not None and is_default else inventory  # a suggestion must not name a missing file
    session = Session(used, host_timeout=host_timeout, quiet=quiet or nagios, workers_later=True)
    request = StatusRequest(warn_after, critical_after, prometheus, place)
    if not nagios:
        show(run_command(show_status if place is None else show_copy_status, request, session), session, as_json)
        return
    result = run_command(evaluate_for_nagios if place is None else evaluate_copy_for_nagios, request, session)
    print_whole(stdout_console(), printable(result.line))
    raise typer.Exit(result.code)


@commands.command("list")
def list_backups(
    place: Annotated[
        str, typer.Argument(metavar=options.LOCATION, description="DIR, sftp://..., s3://... or MASTER:DIR.")
    ],
    inventory: options.OptionalInventory = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the backups in a directory, newest first.

    Shows each backup's cluster and revision, which checks it has passed, and how far the archived WAL extends past it.

    Example: orchestrator backup list ~/backups
    """
    session = Session.for_files(inventory, host_timeout=host_timeout, quiet=quiet)
    show(run_command(listing.list_backups, place, session), session, as_json, print_backups)


def _check_directory(directory: str) -> None:
    """Raise UsageError for a path with characters that are special in a systemd unit or in a shell."""
    try:
        validate_host_path(directory)
    except ValueError as error:
        raise UsageError(f"--folder: {error}") from error
