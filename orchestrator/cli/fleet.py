"""The `fleet` command, which runs one action on many clusters."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, cast

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.exit import print_json, run_sync_command
from orchestrator.errors import OrchestratorError, UsageError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from orchestrator.core.report.fleet import ClusterResult, FleetAction

commands = typer.Typer()
ACTIONS = ("check", "backup", "verify", "rehearse", "status")


@commands.command()
def fleet(
    action: Annotated[
        str,
        typer.Argument(
            metavar="ACTION",
            help=", ".join(ACTIONS),
            callback=options.choice_validator(*ACTIONS),
            autocompletion=one_of(*ACTIONS),
        ),
    ],
    file: Annotated[Path, typer.Argument(metavar=options.FILE, help="File that lists the clusters.")],
    label: Annotated[
        list[str] | None, typer.Option("--label", metavar="KEY=VALUE", help="Only clusters with this label.")
    ] = None,
    shard: Annotated[
        str, typer.Option("--shard", metavar="I/N", help="Only shard I of N shards, counted from 0.")
    ] = "",
    jobs: Annotated[int | None, typer.Option("--jobs", metavar="N", min=1, help="Clusters to process at once.")] = None,
    time_limit: Annotated[
        str | None, typer.Option("--time-limit", metavar="PERIOD", help="Time limit per cluster; default: 1h.")
    ] = None,
    etcd: Annotated[
        Path | None, typer.Option("--etcd", metavar="DIR", help="Directory with etcd and etcdutl, for rehearse.")
    ] = None,
    scheduler: Annotated[
        str, typer.Option("--scheduler", metavar="tls://HOST:PORT", help="Run on the workers of this Dask scheduler.")
    ] = "",
    identity: options.Identity = None,
    junit: Annotated[Path | None, typer.Option("--junit", metavar="FILE", help="Write JUnit XML, for CI.")] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Check or back up many clusters.

    Can also verify and rehearse their backups. Prints one line per cluster, and never restores.

    Example: orchestrator fleet verify fleet.yml --label stage=prod
    """

    def work() -> None:
        from orchestrator.adapters.config.fleet_file import load_fleet
        from orchestrator.adapters.screen.reporters import make_reporter
        from orchestrator.app.fleet import dispatch
        from orchestrator.core.inventory.fleet import choose_clusters
        from orchestrator.core.report.fleet import sort_worst_last
        from orchestrator.core.text import parse_seconds
        from orchestrator.core.timeouts import FLEET_JOB_S

        if scheduler and identity:
            raise UsageError("--identity is not sent to Dask workers: set ORCHESTRATOR_IDENTITY_FILE on them")
        fleet_action = cast("FleetAction", action)
        clusters = choose_clusters(load_fleet(file), _parse_labels(label or ()), shard)
        limit_s = parse_seconds(time_limit) if time_limit else FLEET_JOB_S
        with make_reporter(quiet=quiet) as reporter:
            results = dispatch.run_action(
                fleet_action, file, clusters, reporter, etcd=etcd, scheduler=scheduler, jobs=jobs, limit_s=limit_s
            )
        _print_results(fleet_action, sort_worst_last(results), junit, as_json=as_json)
        if error := dispatch.fleet_error(results):
            raise error

    run_sync_command(work)


def _parse_labels(arguments: Sequence[str]) -> dict[str, str]:
    """Parse the `KEY=VALUE` arguments of `--label`. Raises UsageError."""
    labels: dict[str, str] = {}
    for argument in arguments:
        key, separator, value = argument.partition("=")
        if not separator:
            raise UsageError(f"invalid label {argument!r} (expected for example stage=prod)")
        if labels.setdefault(key, value) != value:
            raise UsageError(f"no cluster has both {key}={labels[key]} and {argument}: run the command once for each")
    return labels


def _print_results(action: FleetAction, results: Sequence[ClusterResult], junit: Path | None, *, as_json: bool) -> None:
    """Print the results as a table or as JSON, and write the JUnit file if one is named. Raises OrchestratorError."""
    from orchestrator.core.report.fleet import FleetDocument, fleet_footer, fleet_rows, junit_xml

    if as_json:
        print_json(FleetDocument(action=action, clusters=tuple(results)))
    else:
        from orchestrator.adapters.screen.layout import print_lines, print_rows
        from orchestrator.adapters.screen.reporters import stdout_console

        print_rows(stdout_console(), fleet_rows(results))
        print_lines(stdout_console(), (fleet_footer(results),))
    if junit:
        try:
            junit.write_text(junit_xml(action, results), encoding="utf-8")
        except OSError as error:
            raise OrchestratorError(f"cannot write {junit}: {error.strerror}") from error
