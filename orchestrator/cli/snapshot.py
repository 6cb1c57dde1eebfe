"""The `snapshot` commands. They connect to a host only to read a file that is stored there."""

from __future__ import annotations

import time
from typing import Annotated

import typer

from orchestrator.cli import objects, options, replay
from orchestrator.cli.exit import print_json, run_sync_command
from orchestrator.cli.groups import CommandGroup
from orchestrator.cli.session import open_standalone_snapshot
from orchestrator.errors import RefusedError

commands = typer.Typer(
    name="snapshot",
    cls=CommandGroup,
    help="Verify, inspect or roll forward a snapshot. Changes no cluster.",
    no_args_is_help=True,
)
DEFAULT_TOKEN = "etcd-cluster"  # noqa: S105 - etcd's default cluster token, not a secret


@commands.command("verify")
def verify(
    file: options.SnapshotFile,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Verify a snapshot's sha256 and every page in it.

    If the file is damaged, reports what is wrong and where, and exits with 3.

    Example: orchestrator snapshot verify backup.db
    """
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.objects import inspection

    def work() -> None:
        with open_standalone_snapshot(file, inventory, quiet=quiet) as (source, reporter):
            verification = inspection.verify_file(source, reporter)
        if as_json:
            from orchestrator.core.backups.inspection import verification_json

            print_json(verification_json(verification))
        else:
            from orchestrator.adapters.screen.snapshot_tables import print_verification

            print_verification(stdout_console(), verification)
        if not verification.is_whole:
            raise RefusedError(
                f"{file} is damaged or incomplete: take another backup, or copy this one again from where it was saved"
            )

    run_sync_command(work)


@commands.command("inspect")
def inspect(
    file: options.SnapshotFile,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    initial_cluster: Annotated[
        str | None, typer.Option(metavar="NAME=URL,...", help="Predict the member ids after a restore.")
    ] = None,
    token: Annotated[str, typer.Option(metavar="TOKEN", help="Cluster token.")] = DEFAULT_TOKEN,
    bump_revision: Annotated[
        int | None, typer.Option(metavar="N", min=1, help="Predict the HashKV after a bump of N.")
    ] = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Show a snapshot's etcd statistics and Kubernetes objects.

    Also predicts the HashKV after a restore.

    Example: orchestrator snapshot inspect backup.db --json
    """
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.objects import inspection

    def work() -> None:
        with open_standalone_snapshot(file, inventory, quiet=quiet) as (source, reporter):
            details = inspection.inspect_file(
                source, reporter, initial_cluster=initial_cluster, token=token, bump=bump_revision
            )
        if as_json:
            print_json(details)
        else:
            from orchestrator.adapters.screen.snapshot_tables import print_inspection

            print_inspection(stdout_console(), details, time.time())

    run_sync_command(work)


commands.command(
    "status", help="An alias of `inspect`, named as in etcdutl.\n\nExample: orchestrator snapshot status backup.db"
)(inspect)
commands.add_typer(objects.commands)
commands.add_typer(replay.commands)
