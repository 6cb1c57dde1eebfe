"""The command `put-back`."""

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
    """Write the masters' certificates and keys from an archive. Shows first which files differ.

    It also writes their configuration. It starts and stops no service.

    Example: orchestrator put-back -i cluster.yml --from prod-1.secrets.tar.age
    """
    from orchestrator.adapters.screen.pieces import print_lines, print_rows
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.app.restore import put_back as putting_back
    from orchestrator.app.runs import execute
    from orchestrator.core.backups.host_changes import change_rows

    async def work() -> None:
        ended = None
        async with opened(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
            found = await putting_back.plan_put_back(cluster, archive, inventory)
            if not as_json:
                print_rows(stdout(), change_rows(found.states, found.without))
            if found.plan and not dry_run:
                await confirm_plan(cluster, found.plan, confirm, verbose)
                ended = await execute.run_plan(cluster, found.plan)
        if ended:
            print_ended(ended, inventory, as_json=as_json)
        elif as_json:
            from orchestrator.core.report.json_output import put_back_json

            print_json(put_back_json(found.states, found.without))
        elif not found.plan:
            print_lines(stdout(), ("nothing to write: every path is as in the archive",))

    run_command(work, inventory)
