"""The `put-back` command, which restores the masters' files from a `backup --with-secrets` archive."""

from __future__ import annotations

from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.confirm import confirm_plan
from orchestrator.cli.exit import print_json, print_run_result, run_command
from orchestrator.cli.session import connect

commands = typer.Typer()


@commands.command()
def put_back(
    inventory: options.Inventory,
    archive: Annotated[
        str, typer.Option("--from", metavar=options.LOCATION, help="Archive made by `backup --with-secrets`.")
    ],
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

    Also restores their configuration files. First shows which files differ. Does not start or stop any service.

    Example: orchestrator put-back -i cluster.yml --from prod-1.secrets.tar.age
    """
    from orchestrator.adapters.screen.layout import print_lines, print_rows
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.app.restore import put_back as putting_back
    from orchestrator.app.runs import execute
    from orchestrator.core.backups.host_changes import file_state_rows

    async def work() -> None:
        completed = None
        async with connect(inventory, quiet=quiet, without=without, confirm=confirm) as cluster:
            planned = await putting_back.plan_put_back(cluster, archive, inventory)
            if not as_json:
                print_rows(stdout_console(), file_state_rows(planned.states, planned.not_in_archive))
            if planned.plan and not dry_run:
                await confirm_plan(cluster, planned.plan, confirm, verbose)
                completed = await execute.run_plan(cluster, planned.plan)
        if completed:
            print_run_result(completed, inventory, as_json=as_json)
        elif as_json:
            from orchestrator.core.report.json_output import put_back_json

            print_json(put_back_json(planned.states, planned.not_in_archive))
        elif not planned.plan:
            print_lines(stdout_console(), ("nothing to write: every path is as in the archive",))

    run_command(work, inventory)
