"""The `rehearse` command, which test-restores a backup."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.option_groups import GroupedOptionsCommand
from orchestrator.core.option_values import DEFAULT_INVENTORY
lazy from orchestrator.app.rehearsal.binaries import RehearsalBinaries
lazy from orchestrator.app.rehearsal.command import RehearseRequest, rehearse_backup
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.cli.exit import run_command, show

commands = typer.Typer()


@commands.command(cls=GroupedOptionsCommand)
def rehearse(
    place: options.SnapshotArgument = None,
    snapshot: options.SnapshotOption = None,
    on: Annotated[
        str | None, typer.Option("--on", metavar="HOST", description="Rehearse on HOST, using its etcd binary.")
    ] = None,
    api: Annotated[bool, typer.Option("--api", description="Also read all objects through an API server.")] = False,
    etcd: Annotated[
        Path | None,
        typer.Option("--etcd", metavar="DIR", description="Directory with etcd and etcdutl; default: PATH."),
    ] = None,
    kube_apiserver: Annotated[
        Path | None,
        typer.Option("--kube-apiserver", metavar="FILE", description="API server binary to use; default: from PATH."),
    ] = None,
    image: Annotated[
        list[str] | None, typer.Option("--image", metavar="IMAGE", description="Extract the binaries from this image.")
    ] = None,
    encryption_config: options.EncryptionConfig = None,
    override: options.SudoLog = "",
    report: Annotated[
        Path | None, typer.Option("--report", metavar="DIR", description="Write a report: HTML, Markdown, JSON.")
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
    typed = options.required_snapshot("rehearse", snapshot, place)
    binaries = RehearsalBinaries(etcd, kube_apiserver, tuple(image or ()), encryption_config or "", api)
    request = RehearseRequest(SnapshotRequest.parse(typed, identity), binaries, on, report)
    path = inventory or (Path(DEFAULT_INVENTORY) if on else None)
    session = Session.for_files(path, host_timeout=host_timeout, quiet=quiet)
    show(run_command(rehearse_backup, request, session), session, as_json)
