"""The `init` command, which writes the first inventory of a cluster."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.core.option_values import DEFAULT_INVENTORY
lazy from orchestrator.app.init import command as use_case
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.cli.exit import run_command, show
lazy from orchestrator.core.inventory.ansible_roles import GroupChoice

commands = typer.Typer()


@commands.command()
def init(
    master: Annotated[
        str | None,
        typer.Argument(metavar="[USER@]HOST[:PORT]", description="Any reachable master.", show_default=False),
    ] = None,
    out: Annotated[Path, typer.Option("-o", "--out", metavar=options.FILE, description="Inventory to create.")] = Path(
        DEFAULT_INVENTORY
    ),
    described: Annotated[
        Path | None,
        typer.Option("--from", metavar=options.FILE, description="Ansible inventory, kubeconfig or Terraform output."),
    ] = None,
    name: Annotated[
        str, typer.Option("--name", metavar="CLUSTER", description="Cluster name; default: from the masters' names.")
    ] = "",
    distribution: Annotated[
        str, typer.Option("--distribution", metavar="NAME", description="With --from: kubeadm, kublr or systemd.")
    ] = "",
    masters: Annotated[
        list[str] | None,
        typer.Option("--masters", metavar="GROUP", description="With --from: group or output that runs etcd."),
    ] = None,
    workers: Annotated[
        list[str] | None,
        typer.Option("--workers", metavar="GROUP", description="With --from: group or output of workers."),
    ] = None,
    key: Annotated[
        Path | None,
        typer.Option("--key", metavar=options.FILE, description="Private SSH key; default: the one ssh would use."),
    ] = None,
    snapshot: Annotated[
        str | None,
        typer.Option(
            "--snapshot", metavar=options.LOCATION, description="Backup to read hosts from, if etcd's data is lost."
        ),
    ] = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Discover a cluster from one master and write its inventory.

    Does not change any host.

    Example: orchestrator init ops@10.0.0.11
    """
    source = SnapshotRequest.parse(snapshot, identity) if snapshot else None
    groups = None
    if masters or workers:
        groups = GroupChoice(tuple(masters or ()), tuple(workers or ()))
    request = use_case.InitRequest(out, master, described, name, distribution, key, source, groups)
    session = Session.for_files(None, host_timeout=host_timeout, quiet=quiet)
    show(run_command(use_case.init, request, session), session, as_json)
