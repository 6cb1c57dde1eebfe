"""The `changes` command, which lists what etcd's write-ahead log (WAL) has recorded."""

from __future__ import annotations

import time
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.exit import print_json, run_command
from orchestrator.cli.session import connect

commands = typer.Typer()


@commands.command()
def changes(
    what: Annotated[
        str, typer.Argument(metavar="WHAT", help="KIND or KIND/NAME; default: all but leases and events.")
    ] = "",
    namespace: Annotated[
        str, typer.Option("-n", "--namespace", metavar="NAME", help="Only objects of this namespace.")
    ] = "",
    deleted: Annotated[bool, typer.Option("--deleted", help="Only deletions.")] = False,
    since: Annotated[str, typer.Option("--since", metavar="PERIOD", help="Only the last 90m, 2h or 1d.")] = "",
    inventory: options.OptionalInventory = None,
    wal: options.Wal = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List what was created, updated and deleted, from etcd's WAL.

    Says how far back the WAL reaches, and prints the command that undoes a deletion. Changes nothing.

    Example: orchestrator changes -i cluster.yml --deleted --since 2h
    """
    from orchestrator.adapters.screen.layout import print_pairs, print_rows
    from orchestrator.adapters.screen.reporters import make_reporter, stdout_console
    from orchestrator.app.replay.changes import find_changes
    from orchestrator.app.replay.wal import open_wal
    from orchestrator.core.replay.changes import ChangeFilter
    from orchestrator.core.report.changes import change_rows, change_summary_lines
    from orchestrator.core.text import parse_seconds

    async def work() -> None:
        resource, _, name = what.partition("/")
        wanted = ChangeFilter(resource, name, namespace, deleted, time.time() - parse_seconds(since) if since else None)
        recover_options = ["-i", str(inventory)] if inventory else []
        recover_options += [word for directory in wal or () for word in ("--wal", str(directory))]
        recover_options += ["--identity", str(identity)] if identity else []
        if wal:
            with make_reporter(quiet=quiet) as reporter:
                document = await find_changes(await open_wal(wal, reporter, None), wanted, recover_options)
        else:
            async with connect(inventory, quiet=quiet, workers_later=True) as cluster:
                document = await find_changes(await open_wal((), cluster.reporter, cluster), wanted, recover_options)
        if as_json:
            print_json(document)
            return
        if document.changes:
            print_rows(stdout_console(), change_rows(document))
            stdout_console().print()
        print_pairs(stdout_console(), change_summary_lines(document))

    run_command(work, inventory)
