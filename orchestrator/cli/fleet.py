"""The `fleet` command, which runs one action on many clusters."""

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import Annotated, cast

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.encryption import Unencrypted, choose_plaintext
from orchestrator.core.timeouts import FLEET_JOB_S
from orchestrator.core.times import parse_period
from orchestrator.errors import UsageError, suggest_retry
lazy from orchestrator.adapters.config.fleet_file import load_fleet
lazy from orchestrator.adapters.screen.backup_tables import print_fleet
lazy from orchestrator.app.fleet.dispatch import FleetRequest, run_fleet
lazy from orchestrator.app.fleet.namesakes import with_namesakes
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.cli.choices import foreign_options, render, typed_choices
lazy from orchestrator.cli.exit import run_command, show
lazy from orchestrator.core.inventory.fleet import choose_clusters
lazy from orchestrator.core.report.fleet import FleetAction

commands = typer.Typer()
ACTIONS = ("check", "backup", "verify", "rehearse", "status")


@commands.command()
def fleet(
    action: Annotated[
        str,
        typer.Argument(
            metavar="ACTION",
            description=", ".join(ACTIONS),
            callback=options.choice_validator(*ACTIONS),
            autocompletion=one_of(*ACTIONS),
        ),
    ],
    file: Annotated[Path, typer.Argument(metavar=options.FILE, description="File that lists the clusters.")],
    label: Annotated[
        list[str] | None, typer.Option("--label", metavar="KEY=VALUE", description="Only clusters with this label.")
    ] = None,
    shard: Annotated[
        str, typer.Option("--shard", metavar="I/N", description="Only shard I of N shards, counted from 0.")
    ] = "",
    jobs: Annotated[
        int | None, typer.Option("--jobs", metavar="N", ge=1, description="Clusters to process at once.")
    ] = None,
    time_limit: Annotated[
        str | None, typer.Option("--time-limit", metavar="PERIOD", description="Timeout per cluster; default: 1h.")
    ] = None,
    etcd: Annotated[
        Path | None, typer.Option("--etcd", metavar="DIR", description="Directory with etcd and etcdutl, for rehearse.")
    ] = None,
    scheduler: Annotated[
        str,
        typer.Option(
            "--scheduler", metavar="tls://HOST:PORT", description="Run on the workers of this Dask scheduler."
        ),
    ] = "",
    identity: options.Identity = None,
    junit: Annotated[
        Path | None, typer.Option("--junit", metavar="FILE", description="Write JUnit XML, for CI.")
    ] = None,
    require_healthy: options.RequireHealthy = False,
    unencrypted: Unencrypted = False,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Check or back up many clusters.

    Can also verify and rehearse their backups. Prints one line per cluster, and never restores.

    Example: orchestrator fleet verify fleet.yml --label stage=prod
    """
    if require_healthy and action != "check":
        raise UsageError("--require-healthy is only for `fleet check`", suggest_retry(require_healthy=False))
    if unencrypted and action != "backup":
        raise UsageError("--unencrypted is only for `fleet backup`", suggest_retry(unencrypted=False))
    if scheduler and identity:
        raise UsageError("--identity is not sent to Dask workers: set ORCHESTRATOR_IDENTITY_FILE on them")
    whole_fleet = load_fleet(file)
    clusters = with_namesakes(choose_clusters(whole_fleet, _parse_labels(label or ()), shard), whole_fleet)
    limit_s = parse_period(time_limit) if time_limit else FLEET_JOB_S
    render_step = partial(render, typed=typed_choices())
    request = FleetRequest(
        cast(FleetAction, action),
        file,
        clusters,
        limit_s,
        jobs,
        etcd,
        scheduler,
        identity,
        junit,
        render_step,
        require_healthy,
        foreign_options("fleet"),
        choose_plaintext(unencrypted),
    )
    session = Session(host_timeout=host_timeout, quiet=quiet)
    show(run_command(run_fleet, request, session), session, as_json, print_fleet)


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
