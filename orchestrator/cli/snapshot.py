"""The `snapshot` commands. They connect to a host only to read a file that is stored there."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import objects, options
from orchestrator.cli.groups import CommandGroup
lazy from orchestrator.adapters.screen.inspection_tables import print_inspection, print_verification
lazy from orchestrator.app.objects import inspection
lazy from orchestrator.app.replay.request import Confirmation
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.cli.exit import run_command, show

commands = typer.Typer(
    name="snapshot",
    cls=CommandGroup,
    description="Verify, inspect or roll forward a snapshot. Does not change any cluster.",
    no_args_is_help=True,
)
DEFAULT_TOKEN = "etcd-cluster"  # noqa: S105 - etcd's default cluster token, not a secret


@commands.command("verify")
def verify(
    file: options.SnapshotFile,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Verify a snapshot's sha256 and every page in it.

    If the file is damaged, reports what is wrong and where, and exits with 3. A copied member/snap/db has no sha256,
    and passes if its pages are valid.

    Example: orchestrator snapshot verify backup.db
    """
    request = SnapshotRequest.parse(file, identity)
    session = Session.for_files(inventory, quiet=quiet)
    show(run_command(inspection.verify, request, session), session, as_json, print_verification)


@commands.command("inspect")
def inspect(
    file: options.SnapshotFile,
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    initial_cluster: Annotated[
        str | None, typer.Option(metavar="NAME=URL,...", description="Predict the member ids after a restore.")
    ] = None,
    token: Annotated[str, typer.Option(metavar="TOKEN", description="Cluster token.")] = DEFAULT_TOKEN,
    bump_revision: Annotated[
        int | None, typer.Option(metavar="N", ge=1, description="Predict the HashKV after a revision bump of N.")
    ] = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Show a snapshot's etcd statistics and Kubernetes objects.

    Also predicts the HashKV after a restore.

    Example: orchestrator snapshot inspect backup.db --json
    """
    request = inspection.InspectRequest(SnapshotRequest.parse(file, identity), initial_cluster, token, bump_revision)
    session = Session.for_files(inventory, quiet=quiet)
    show(run_command(inspection.inspect, request, session), session, as_json, print_inspection)


commands.command(
    "status",
    description="An alias of `inspect`, named as in etcdutl.\n\nExample: orchestrator snapshot status backup.db",
)(inspect)
commands.add_typer(objects.commands)


@commands.command("replay")
def replay(
    base: Annotated[
        str, typer.Argument(metavar="BASE", description="The base snapshot, in any form that `restore` accepts.")
    ],
    at: Annotated[
        str,
        typer.Option(
            "--at", metavar="POINT", description="Where to stop: a revision, a time, `end` or before:KIND/NAME."
        ),
    ],
    to: Annotated[Path, typer.Option("--to", metavar="FILE", description="File to create.")],
    inventory: options.OptionalInventory = None,
    wal: options.Wal = None,
    etcd: options.Etcd = None,
    override: options.ReplayOverride = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Roll a snapshot forward, as far as etcd's WAL reaches.

    Fails if it cannot produce an exact result. If a real etcd is available here or on a master, it
    replays the same log to confirm the result.

    Example: orchestrator snapshot replay backup.db --at 14:02 --to new.db
    """
    source = SnapshotRequest.parse(
        base, identity, at, wal, overrides=override, confirmation=Confirmation.IF_POSSIBLE, etcd=etcd
    )
    request = inspection.SaveRequest(source, to)
    # With an inventory, a master's etcd can confirm the replay even if the base and the WAL are local files.
    session = Session(
        inventory, host_timeout=host_timeout, quiet=quiet, workers_later=True, needs_hosts=bool(inventory)
    )
    show(run_command(inspection.save_replay, request, session), session, as_json)
