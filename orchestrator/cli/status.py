"""The commands that show current and past runs: `status`, `runs` and `report`."""

from functools import partial
from typing import Annotated

import typer

from orchestrator.cli import complete, options
lazy from orchestrator.adapters.screen.reporters import stdout_console
lazy from orchestrator.adapters.screen.run_tables import print_runs, print_status
lazy from orchestrator.app.runs import listing
lazy from orchestrator.app.runs.reports import report_run
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.cli.exit import run_command, show
lazy from orchestrator.core.report.runs.history import RunList
lazy from orchestrator.core.report.runs.status import RunStatus

commands = typer.Typer()


@commands.command()
def status(
    inventory: options.Inventory,
    run: options.Run = None,
    watch: Annotated[bool, typer.Option("--watch", description="Follow the run until it is complete.")] = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    verbose: Annotated[
        int,
        typer.Option("-v", "--verbose", count=True, show_default=False, description="Show this laptop's journal, too."),
    ] = 0,
    quiet: options.Quiet = False,
) -> None:
    """Show the unfinished run and what to do next, or recent runs.

    A run is one execution of a plan, such as a restore. Its progress is read from the hosts, so this works from any
    laptop. Does not change the cluster.

    Example: orchestrator status -i cluster.yml
    """
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet, verbose=verbose, workers_later=True)
    if not watch:
        show(run_command(listing.read_status, run, session), session, as_json, print_status)
        return
    shown_sentence = ""

    def show_update(update: RunStatus | RunList) -> None:
        nonlocal shown_sentence
        if isinstance(update, RunStatus) and not as_json:
            if update.summary.sentence == shown_sentence:
                return
            if shown_sentence and stdout_console().is_terminal:
                stdout_console().clear()
            shown_sentence = update.summary.sentence
        show(update, session, as_json, print_status)

    run_command(partial(listing.watch_status, show=show_update), run, session)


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
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet, workers_later=True)
    show(run_command(listing.list_runs, None, session), session, as_json, print_runs)


@commands.command()
def report(
    inventory: options.Inventory,
    run: Annotated[
        str | None, typer.Argument(description="Run id; default: the newest run.", autocompletion=complete.run_ids)
    ] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Regenerate a run's report as HTML, Markdown and JSON.

    Uses the records on the hosts, so it works from any laptop.

    Example: orchestrator report -i cluster.yml
    """
    session = Session(inventory, host_timeout=host_timeout, quiet=quiet)
    show(run_command(report_run, run, session), session, as_json)
