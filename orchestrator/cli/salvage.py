"""The command `salvage`."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.exit import print_json, run_command
from orchestrator.cli.session import opened
from orchestrator.errors import UsageError, suggest_command

commands = typer.Typer()


@commands.command()
def salvage(
    inventory: options.Inventory,
    to: Annotated[Path, typer.Option("--to", metavar="FILE", help="File to create; its name ends in .db.")],
    only: Annotated[
        str | None, typer.Option("--from", metavar="HOST", help="Take the data of this master, not of the best one.")
    ] = None,
    etcd: options.Etcd = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Make a snapshot of the masters' data without a quorum. It reads the data of the master whose log goes furthest,
    and changes nothing in it.

    Example: orchestrator salvage -i cluster.yml --to salvaged.db
    """

    async def work() -> None:
        from orchestrator.app.backups import salvage as salvaging

        if to.suffix != ".db":
            raise UsageError(f"the name of the file must end in .db: {to}")
        if to.exists():
            raise UsageError(f"{to} exists already: choose another name")
        if etcd and not etcd.is_file():
            raise UsageError(f"--etcd {etcd} is not a file")
        async with opened(inventory, quiet=quiet) as cluster:
            if only:
                cluster.inventory.host(only)
            made = await salvaging.salvage(cluster, to, only, etcd)
        if as_json:
            from orchestrator.core.report.json_output import salvage_json

            print_json(salvage_json(str(made.path), made.facts, made.candidates, made.failed, made.silent))
        else:
            from orchestrator.adapters.screen.pieces import print_pairs
            from orchestrator.adapters.screen.reporters import stdout
            from orchestrator.core.backups.salvage import salvage_lines

            lines = salvage_lines(str(made.path), made.facts, made.candidates, made.failed, made.silent)
            following = suggest_command("plan", "--snapshot", str(made.path)).line(str(inventory))
            print_pairs(stdout(), (*lines, ("next", following)))

    run_command(work, inventory)
