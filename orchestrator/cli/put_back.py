"""The `put-back` command, which restores the masters' files from a secrets archive."""

from __future__ import annotations

from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.confirm import confirm_plan
from orchestrator.cli.exit import print_ended, print_json, run_command
from orchestrator.cli.session import opened

commands = typer.Typer()


@commands.command()
def put_back(
    inventory: options.Inventory,
    archive: Annotated[str, typer.Option("--from", metavar=options.PLACE, help="Archive of `backup --with-secrets`.")],
    identity: options.Identity = None,
    dry_run: options.DryRun = False,
    without: options.Without = None,
    confirm: options.Confirm = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: options.Verbose = 0,
    quiet: options.Quiet = False,
) -> None:
    """Restore the masters' certificates and keys from an archive.

    Also restores their configuration files. Shows which files differ first, and does not start or stop any service.

    Example: orchestrator put-back -i cluster.yml --from prod-1.secrets.tar.age
    """
    from orchestrator.adapters.screen.pieces import print_lines, print_rows
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.app.restore import put_back as putting_back
    from orchestrator.app.runs import execute
    from orchestrator.core.backups.host_changes import change_rows

    async def work() -> None:
        completed = None
        async with opened(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
            planned = await putting_back.plan_put_back(cluster, archive, inventory)
            if not as_json:
                print_rows(stdout(), change_rows(planned.states, planned.without))
            if planned.plan and not dry_run:
                await confirm_plan(cluster, planned.plan, confirm, verbose)
                completed = await execute.run_plan(cluster, planned.plan)
        if completed:
            print_ended(completed, inventory, as_json=as_json)
        elif as_json:
            from orchestrator.core.report.json_output import put_back_json

            print_json(put_back_json(planned.states, planned.without))
        elif not planned.plan:
            print_lines(stdout(), ("nothing to write: every path is as in the archive",))

    run_command(work, inventory)
