"""The `backup` command and its subcommands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.exit import print_json, run_command
from orchestrator.cli.groups import CommandGroup
from orchestrator.cli.schedule import schedule, status
from orchestrator.cli.session import connect
from orchestrator.errors import UsageError, suggest_external

if TYPE_CHECKING:
    from orchestrator.app.backups.take import BackupResult

commands = typer.Typer(name="backup", cls=CommandGroup)
commands.command("schedule")(schedule)
commands.command("status")(status)


@commands.callback(invoke_without_command=True)
def backup(
    context: typer.Context,
    inventory: options.Inventory,
    to: Annotated[
        str | None,
        typer.Option("--to", metavar=options.LOCATION, help="DIR, sftp://USER@HOST/PATH or s3://BUCKET/PREFIX."),
    ] = None,
    all_masters: Annotated[
        bool, typer.Option("--all-masters", help="Compare snapshots of all masters, and keep one.")
    ] = False,
    keep: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="Number of backups of this cluster to keep.")
    ] = None,
    keep_days: Annotated[
        float | None, typer.Option(metavar="DAYS", min=0.0, help="Delete backups older than DAYS.")
    ] = None,
    compress: Annotated[
        str, typer.Option(metavar=options.NAME, help="Compress: zstd or gzip.", autocompletion=one_of("zstd", "gzip"))
    ] = "",
    encrypt_to: options.EncryptTo = None,
    with_secrets: Annotated[
        bool, typer.Option("--with-secrets", help="Also archive the masters' files, including keys.")
    ] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Take a snapshot, verify it, and store it elsewhere.

    The snapshot comes from the member with the highest revision. The newest good backup is never deleted.

    Example: orchestrator backup -i cluster.yml --to ~/backups --keep 14
    """
    from orchestrator.adapters.stores.codec import make_codec_options
    from orchestrator.app.backups import take
    from orchestrator.app.sources.locations import open_backup_store
    from orchestrator.core.backups.locations import parse_destination

    if context.invoked_subcommand:
        return

    async def work() -> None:
        if to is None:
            raise UsageError(
                "name the backup's destination with --to", suggest_external("orchestrator", "backup", "--help")
            )
        if with_secrets and not encrypt_to:
            message = "--with-secrets stores every key of the cluster: name a public key with --encrypt-to"
            raise UsageError(message, suggest_external("orchestrator", "backup", "--help"))
        encoding = make_codec_options(compress, encrypt_to or ())
        store_context = open_backup_store(parse_destination(to), private=bool(encrypt_to))
        async with store_context as (store, spool), connect(inventory, quiet=quiet) as cluster:
            result = await take.back_up(
                cluster,
                store,
                spool,
                all_masters=all_masters,
                keep_count=keep,
                keep_days=keep_days,
                packing=encoding,
                with_secrets=with_secrets,
            )
        _print_backup(result, as_json=as_json)

    run_command(work, inventory)


def _print_backup(result: BackupResult, *, as_json: bool) -> None:
    """Print what was stored.

    Raises UnprovenError if the masters' snapshots are not known to agree, or if the secrets archive lacks a master.
    """
    fields = (result.path, result.metadata, result.removed, result.failed, result.comparison, result.secrets)
    if as_json:
        from orchestrator.core.report.json_output import backup_json

        print_json(backup_json(*fields))
    else:
        from orchestrator.adapters.screen.reporters import stdout_console
        from orchestrator.adapters.screen.run_tables import print_backup

        print_backup(stdout_console(), *fields)
    result.require_proven()


@commands.command("list")
def list_backups(
    place: Annotated[str, typer.Argument(metavar=options.LOCATION, help="DIR, sftp://..., s3://... or MASTER:DIR.")],
    inventory: options.OptionalInventory = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the backups in a directory, newest first.

    Shows each backup's cluster and revision, which checks it has passed, and how far archived WAL continues it.

    Example: orchestrator backup list ~/backups
    """
    from orchestrator.adapters.screen.layout import print_lines, print_rows
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.sources.catalog import list_backups_at, wal_coverages_at
    from orchestrator.core.backups.locations import HostLocation, parse_location
    from orchestrator.core.report.backups import backup_rows, wal_lines
    from orchestrator.core.report.json_output import backup_list_json

    async def work() -> None:
        location = parse_location(place)
        if isinstance(location, HostLocation):
            async with connect(inventory, quiet=quiet) as cluster:
                backups = await list_backups_at(location, cluster)
                coverages = await wal_coverages_at(location, cluster, backups)
        else:
            backups = await list_backups_at(location, None)
            coverages = await wal_coverages_at(location, None, backups)
        if as_json:
            print_json(backup_list_json(place, backups, coverages))
        else:
            print_rows(stdout_console(), backup_rows(backups, coverages) or (("no backups here",),))
            if coverages:
                print_lines(stdout_console(), wal_lines(coverages))

    run_command(work, inventory)
