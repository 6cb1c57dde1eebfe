"""The `snapshot` commands. They connect to a host only to read a file that is stored there."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.groups import CommandGroup
from orchestrator.core.option_values import OUTPUT_FORMATS
from orchestrator.errors import UsageError
lazy from orchestrator.adapters.screen.inspection_tables import print_inspection, print_verification
lazy from orchestrator.adapters.screen.snapshot_tables import print_diff, print_listing
lazy from orchestrator.app.objects import browse, inspection
lazy from orchestrator.app.objects.diff import DiffRequest, diff_snapshots
lazy from orchestrator.app.replay.request import Confirmation
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.cli.exit import export, run_command, show

commands = typer.Typer(
    name="snapshot",
    cls=CommandGroup,
    description="Verify, inspect or roll forward a snapshot. Does not change any cluster.",
    no_args_is_help=True,
)
DEFAULT_TOKEN = "etcd-cluster"  # noqa: S105 - etcd's default cluster token, not a secret
Namespace = Annotated[
    str, typer.Option("-n", "--namespace", metavar="NAME", description="Only objects of this namespace.")
]
Name = Annotated[str, typer.Argument(metavar="NAME", description="Only the object with this name.")]
AllNamespaces = Annotated[bool, typer.Option("-A", "--all-namespaces", description="Objects of all namespaces.")]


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


@commands.command("ls")
def ls(
    file: options.SnapshotFile,
    resource: Annotated[
        str, typer.Argument(metavar="KIND", description="For example pods; default: count each kind.")
    ] = "",
    name: Name = "",
    namespace: Namespace = "",
    everywhere: AllNamespaces = False,
    at: options.At = "",
    wal: options.Wal = None,
    override: options.SudoLog = "",
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the Kubernetes objects in a snapshot.

    Does not verify the file.

    Example: orchestrator snapshot ls backup.db configmaps -n shop
    """
    source = _source(file, identity, at, wal, namespace)
    request = browse.ListRequest(source, _join_kind_and_name(resource, name), "" if everywhere else namespace)
    session = Session.for_files(inventory, quiet=quiet)
    show(run_command(browse.list_objects, request, session), session, as_json, print_listing)


@commands.command("get")
def get(
    file: options.SnapshotFile,
    what: Annotated[
        str, typer.Argument(metavar="WHAT", description="KIND or KIND/NAME; default: the whole namespace.")
    ] = "",
    name: Name = "",
    namespace: Namespace = "",
    everywhere: AllNamespaces = False,
    at: options.At = "",
    wal: options.Wal = None,
    out: Annotated[
        str,
        typer.Option(
            "-o", "--output", metavar="FORMAT", description="yaml, json or raw.", autocompletion=one_of(*OUTPUT_FORMATS)
        ),
    ] = "yaml",
    for_apply: Annotated[
        bool, typer.Option("--for-apply", description="Omit the fields and objects that the cluster generates.")
    ] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", description="Show the values of Secrets.")] = False,
    encryption_config: options.EncryptionConfig = None,
    override: options.SudoLog = "",
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    quiet: options.Quiet = False,
) -> None:
    """Print objects from a snapshot, as the API server would.

    Does not verify the file.

    Example: orchestrator snapshot get backup.db -n shop --for-apply
    """
    source, wanted = _source(file, identity, at, wal, namespace), _join_kind_and_name(what, name)
    request = browse.GetRequest(
        source, wanted, "" if everywhere else namespace, out, for_apply, show_secrets, encryption_config
    )
    session = Session.for_files(inventory, quiet=quiet)
    export(run_command(browse.get_objects, request, session), session)


def _source(file: str, identity: Path | None, at: str, wal: list[str] | None, namespace: str) -> SnapshotRequest:
    # A copied database is accepted as the base, just as it is without `--at`: these commands are read-only.
    return SnapshotRequest.parse(file, identity, at, wal, namespaces=[namespace], overrides=["unhashed"])


def _join_kind_and_name(kind: str, name: str) -> str:
    """Turn kubectl's `KIND NAME` into `KIND/NAME`. Raises UsageError."""
    if name and "/" in kind:
        raise UsageError(f"{kind} already includes a name: remove {name}, or use only the kind")
    return f"{kind}/{name}" if name else kind


@commands.command("diff")
def diff(
    old: options.SnapshotFile,
    new: options.SnapshotFile,
    values: Annotated[bool, typer.Option("--values", description="Also show which fields changed, and how.")] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", description="Show the values of Secrets.")] = False,
    encryption_config: options.EncryptionConfig = None,
    override: options.SudoLog = "",
    inventory: options.OptionalInventory = None,
    identity: options.Identity = None,
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """List the objects that differ between two snapshots.

    The marks are + for created, ~ for changed and - for deleted. Does not verify the files.

    Example: orchestrator snapshot diff monday.db tuesday.db
    """
    sources = SnapshotRequest.parse(old, identity), SnapshotRequest.parse(new, identity)
    request = DiffRequest(*sources, encryption_config, values, show_secrets)
    session = Session.for_files(inventory, quiet=quiet)
    show(run_command(diff_snapshots, request, session), session, as_json, print_diff)
