"""The commands that show current and past runs: `status`, `runs` and `report`.

A run is the execution of one plan, such as a restore. It is open for as long as it keeps the masters reserved.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import complete, options
from orchestrator.cli.exit import print_json, run_command
from orchestrator.cli.session import connect
from orchestrator.errors import suggest_command

if TYPE_CHECKING:
    from orchestrator.app.session.cluster import Cluster
    from orchestrator.core.report.run_status import StatusSummary

commands = typer.Typer()
RECENT_RUN_COUNT = 5
"""The number of past runs that `status` lists if no run is open."""
WATCH_INTERVAL_S = 5.0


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
    """Show the open run and what to do next, or the recent runs.

    Reads the run's markers on the hosts, so it works from any laptop. Changes nothing.

    Example: orchestrator status -i cluster.yml
    """
    from asyncio import CancelledError

    async def work() -> None:
        async with connect(inventory, quiet=quiet, workers_later=True) as cluster:
            previous = await _show_status(cluster, inventory, run, as_json=as_json, verbose=verbose)
            with suppress(CancelledError):  # Ctrl-C is the normal way to stop watching
                while watch and previous and previous.is_open:
                    await cluster.clock.sleep(WATCH_INTERVAL_S)
                    previous = await _show_status(
                        cluster, inventory, run, as_json=as_json, verbose=verbose, previous=previous
                    )

    run_command(work, inventory)


async def _show_status(
    cluster: Cluster,
    inventory: Path,
    run: str | None,
    *,
    as_json: bool,
    verbose: int,
    previous: StatusSummary | None = None,
) -> StatusSummary | None:
    """Print the state of the run, and return its summary. If no run is open, print the recent runs and return None.

    The text output is skipped if the summary has the same sentence as ``previous``.
    """
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.adapters.screen.run_tables import print_status
    from orchestrator.app.runs import listing

    run_and_plan = await listing.find_run_and_plan(cluster, run)
    if run_and_plan is None:
        await _show_runs(cluster, inventory, RECENT_RUN_COUNT, as_json=as_json)
        return None
    state, plan = run_and_plan
    unreachable = tuple(sorted(cluster.connections.failures))
    summary, events = await listing.assess_run(cluster, state, plan)
    if as_json:
        from orchestrator.core.report.json_output import status_json

        print_json(status_json(plan, state.records, state.claims, summary, events, state.undone_by, unreachable))
    elif previous is None or previous.sentence != summary.sentence:
        shown_events = events if verbose else ()
        console = stdout_console()
        if previous and console.is_terminal:
            console.clear()
        print_status(console, plan, state.records, state.claims, inventory, summary, shown_events, unreachable)
    return summary


@commands.command()
def runs(
    inventory: options.Inventory,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List all runs, and which of them can still be undone.

    Example: orchestrator runs -i cluster.yml
    """

    async def work() -> None:
        async with connect(inventory, quiet=quiet, workers_later=True) as cluster:
            await _show_runs(cluster, inventory, None, as_json=as_json)

    run_command(work, inventory)


async def _show_runs(cluster: Cluster, inventory: Path, limit: int | None, *, as_json: bool) -> None:
    """Print the newest ``limit`` runs, and the services that are down. If ``limit`` is None, print all runs."""
    from orchestrator.adapters.screen.check_tables import print_stopped_components
    from orchestrator.adapters.screen.layout import print_lines
    from orchestrator.adapters.screen.reporters import stdout_console
    from orchestrator.adapters.screen.run_tables import print_runs
    from orchestrator.app.runs.listing import read_history
    from orchestrator.app.runs.outage import down_in_cluster
    from orchestrator.core.report.runs import runs_json

    history, down = await read_history(cluster, limit), await down_in_cluster(cluster)
    unreachable = tuple(sorted(cluster.connections.failures))
    if as_json:
        print_json(runs_json(cluster.inventory.cluster, history, unreachable, down))
        return
    heading = f"{'Last runs' if limit else 'Runs'} on {cluster.inventory.cluster}"
    heading = f"No run is open. {heading}" if limit else heading
    title = f"{heading}:" if history.runs or history.unreadable else f"{heading}: none"
    print_runs(stdout_console(), title, history, cluster.clock.time(), inventory, unreachable)
    print_stopped_components(stdout_console(), down)
    if limit:
        print_lines(
            stdout_console(),
            ("", f"To check the cluster's health: {suggest_command('check').to_shell(str(inventory))}"),
        )


@commands.command()
def report(
    inventory: options.Inventory,
    run: Annotated[
        str | None, typer.Argument(help="Run id; default: the newest run.", autocompletion=complete.run_ids)
    ] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Regenerate a run's report as HTML, Markdown and JSON.

    Uses the records on the hosts, so it works from any laptop.

    Example: orchestrator report -i cluster.yml
    """

    async def work() -> None:
        from orchestrator.adapters.screen.layout import print_pairs
        from orchestrator.adapters.screen.reporters import stdout_console
        from orchestrator.app.runs import reports

        async with connect(inventory, quiet=quiet) as cluster:
            run_report, page = await reports.regenerate_report(cluster, run)
        if as_json:
            print_json(run_report)
        else:
            print_pairs(
                stdout_console(), tuple((path.suffix[1:], str(path)) for path in sorted(page.parent.glob("report.*")))
            )

    run_command(work, inventory)
