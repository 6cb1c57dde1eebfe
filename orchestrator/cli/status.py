"""What is going on, and what was: `status`, `runs` and `report`."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.exit import print_json, run_command
from orchestrator.cli.session import opened
from orchestrator.errors import suggest_command

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.core.report.outlook import Outlook

commands = typer.Typer()
LAST_RUNS = 5
"""The number of runs that `status` lists if none is open."""
WATCH_EVERY_S = 5.0


@commands.command()
def status(
    inventory: options.Inventory,
    run: options.Run = None,
    watch: Annotated[bool, typer.Option("--watch", help="Follow the run until it is complete.")] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: Annotated[
        int, typer.Option("-v", "--verbose", count=True, show_default=False, help="Show this laptop's journal, too.")
    ] = 0,
    quiet: options.Quiet = False,
) -> None:
    """Show the open run and what to do next, or the last runs. Reads the markers on the hosts, from any laptop, and
    changes nothing.

    Example: orchestrator status -i cluster.yml
    """

    from asyncio import CancelledError

    async def work() -> None:
        async with opened(inventory, quiet=quiet, workers_later=True) as cluster:
            before = await _show(cluster, inventory, run, as_json=as_json, verbose=verbose)
            with suppress(CancelledError):  # Ctrl-C is how to leave
                while watch and before and before.is_open:
                    await cluster.clock.sleep(WATCH_EVERY_S)
                    before = await _show(cluster, inventory, run, as_json=as_json, verbose=verbose, before=before)

    run_command(work, inventory)


async def _show(
    cluster: Cluster,
    inventory: Path,
    run: str | None,
    *,
    as_json: bool,
    verbose: int,
    before: Outlook | None = None,
) -> Outlook | None:
    """Print the state of the run, or the last runs if none is open. With ``before``, only what is new."""
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.adapters.screen.run_tables import print_status
    from orchestrator.app.runs import listing

    known = await listing.find_with_plan(cluster, run)
    if known is None:
        await _show_runs(cluster, inventory, LAST_RUNS, as_json=as_json)
        return None
    state, made = known
    silent = tuple(sorted(cluster.opened.failures))
    found, events = await listing.assess_run(cluster, state, made)
    if as_json:
        from orchestrator.core.report.json_output import status_json

        print_json(status_json(made, state.records, state.claims, found, events, state.undone_by, silent))
    elif before is None or before.sentence != found.sentence:
        shown = events if verbose else ()
        console = stdout()
        if before and console.is_terminal:
            console.clear()
        print_status(console, made, state.records, state.claims, inventory, found, shown, silent)
    return found


@commands.command()
def runs(
    inventory: options.Inventory,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List all runs, and what can still be undone.

    Example: orchestrator runs -i cluster.yml
    """

    async def work() -> None:
        async with opened(inventory, quiet=quiet, workers_later=True) as cluster:
            await _show_runs(cluster, inventory, None, as_json=as_json)

    run_command(work, inventory)


async def _show_runs(cluster: Cluster, inventory: Path, most: int | None, *, as_json: bool) -> None:
    from orchestrator.adapters.screen.check_tables import print_down
    from orchestrator.adapters.screen.pieces import print_lines
    from orchestrator.adapters.screen.reporters import stdout
    from orchestrator.adapters.screen.run_tables import print_runs
    from orchestrator.app.runs.listing import look_back
    from orchestrator.app.runs.outage import down_in_cluster
    from orchestrator.core.report.runs import runs_json

    found, down = await look_back(cluster, most), await down_in_cluster(cluster)
    silent = tuple(sorted(cluster.opened.failures))
    if as_json:
        print_json(runs_json(cluster.inventory.cluster, found, silent, down))
        return
    first = f"{'Last runs' if most else 'Runs'} on {cluster.inventory.cluster}"
    first = f"No run is open. {first}" if most else first
    title = f"{first}:" if found.runs or found.unreadable else f"{first}: none"
    print_runs(stdout(), title, found, cluster.clock.time(), inventory, silent)
    print_down(stdout(), down)
    if most:
        print_lines(stdout(), ("", f"How the cluster is: {suggest_command('check').line(str(inventory))}"))


@commands.command()
def report(
    inventory: options.Inventory,
    run: Annotated[
        str | None, typer.Argument(help="Run id; default: the newest run.", autocompletion=complete.runs)
    ] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Write the report of a run again: HTML, Markdown and JSON. From any laptop, by what the hosts know.

    Example: orchestrator report -i cluster.yml
    """

    async def work() -> None:
        from orchestrator.adapters.screen.pieces import print_pairs
        from orchestrator.adapters.screen.reporters import stdout
        from orchestrator.app.runs import reports

        async with opened(inventory, quiet=quiet) as cluster:
            found, page = await reports.make_again(cluster, run)
        if as_json:
            print_json(found)
        else:
            print_pairs(stdout(), tuple((path.suffix[1:], str(path)) for path in sorted(page.parent.glob("report.*"))))

    run_command(work, inventory)
