"""The command `fleet`."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Annotated, cast

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.exit import print_json, run_alone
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
            metavar="ACTION", help=", ".join(ACTIONS), callback=options.only(*ACTIONS), autocompletion=one_of(*ACTIONS)
        ),
    ],
    file: Annotated[Path, typer.Argument(metavar=options.FILE, help="File that lists the clusters.")],
    label: Annotated[
        list[str] | None, typer.Option("--label", metavar="KEY=VALUE", help="Only clusters with this label.")
    ] = None,
    shard: Annotated[
        str, typer.Option("--shard", metavar="I/N", help="Every N-th cluster only, from I on (0 to N-1).")
    ] = "",
    jobs: Annotated[int | None, typer.Option("--jobs", metavar="N", min=1, help="Clusters at the same time.")] = None,
    time_limit: Annotated[
        str | None, typer.Option("--time-limit", metavar="PERIOD", help="Longest time for a cluster; default: 1h.")
    ] = None,
    etcd: Annotated[
        Path | None, typer.Option("--etcd", metavar="FOLDER", help="Folder with etcd and etcdutl, to rehearse.")
    ] = None,
    scheduler: Annotated[
        str, typer.Option("--scheduler", metavar="tls://HOST:PORT", help="Let Dask workers do it, on other machines.")
    ] = "",
    identity: options.Identity = None,
    junit: Annotated[Path | None, typer.Option("--junit", metavar="FILE", help="Write JUnit XML, for CI.")] = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Check or back up many clusters. Also verifies and rehearses backups. Prints a line for each; never restores.

    Example: orchestrator fleet verify fleet.yml --label stage=prod
    """

    def work() -> None:
        import asyncio

        from orchestrator.adapters.config.fleet_file import load_fleet
        from orchestrator.adapters.screen.reporters import make_reporter
        from orchestrator.app.fleet import dispatch
        from orchestrator.core.inventory.fleet import choose_clusters
        from orchestrator.core.report.fleet import worst_last
        from orchestrator.core.text import parse_seconds
        from orchestrator.core.timeouts import CLUSTER_S

        if scheduler and identity:
            raise UsageError("--identity stays on this machine: set ORCHESTRATOR_IDENTITY_FILE for the workers")
        wanted = cast("FleetAction", action)
        clusters = choose_clusters(load_fleet(file), _labels(label or ()), shard)
        limit_s = parse_seconds(time_limit) if time_limit else CLUSTER_S
        tasks = dispatch.tasks_of(wanted, clusters, etcd, file.parent if scheduler else None)
        place = dispatch.dask_workers(scheduler) if scheduler else dispatch.local_processes(wanted)
        most = jobs or (len(tasks) if scheduler else dispatch.jobs_for(wanted))
        with make_reporter(quiet=quiet) as reporter:
            results = asyncio.run(dispatch.run_tasks(tasks, place, most, limit_s, reporter))
        _print(wanted, worst_last(results), junit, as_json=as_json)
        if error := dispatch.error_of(results):
            raise error

    run_alone(work)


def _labels(words: Sequence[str]) -> dict[str, str]:
    """Raises UsageError."""
    found: dict[str, str] = {}
    for word in words:
        key, mark, value = word.partition("=")
        if not mark:
            raise UsageError(f"invalid label {word!r} (expected for example stage=prod)")
        if found.setdefault(key, value) != value:
            raise UsageError(f"no cluster has both {key}={found[key]} and {word}: type the command once for each")
    return found


def _print(action: FleetAction, results: Sequence[ClusterResult], junit: Path | None, *, as_json: bool) -> None:
    """Print the table or the document, and write the file for CI. Raises OrchestratorError."""
    from orchestrator.core.report.fleet import FleetDocument, fleet_footer, fleet_rows, junit_xml

    if as_json:
        print_json(FleetDocument(action=action, clusters=tuple(results)))
    else:
        from orchestrator.adapters.screen.pieces import print_lines, print_rows
        from orchestrator.adapters.screen.reporters import stdout

        print_rows(stdout(), fleet_rows(results))
        print_lines(stdout(), (fleet_footer(results),))
    if junit:
        try:
            junit.write_text(junit_xml(action, results), encoding="utf-8")
        except OSError as error:
            raise OrchestratorError(f"cannot write {junit}: {error.strerror}") from error
