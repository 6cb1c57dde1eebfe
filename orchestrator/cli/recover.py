"""The commands for objects in a running cluster: `changes` shows what was done to them, and `recover` undoes it."""

from collections.abc import Sequence
from datetime import datetime
from pathlib import Path
from typing import Annotated

import typer

from orchestrator.cli import options
from orchestrator.cli.complete import one_of
from orchestrator.cli.option_groups import GroupedOptionsCommand
from orchestrator.core.option_values import DEFAULT_INVENTORY, OVERRIDABLE
from orchestrator.core.times import parse_time
from orchestrator.errors import UsageError, suggest_retry
lazy from orchestrator.adapters.file_status import exists
lazy from orchestrator.adapters.screen.snapshot_tables import print_changes
lazy from orchestrator.app.objects.change_log import LogRequest
lazy from orchestrator.app.objects.changes import ChangesRequest, find_changes
lazy from orchestrator.app.objects.recover import RecoverRequest, export_manifests, recover_objects
lazy from orchestrator.app.objects.recovery_source import RecoveryRequest
lazy from orchestrator.app.objects.undo_source import ActionRequest
lazy from orchestrator.app.replay.without_backup import HistoryRequest
lazy from orchestrator.app.session.session import Session
lazy from orchestrator.app.snapshots import SnapshotRequest, parse_at
lazy from orchestrator.cli.exit import export, run_command, show
lazy from orchestrator.core.changes.changes import ChangeFilter
lazy from orchestrator.core.changes.revisions import parse_range
lazy from orchestrator.core.replay.point import deletion_points

commands = typer.Typer()
_OVERRIDES = ("being-deleted", "finish-deletion", "other-cluster", "sudo-log", "unhashed", "unproven-value")


def _validate_overrides(names: list[str] | None) -> list[str] | None:
    """Reject unknown check names. The checks of `restore` are accepted too, so one list can serve both commands."""
    for name in names or ():
        if name not in (*_OVERRIDES, *OVERRIDABLE):
            raise typer.BadParameter(f"{name!r} is not a check that can be overridden; known: {', '.join(_OVERRIDES)}")
    return names


Override = Annotated[
    list[str] | None,
    typer.Option(
        "--override",
        metavar="NAME",
        description="Continue even if this preflight check fails. The error shows the check's name.",
        callback=_validate_overrides,
        autocompletion=one_of(*_OVERRIDES),
    ),
]
ExportFormat = Annotated[
    str,
    typer.Option(
        "-o",
        "--output",
        metavar="yaml",
        description="Only print the objects that would be created.",
        autocompletion=one_of("yaml"),
    ),
]


@commands.command(cls=GroupedOptionsCommand)
def changes(
    what: Annotated[
        str, typer.Argument(metavar="WHAT", description="KIND or KIND/NAME; default: all but leases and events.")
    ] = "",
    namespace: Annotated[
        str, typer.Option("-n", "--namespace", metavar="NAME", description="Only objects of this namespace.")
    ] = "",
    deleted: Annotated[bool, typer.Option("--deleted", description="Only deletions.")] = False,
    since: Annotated[
        str,
        typer.Option(
            "--since", metavar="TIME", description="Only changes since a time (14:02), or within a period (2h)."
        ),
    ] = "",
    every_write: Annotated[
        bool, typer.Option("--all", description="List every write, including controllers'.")
    ] = False,
    diff: Annotated[
        bool, typer.Option("--diff", description="Show each change as a diff of the object's YAML.")
    ] = False,
    show_secrets: Annotated[bool, typer.Option("--show-secrets", description="Show the values of Secrets.")] = False,
    inventory: options.OptionalInventory = None,
    wal: options.Wal = None,
    snapshot: Annotated[
        str | None,
        typer.Option("--snapshot", metavar="LOCATION", description="Backup that supplies values older than the WAL."),
    ] = None,
    encryption_config: options.EncryptionConfig = None,
    override: options.SudoLog = "",
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Show the cluster's change history, from etcd's WAL.

    Groups the writes into actions, each with its author and the command that undoes it. For recent changes, it may
    take a temporary snapshot on a master to read the earlier values.

    Example: orchestrator changes -i cluster.yml --since 2h
    """
    if every_write and diff:
        raise UsageError("--all lists writes without their content: omit it, or omit --diff")
    kinds, _, name = what.partition("/")
    since_s = parse_time(since, datetime.now(), allows_day=True).timestamp() if since else None
    wanted = ChangeFilter((), name, namespace, deleted, since_s)
    source = LogRequest(wal or (), identity, SnapshotRequest.parse(snapshot, identity) if snapshot else None)
    request = ChangesRequest(source, wanted, kinds, encryption_config, every_write, diff, show_secrets, as_json)
    session = Session.for_files(inventory, host_timeout=host_timeout, quiet=quiet)
    show(run_command(find_changes, request, session), session, as_json, print_changes)


@commands.command(cls=GroupedOptionsCommand)
def recover(
    inventory: options.Inventory,
    what: Annotated[
        list[str] | None,
        typer.Argument(metavar="WHAT", description="KIND or KIND/NAME...; default: the whole namespace."),
    ] = None,
    snapshot: options.SnapshotOption = None,
    undo: Annotated[
        str,
        typer.Option(
            "--undo", metavar="FIRST-LAST", description="Undo the action with these revisions; see `changes`."
        ),
    ] = "",
    at: options.At = "",
    wal: options.Wal = None,
    namespace: Annotated[
        list[str] | None,
        typer.Option("-n", "--namespace", metavar="NAME", description="Only objects of this namespace; repeatable."),
    ] = None,
    labels: Annotated[
        str,
        typer.Option(
            "-l", "--selector", metavar="LABELS", description="Only objects with these labels: app=web,tier!=db."
        ),
    ] = "",
    replaces: Annotated[
        bool, typer.Option("--replace", description="Overwrite live objects that differ, even newer ones.")
    ] = False,
    keeps_immutable: Annotated[
        bool, typer.Option("--keep-immutable", description="With --replace or --undo: revert only the mutable fields.")
    ] = False,
    empty_volumes: Annotated[
        bool, typer.Option("--empty-volumes", description="Give a PVC an empty volume if its PV is gone.")
    ] = False,
    kubeconfig: Annotated[
        Path | None,
        typer.Option("--kubeconfig", metavar="FILE", description="Reach the cluster with kubectl instead of SSH."),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", description="Show the plan and exit.")] = False,
    out: ExportFormat = "",
    show_secrets: Annotated[bool, typer.Option("--show-secrets", description="With -o: print Secrets, too.")] = False,
    encryption_config: options.EncryptionConfig = None,
    override: Override = None,
    confirm: options.Confirm = None,
    identity: options.Identity = None,
    host_timeout: options.HostTimeout = "",
    as_json: options.Json = False,
    quiet: options.Quiet = False,
) -> None:
    """Recover deleted objects, or undo an action.

    The cluster keeps running, and its API server recreates the objects. The command first shows what it would create,
    and overwrites existing objects only with --replace. Without --snapshot, it looks for the deleted values in the
    members' history and WAL.

    Example: orchestrator recover -i cluster.yml --snapshot backup.db -n shop
    """
    namespaces = tuple(dict.fromkeys(name for names in namespace or () for name in names.split(",") if name))
    targets = _join_kind_and_names([word for word in what or () if word])
    if not (targets or namespaces or labels or undo):
        raise UsageError("specify an object, a kind, a namespace with -n, labels with -l, or an action with --undo")
    if undo and (at or out):
        raise UsageError("--undo cannot be combined with --at or -o")
    if keeps_immutable and not (replaces or undo):
        raise UsageError("--keep-immutable needs --replace or --undo", suggest_retry(replace=True) if not out else None)
    if out not in ("", "yaml") or (out and (as_json or replaces)):
        raise UsageError("-o accepts only yaml, and cannot be combined with --json or --replace")
    source: SnapshotRequest | HistoryRequest | ActionRequest
    if undo:
        backup = SnapshotRequest.parse(snapshot, identity) if snapshot else None
        source = ActionRequest(wal or (), identity, backup, revisions=parse_range(undo))
    elif snapshot:
        source = SnapshotRequest.parse(snapshot, identity, at, wal, namespaces=namespaces, overrides=override)
    else:
        points = [parse_at(at, namespaces)] if at else deletion_points(targets, namespaces)
        source = HistoryRequest(points, wal or (), identity, is_chosen=bool(at))
    selection = RecoveryRequest(
        targets, namespaces, labels, replaces, empty_volumes, keeps_immutable, tuple(override or ())
    )
    request = RecoverRequest(source, selection, kubeconfig, encryption_config, confirm, dry_run, show_secrets)
    if kubeconfig:  # the kubeconfig supplies the cluster name to confirm, and the default inventory need not exist
        path = inventory if exists(inventory) or str(inventory) != DEFAULT_INVENTORY else None
        session = Session.for_files(path, host_timeout=host_timeout, quiet=quiet)
    else:
        session = Session(inventory, host_timeout=host_timeout, quiet=quiet, confirm=confirm, workers_later=True)
    if out:
        export(run_command(export_manifests, request, session), session)
    else:
        show(run_command(recover_objects, request, session), session, as_json)


def _join_kind_and_names(words: Sequence[str]) -> tuple[str, ...]:
    """Turn kubectl's `KIND NAME...` into `KIND/NAME...`."""
    if len(words) > 1 and not any("/" in word for word in words):
        return tuple(f"{words[0]}/{name}" for name in words[1:])
    return tuple(words)
