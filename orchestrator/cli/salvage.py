"""The `salvage` command, which builds a snapshot from a master's data directory."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.exit import print_json, run_command
from orchestrator.cli.session import connect
from orchestrator.errors import UsageError, suggest_command

commands = typer.Typer()


@commands.command()
def salvage(
    inventory: options.Inventory,
    to: Annotated[Path, typer.Option("--to", metavar="FILE", help="File to create; must end in .db.")],
    only: Annotated[
        str | None, typer.Option("--from", metavar="HOST", help="Use this master's data instead of the most advanced.")
    ] = None,
    snapshot: Annotated[
        str | None,
        typer.Option("--snapshot", metavar="LOCATION", help="Backup to roll forward if all databases are damaged."),
    ] = None,
    etcd: options.Etcd = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Make a snapshot from a master's data, without a quorum.

    Reads the data of the master whose WAL is the most advanced, and does not modify it. If every master's database
    is damaged, replays the WAL onto a backup.

    Example: orchestrator salvage -i cluster.yml --to salvaged.db
    """

    async def work() -> None:
        from orchestrator.app.backups import salvage as salvaging

        if to.suffix != ".db":
            raise UsageError(f"the name of the file must end in .db: {to}")
        if to.exists():
            raise UsageError(f"{to} already exists: choose another name")
        if etcd and not etcd.is_file():
            raise UsageError(f"--etcd {etcd} is not a file")
        async with connect(inventory, quiet=quiet, master=only or "") as cluster:
            result = await salvaging.salvage(cluster, to, only, etcd, snapshot)
        if as_json:
            from orchestrator.core.report.json_output import salvage_json

            print_json(
                salvage_json(
                    str(result.path),
                    result.metadata,
                    result.candidates,
                    result.failed,
                    result.unreachable,
                    result.replay,
                )
            )
        else:
            from orchestrator.adapters.screen.layout import print_pairs
            from orchestrator.adapters.screen.reporters import stdout_console
            from orchestrator.core.backups.salvage import salvage_lines
            from orchestrator.core.report.replay import replay_lines

            lines = salvage_lines(
                str(result.path),
                result.metadata,
                result.candidates,
                result.failed,
                result.unreachable,
                is_replayed=bool(result.replay),
            )
            lines += replay_lines(result.replay) if result.replay else ()
            next_command = suggest_command("plan", "--snapshot", str(result.path)).to_shell(str(inventory))
            print_pairs(stdout_console(), (*lines, ("next", next_command)))

    run_command(work, inventory)
