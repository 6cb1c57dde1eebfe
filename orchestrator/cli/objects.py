"""The commands that read Kubernetes objects from a snapshot: `snapshot ls`, `snapshot get` and `snapshot diff`."""

from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.core.option_values import OUTPUT_FORMATS
from orchestrator.errors import UsageError
lazy from orchestrator.adapters.screen.snapshot_tables import print_diff, print_listing
lazy from orchestrator.app.objects import browse
lazy from orchestrator.app.objects.diff import DiffRequest, diff_snapshots
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest
lazy from orchestrator.cli.exit import export, run_command, show

commands = typer.Typer()
Namespace = Annotated[
    str, typer.Option("-n", "--namespace", metavar="NAME", description="Only objects of this namespace.")
]
Name = Annotated[str, typer.Argument(metavar="NAME", description="Only the object with this name.")]
AllNamespaces = Annotated[bool, typer.Option("-A", "--all-namespaces", description="Objects of all namespaces.")]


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
