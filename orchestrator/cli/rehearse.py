"""The command `rehearse`."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import HERE
from orchestrator.cli.exit import print_json, run_alone, run_command
from orchestrator.cli.session import opened, read_alone
from orchestrator.errors import RefusedError

if TYPE_CHECKING:
    from orchestrator.app.rehearsal.binaries import RehearsalPrograms
    from orchestrator.core.rehearsal.result import Rehearsal

    Show = Callable[[str, Rehearsal], None]

commands = typer.Typer()


@commands.command()
def rehearse(
    file: options.SnapshotFile,
    on: Annotated[
        str | None, typer.Option("--on", metavar="HOST", help="Rehearse on this host, with its own etcd.")
    ] = None,
    api: Annotated[bool, typer.Option("--api", help="Let an API server read all objects, too.")] = False,
    etcd: Annotated[
        Path | None,
        typer.Option("--etcd", metavar="FOLDER", help="Folder with etcd and etcdutl; default: PATH."),
    ] = None,
    kube_apiserver: Annotated[
        Path | None,
        typer.Option("--kube-apiserver", metavar="FILE", help="API server to list all objects; default: PATH."),
    ] = None,
    image: Annotated[
        list[str] | None, typer.Option("--image", metavar="IMAGE", help="Take these programs from an image.")
    ] = None,
    encryption_config: options.EncryptionConfig = None,
    report: Annotated[
        Path | None, typer.Option("--report", metavar="FOLDER", help="Write a report: HTML, Markdown, JSON.")
    ] = None,
    inventory: options.FileInventory = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Restore a backup into a throw-away etcd, here or on a host. An API server can read it, too.

    Example: orchestrator rehearse backup.db
    """
    from orchestrator.app.rehearsal.binaries import RehearsalPrograms

    chosen = RehearsalPrograms(etcd, kube_apiserver, tuple(image or ()), encryption_config or "", api)
    show = partial(_show, report=report, as_json=as_json)
    if on:
        path = inventory or Path(HERE)
        run_command(partial(_on_host, on, file, path, chosen, show, quiet=quiet), path)
    else:
        run_alone(partial(_here, file, inventory, chosen, show, quiet=quiet))


def _here(file: str, inventory: Path | None, chosen: RehearsalPrograms, show: Show, *, quiet: bool) -> None:
    from orchestrator.app.rehearsal.local import rehearse_with

    with ExitStack() as files:
        keys = None
        if chosen.encryption:
            configuration, _ = files.enter_context(read_alone(chosen.encryption, inventory, quiet=True))
            keys = configuration.path
        source, reporter = files.enter_context(read_alone(file, inventory, quiet=quiet))
        found = rehearse_with(source, chosen, keys, reporter)
    show(source.address, found)


async def _on_host(
    host: str, file: str, inventory: Path, chosen: RehearsalPrograms, show: Show, *, quiet: bool
) -> None:
    import asyncio

    from orchestrator.adapters.config.inventory_file import load_inventory
    from orchestrator.app.rehearsal.on_host import rehearse_on
    from orchestrator.app.sources.access import with_snapshot
    from orchestrator.engine.stop import interruption

    chosen.refuse_unfit(host)
    known = load_inventory(inventory)
    known.host(host)
    try:
        async with with_snapshot(file, opened(known, quiet=quiet, workers_later=True)) as (cluster, source):
            with chosen.unpacked(cluster.reporter) as programs:
                found = await rehearse_on(cluster, host, source, programs)
    except asyncio.CancelledError as error:
        text = f"interrupted; what has begun on {host} ends there, and leaves nothing"
        raise interruption(text) from error
    show(source.address, found)


def _show(address: str, found: Rehearsal, *, report: Path | None, as_json: bool) -> None:
    """Print the result, and write its report. Raises RefusedError if it is not good."""
    from orchestrator.core.report.rehearsal import rehearsal_json, rehearsal_lines

    lines = list(rehearsal_lines(found))
    if report:
        from orchestrator.app.runs.reports import write_rehearsal

        lines.append(("report", str(write_rehearsal(report, address, found))))
    if as_json:
        print_json(rehearsal_json(address, found))
    else:
        from orchestrator.adapters.screen.pieces import print_pairs
        from orchestrator.adapters.screen.reporters import stdout

        print_pairs(stdout(), tuple(lines))
    if not found.is_good:
        raise RefusedError(f"{address} is not served as it was saved: take another backup")
