"""The commands for masters that have lost their data or their files: `salvage` and `put-back`."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
lazy from orchestrator.adapters.screen.backup_tables import print_put_back
lazy from orchestrator.app.put_back import command as putting_back
lazy from orchestrator.app.salvage import command as salvaging
lazy from orchestrator.app.salvage.request import SalvageRequest
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.cli.exit import run_command, show
lazy from orchestrator.core.report.put_back import PutBackPlan

commands = typer.Typer()


@commands.command()
def salvage(
    inventory: options.Inventory,
    to: Annotated[Path, typer.Option("--to", metavar="FILE", description="File to create; must end in .db.")],
    only: options.SalvageFrom = None,
    snapshot: Annotated[
        str | None,
        typer.Option("--snapshot", metavar="LOCATION", description="Backup to consider besides the scheduled ones."),
    ] = None,
    etcd: options.Etcd = None,
    override: options.Unhashed = "",
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Create a snapshot from a master's data, without a quorum.

    Combines the databases, backups and WALs on the masters, takes the newest state that can be verified, and reports
    what is lost. Does not change the masters' data.

    Example: orchestrator salvage -i cluster.yml --to salvaged.db
    """
    backup = SnapshotRequest.parse(snapshot, identity) if snapshot else None
    request = SalvageRequest(to, backup, etcd=etcd, identity=identity, allow_unhashed=override == "unhashed")
    request = request.only_from(only or "")
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet)
    show(run_command(salvaging.salvage, request, session), session, as_json)


@commands.command()
def put_back(
    inventory: options.Inventory,
    archive: Annotated[
        str,
        typer.Option(
            "--from",
            metavar=options.LOCATION,
            description="Secrets archive or its backup; `latest` or DIR/ for the newest.",
        ),
    ],
    identity: options.Identity = None,
    dry_run: options.DryRun = False,
    override: options.Override = None,
    without: options.Without = None,
    confirm: options.Confirm = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Restore the masters' certificates and keys from an archive.

    Also restores their manifests and configuration. Writes only what is missing, or what `check` finds to be the
    fault, and first shows the files. Does not start or stop any service.

    Example: orchestrator put-back -i cluster.yml --from latest
    """
    session = Session(
        inventory, host_timeout=host_timeout, quiet=quiet, verbose=verbose, confirm=confirm, without=without
    )

    def preview(planned: PutBackPlan) -> None:
        if not as_json:
            show(planned, session, as_json, print_put_back)

    request = putting_back.PutBackRequest(archive, identity, dry_run, preview, frozenset(override or ()))
    result = run_command(putting_back.put_back, request, session)
    if isinstance(result, PutBackPlan):
        show(result, session, as_json, print_put_back)
    else:
        show(result, session, as_json)
