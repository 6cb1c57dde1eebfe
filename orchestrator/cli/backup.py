"""The `backup` command and its subcommands."""

from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.encryption import Unencrypted, choose_plaintext, refuse_contradiction
from orchestrator.cli.groups import CommandGroup
from orchestrator.cli.option_groups import GroupedOptionsCommand
from orchestrator.cli.schedule import schedule, status
from orchestrator.errors import UsageError, suggest_external
lazy from orchestrator.adapters.screen.backup_tables import print_backups
lazy from orchestrator.adapters.stores.codec import make_codec_options
lazy from orchestrator.app.backups import listing
lazy from orchestrator.app.backups.take import BackupRequest, take_backup
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.cli.exit import run_command, show
lazy from orchestrator.core.backups.locations import parse_destination
lazy from orchestrator.core.backups.schedules import retention_days

commands = typer.Typer(name="backup", cls=CommandGroup)
commands.command("schedule", cls=GroupedOptionsCommand)(schedule)
commands.command("status")(status)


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
