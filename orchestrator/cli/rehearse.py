"""The `rehearse` command, which test-restores a backup."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import DEFAULT_INVENTORY
from orchestrator.cli.exit import print_json, run_command, run_sync_command
from orchestrator.cli.session import connect, open_standalone_snapshot
from orchestrator.errors import RefusedError

if TYPE_CHECKING:
    from orchestrator.app.rehearsal.binaries import RehearsalBinaries
    from orchestrator.core.rehearsal.result import Rehearsal

    PrintRehearsal = Callable[[str, Rehearsal], None]

commands = typer.Typer()


@commands.command()
def rehearse(
    file: options.SnapshotFile,
    on: Annotated[
        str | None, typer.Option("--on", metavar="HOST", help="Rehearse on HOST, using its etcd binary.")
    ] = None,
    api: Annotated[bool, typer.Option("--api", help="Also read all objects through an API server.")] = False,
    etcd: Annotated[
        Path | None,
        typer.Option("--etcd", metavar="DIR", help="Directory with etcd and etcdutl; default: PATH."),
    ] = None,
    kube_apiserver: Annotated[
        Path | None,
        typer.Option("--kube-apiserver", metavar="FILE", help="API server binary to use; default: from PATH."),
    ] = None,
    image: Annotated[
        list[str] | None, typer.Option("--image", metavar="IMAGE", help="Extract the binaries from this image.")
    ] = None,
    encryption_config: options.EncryptionConfig = None,
    report: Annotated[
        Path | None, typer.Option("--report", metavar="DIR", help="Write a report: HTML, Markdown, JSON.")
    ] = None,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Test-restore a backup into a temporary etcd.

    Runs on this laptop or on a host. An API server can also read the restored objects.

    Example: orchestrator rehearse backup.db
    """
    from orchestrator.app.rehearsal.binaries import RehearsalBinaries

    binaries = RehearsalBinaries(etcd, kube_apiserver, tuple(image or ()), encryption_config or "", api)
    print_result = partial(_print_rehearsal, report=report, as_json=as_json)
    if on:
        path = inventory or Path(DEFAULT_INVENTORY)
        run_command(partial(_rehearse_on_host, on, file, path, binaries, print_result, quiet=quiet), path)
    else:
        run_sync_command(partial(_rehearse_locally, file, inventory, binaries, print_result, quiet=quiet))


def _rehearse_locally(
    file: str, inventory: Path | None, binaries: RehearsalBinaries, print_result: PrintRehearsal, *, quiet: bool
) -> None:
    from orchestrator.app.rehearsal.local import rehearse_with_binaries

    with ExitStack() as files:
        keys = None
        if binaries.encryption:
            configuration, _ = files.enter_context(open_standalone_snapshot(binaries.encryption, inventory, quiet=True))
            keys = configuration.path
        source, reporter = files.enter_context(open_standalone_snapshot(file, inventory, quiet=quiet))
        rehearsal = rehearse_with_binaries(source, binaries, keys, reporter)
    print_result(source.address, rehearsal)


async def _rehearse_on_host(
    host: str, file: str, inventory: Path, binaries: RehearsalBinaries, print_result: PrintRehearsal, *, quiet: bool
) -> None:
    import asyncio

    from orchestrator.adapters.config.inventory_file import load_inventory
    from orchestrator.app.rehearsal.on_host import rehearse_on_host
    from orchestrator.app.sources.access import connect_with_snapshot
    from orchestrator.engine.stop import interruption_error

    binaries.require_usable_on(host)
    loaded_inventory = load_inventory(inventory)
    loaded_inventory.host(host)  # rejects an unknown host before the first login
    try:
        async with connect_with_snapshot(file, connect(loaded_inventory, quiet=quiet, workers_later=True)) as (
            cluster,
            source,
        ):
            with binaries.extract_images(cluster.reporter) as unpacked_binaries:
                rehearsal = await rehearse_on_host(cluster, host, source, unpacked_binaries)
    except asyncio.CancelledError as error:
        message = f"interrupted; the rehearsal on {host} will end on its own and leave nothing behind"
        raise interruption_error(message) from error
    print_result(source.address, rehearsal)


def _print_rehearsal(address: str, rehearsal: Rehearsal, *, report: Path | None, as_json: bool) -> None:
    """Print the result, and write the report if one was requested. Raises RefusedError if the rehearsal failed."""
    from orchestrator.core.report.rehearsal import rehearsal_json, rehearsal_lines

    lines = list(rehearsal_lines(rehearsal))
    if report:
        from orchestrator.app.runs.reports import write_rehearsal_report

        lines.append(("report", str(write_rehearsal_report(report, address, rehearsal))))
    if as_json:
        print_json(rehearsal_json(address, rehearsal))
    else:
        from orchestrator.adapters.screen.layout import print_pairs
        from orchestrator.adapters.screen.reporters import stdout_console

        print_pairs(stdout_console(), tuple(lines))
    if not rehearsal.is_good:
        raise RefusedError(
            f"{address} failed the rehearsal: etcd does not serve the snapshot's data; take another backup"
        )
